// Lets `instanceof` span the copies of this package in one program. Next.js, for example, bundles one copy for pages
// and another for route handlers, and these share a client.

/** Makes `instanceof Class` also accept the instances of the class with this name in other copies. @internal */
export function shareClass(Class: { prototype: object }, name: string): void {
  const brand = Symbol.for(`rpcnet.${name}`);
  Object.defineProperty(Class.prototype, brand, { value: true });
  Object.defineProperty(Class, Symbol.hasInstance, {
    value(this: object, value: unknown): boolean {
      // Subclasses inherit this method, but are not shared.
      if (this !== Class) return Object[Symbol.hasInstance].call(this, value);
      return Object.getPrototypeOf(Object(value))?.[brand] === true;
    },
  });
}
