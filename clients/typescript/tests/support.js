// Assertions and connections that work in Node and in browsers.

import { connect, RpcError } from "rpcnet";

/** The facts about Node, which run.js sets. */
export const platform = { isNode: false };
const clients = [];

/** Connects a client, which is closed after the test. */
export async function open(url, options = {}) {
  const ca = url.startsWith("wss:") ? await platform.certificateOf?.(url) : undefined;
  return closeLater(await connect(url, { ca, ...options }));
}

/** Closes a client after the test. */
export function closeLater(client) {
  clients.push(client);
  return client;
}

export const closeAll = () => Promise.all(clients.splice(0).map((client) => client.close(0)));

/** Returns a text that differs for any two values that the tests distinguish. */
function show(value) {
  if (typeof value === "bigint") return `${value}n`;
  if (typeof value === "string") return JSON.stringify(value);
  if (typeof value !== "object" || value === null) return Object.is(value, -0) ? "-0" : String(value);
  if (value instanceof Number) return `Float(${value})`;
  if (value instanceof Uint8Array) return `Bytes(${value.length > 1000 ? digest(value) : value})`;
  if (Array.isArray(value)) return `[${value.map(show)}]`;
  if (value instanceof Set) return `Set${show([...value])}`;
  if (value instanceof URL) return `URL(${value})`;
  const entries = value instanceof Map ? [...value] : Object.entries(value);
  return `${value instanceof Map ? "Map" : ""}{${entries.map((entry) => entry.map(show).join(":")).sort()}}`;
}

const digest = (bytes) => `${bytes.length}#${bytes.reduce((hash, byte) => Math.imul(hash ^ byte, 16777619), 1)}`;

export function equal(actual, expected) {
  const [got, wanted] = [show(actual), show(expected)];
  if (got !== wanted) throw new Error(`expected ${wanted.slice(0, 500)}, got ${got.slice(0, 500)}`);
}

export function ensure(condition, message) {
  if (!condition) throw new Error(message);
}

/** Returns the error of a promise, which must be an `RpcError` of this kind. */
export async function fails(promise, kind, executed) {
  const error = await promise.then(
    (value) => new Error(`it succeeded with ${show(value)}`),
    (error) => error,
  );
  const fits = error instanceof RpcError && error.kind === kind && (!executed || error.executed === executed);
  ensure(fits, `expected ${kind} (${executed}), got ${error.kind} (${error.executed}): ${error.message}`);
  return error;
}

export async function collect(items) {
  const all = [];
  for await (const item of items) all.push(item);
  return all;
}

export const range = (length, first = 0) => Array.from({ length }, (_, index) => first + index);
export const pattern = (size) => new Uint8Array(size).map((_, index) => index % 251);
export const utf8 = (text) => new TextEncoder().encode(text);
export const forever = new Promise(() => {});

/** Returns a promise with its function `resolve`. */
export function event() {
  let resolve;
  return Object.assign(new Promise((settle) => (resolve = settle)), { resolve });
}

/** Waits until a client has this state. */
export const reaches = (client, wanted) =>
  new Promise((resolve) =>
    client.state === wanted ? resolve() : client.watch((state) => state === wanted && resolve()),
  );
