// Keys and options work with TanStack Query itself.

import { hashKey, MutationObserver, QueryClient } from "@tanstack/query-core";
import { Float, SOME_NULL } from "rpcnet";
import { queries, stableKey } from "rpcnet/query";

import { ArraysClient } from "./generated/arrays.js";
import { ensure, equal, open } from "./support.js";

const map = (object) => new Map(Object.entries(object));
const hash = (value) => hashKey([stableKey(value)]);
const newCache = () => new QueryClient({ defaultOptions: { queries: { gcTime: Infinity } } });

export function different_values_have_different_keys_that_survive_json() {
  const values = [
    ...[null, SOME_NULL, NaN, Infinity, 0, -0, 1, "1", 1n, new Float(1), 2n ** 60n, 2n ** 60n + 1n],
    ...[{}, { a: null }, { $bigint: "1" }, { $$bigint: "1" }, JSON.parse('{"__proto__": 1}')],
    ...[new Map(), map({ a: 1n }), map({ a: 2n }), new Set(), new Set(["a,b"]), new Set(["a", "b"])],
    ...[Uint8Array.of(1), Uint8Array.of(2), BigInt64Array.of(1n), new Date(0), new Date(1), new URL("ws://localhost")],
  ];
  equal(new Set(values.map(hash)).size, values.length);
  equal(JSON.parse(JSON.stringify(values.map(stableKey))), values.map(stableKey));
}

export function order_and_undefined_properties_do_not_change_a_key() {
  const first = { map: map({ a: 1, b: 2 }), set: new Set([1n, 2n]) };
  const second = { set: new Set([2n, 1n]), map: map({ b: 2, a: 1 }), other: undefined };
  equal(JSON.stringify(stableKey(first)), JSON.stringify(stableKey(second)));
}

export async function queries_and_mutations_call_the_server({ arrays }) {
  const api = queries(new ArraysClient(await open(arrays.ws)));
  const cache = newCache();
  const value = [2n ** 60n + 1n];
  await cache.fetchQuery(api.integers.queryOptions({ value }));
  await cache.fetchQuery(api.floats.queryOptions({ value: [] }));
  equal(cache.getQueryData(api.integers.queryKey({ value })), value);
  equal(cache.getQueriesData({ queryKey: api.integers.queryKey() }).length, 1);
  equal(cache.getQueriesData({ queryKey: ["Arrays"] }).length, 2);
  equal(await new MutationObserver(cache, api.integers.mutationOptions()).mutate({ value }), value);
}

export async function cancelling_a_query_aborts_its_call() {
  const cache = newCache();
  const options = await new Promise((resolve) => {
    const api = queries({ wait: (_, options) => new Promise(() => resolve(options)) });
    void cache.prefetchQuery(api.wait.queryOptions({}, { timeout: 7 }));
  });
  equal([options.timeout, options.signal.aborted], [7, false]);
  await cache.cancelQueries();
  ensure(options.signal.aborted, "the call goes on");
}

export async function a_method_without_a_result_yields_null() {
  const api = queries({ ping: async () => {} }, "mock");
  equal(api.ping.queryKey(), ["mock", "ping", {}]);
  equal(await newCache().fetchQuery(api.ping.queryOptions()), null);
}

export async function a_key_refuses_data_that_it_would_miss() {
  class WithGetter {
    get id() {
      return 1;
    }
  }
  class WithField {
    id = 1;
  }
  equal(stableKey(new WithField()), { id: 1 });
  for (const value of [new WithGetter(), Object.create({ id: 1 })]) {
    const error = await Promise.resolve(value)
      .then(stableKey)
      .catch((error) => error);
    ensure(error instanceof TypeError, "the value has a key");
  }
}
