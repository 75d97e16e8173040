// The entry point `rpcnet/query`: keys and options for TanStack Query, which it does not import.

import type { CallOptions } from "./settings.js";

export type Json = null | boolean | number | string | Json[] | { [key: string]: Json };
/** The key of a query. `prefix` is the name of the service, unless you pass another one to `queries`. */
export type QueryKey = readonly [prefix: string, method: string, args: Json];

/** The options of a query's calls. They are not part of its key. The signal is that of the query. */
export type QueryCallOptions = Omit<CallOptions, "signal">;

export interface QueryOptions<R> {
  queryKey: QueryKey;
  /** A method without a result yields `null`, because TanStack Query refuses `undefined`. */
  queryFn: (context: { signal: AbortSignal }) => Promise<R extends void ? null : R>;
}

export interface MutationOptions<A, R> {
  mutationKey: readonly [prefix: string, method: string];
  mutationFn: (args: undefined extends A ? A | void : A) => Promise<R>;
}

type QueryParameters<A> = undefined extends A
  ? [args?: A, options?: QueryCallOptions]
  : [args: A, options?: QueryCallOptions];

/** The keys and options of a method with arguments `A` and a result `R`. */
export interface MethodQueries<A, R> {
  /** Returns the key of a query. As a filter, it matches all values of the arguments that are left out. */
  queryKey(args?: Partial<A>): QueryKey;
  queryOptions(...parameters: QueryParameters<A>): QueryOptions<R>;
  mutationOptions(options?: CallOptions): MutationOptions<A, R>;
}

/** It is `never` for a method that returns a stream, or that requires one as its second parameter. */
type QueriesOf<F> = F extends (...parameters: infer P) => Promise<infer R>
  ? undefined extends P[1]
    ? MethodQueries<P[0], R>
    : never
  : never;

/** The keys and options of each unary method of a client. */
export type Queries<C> = { readonly [M in keyof C as [QueriesOf<C[M]>] extends [never] ? never : M]: QueriesOf<C[M]> };

type Unary = (args: unknown, options?: CallOptions) => Promise<unknown>;

/**
 * Returns keys and options for each unary method of a generated client, or of a mock with the client's interface, such
 * as `ShopApi`. Cancelling a query cancels its call.
 *
 * A key is `[prefix, method, arguments]`, with the arguments converted by `stableKey`. The default `prefix` is the
 * service's name. Pass your own for a mock, or to keep several servers apart. Keys contain no token or user.
 */
export function queries<C extends object>(client: C, prefix: string = serviceNameOf(client)): Queries<C> {
  const methods = client as Record<string, Unary>;
  const entries = methodNamesOf(client).map((name) => {
    const call: Unary = (args, options) => methods[name](args, options);
    return [name, methodQueries(prefix, name, call)];
  });
  return Object.fromEntries(entries) as Queries<C>;
}

function serviceNameOf(client: object): string {
  const Class: { name: string; serviceName?: string } = client.constructor ?? Object;
  return Class.serviceName ?? Class.name;
}

/** Returns the names of an object's own and inherited methods. */
function methodNamesOf(object: object | null): string[] {
  if (object === null || object === Object.prototype) return [];
  const properties = Object.entries(Object.getOwnPropertyDescriptors(object));
  const methods = properties.filter(([name, { value }]) => typeof value === "function" && name !== "constructor");
  return [...methods.map(([name]) => name), ...methodNamesOf(Object.getPrototypeOf(object))];
}

function methodQueries(prefix: string, name: string, call: Unary): MethodQueries<unknown, unknown> {
  const queryKey = (args: unknown = {}): QueryKey => [prefix, name, stableKey(args)];
  return {
    queryKey,
    queryOptions: (args = {}, options) => ({
      queryKey: queryKey(args),
      queryFn: async ({ signal }) => (await call(args, { ...options, signal })) ?? null,
    }),
    mutationOptions: (options) => ({
      mutationKey: [prefix, name],
      mutationFn: (args = {}) => call(args, options),
    }),
  };
}

/**
 * Returns plain JSON that identifies a value, also for bigints, maps, sets, bytes and times. The order of properties,
 * and of the entries of maps and sets, is ignored.
 *
 * Throws a `TypeError` for an instance of a class with getters. Pass a plain object instead.
 */
export function stableKey(value: unknown): Json {
  if (value === null || value === undefined) return null;
  if (typeof value === "string" || typeof value === "boolean") return value;
  if (typeof value === "number") return numberKey(value);
  if (typeof value === "bigint") return { $bigint: String(value) };
  if (typeof value === "symbol") return { $symbol: String(value.description) };
  if (Array.isArray(value)) return Array.from(value, stableKey);
  // Unlike `instanceof`, the tag also identifies the objects of other frames and of jsdom.
  const tag = Object.prototype.toString.call(value).slice("[object ".length, -1);
  if (ArrayBuffer.isView(value) && tag !== "DataView") return Array.from(value as Uint8Array, stableKey);
  if (tag.startsWith("Temporal.")) return { $temporal: String(value) };
  switch (tag) {
    case "Object":
      return objectKey(value);
    case "ArrayBuffer":
      return stableKey(new Uint8Array(value as ArrayBuffer));
    case "Map":
      return { $map: sortedText(value as Map<unknown, unknown>) };
    case "Set":
      return { $set: sortedText(value as Set<unknown>) };
    case "Date":
      return { $date: (value as Date).toJSON() };
    case "URL":
      return String(value);
    case "Number":
      return { $float: numberKey(Number(value)) };
    default:
      throw new TypeError(`a query key cannot contain a ${tag}: pass only the method's arguments`);
  }
}

function numberKey(value: number): Json {
  if (Object.is(value, -0)) return { $number: "-0" };
  return Number.isFinite(value) ? value : { $number: String(value) };
}

/** Returns whether codecs can read data that `Object.entries` leaves out, such as the getters of a class. */
function hidesData(object: object): boolean {
  for (let owner = object; owner !== null; owner = Object.getPrototypeOf(owner)) {
    for (const [name, { get, value, enumerable }] of Object.entries(Object.getOwnPropertyDescriptors(owner))) {
      const isHidden = owner === object ? get && !enumerable : typeof value !== "function";
      if (isHidden && name !== "__proto__") return true;
    }
  }
  return false;
}

function objectKey(object: object): Json {
  if (hidesData(object))
    throw new TypeError("a query key cannot contain getters or inherited data: pass a plain object");
  const entries = Object.entries(object).filter(([, item]) => item !== undefined);
  entries.sort(([left], [right]) => (left < right ? -1 : 1));
  return Object.fromEntries(entries.map(([name, item]) => [escaped(name), stableKey(item)]));
}

/** Keeps a name apart from the marks of types, and from `__proto__`, which a copy of the key would lose. */
const escaped = (name: string) => (name.startsWith("$") || name === "__proto__" ? `$${name}` : name);

/** Returns one text for all items, because a filter would match an array by its first items. */
function sortedText(items: Iterable<unknown>): string {
  const texts = Array.from(items, (item) => JSON.stringify(stableKey(item)));
  return texts.sort().join();
}
