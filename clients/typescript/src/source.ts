// Options that the application can compute on demand.

/** A value, a promise of it, or a function that returns either. */
export type Source<T> = T | PromiseLike<T> | (() => T | PromiseLike<T>);

/** Returns the current value. An exception becomes a rejected promise. */
export function evaluate<T>(source: Source<T>): T | PromiseLike<T> {
  try {
    return typeof source === "function" ? (source as () => T)() : source;
  } catch (error) {
    return Promise.reject(error);
  }
}

export function isPromise(value: unknown): value is PromiseLike<unknown> {
  return typeof (value as PromiseLike<unknown> | undefined)?.then === "function";
}
