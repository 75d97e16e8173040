// Options that the application can compute on demand.

import { hasType } from "./guards.js";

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

/** Keeps a promise that is awaited later, or never, from ending Node as an unhandled rejection. */
export function handled<T>(value: T): T {
  if (hasType(value, "Promise")) (value as Promise<unknown>).catch(() => {});
  return value;
}
