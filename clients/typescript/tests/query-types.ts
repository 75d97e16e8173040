// The options fit the types of TanStack Query, and a mock fits that of a client. This file is not run.

import { MutationObserver, type QueryClient } from "@tanstack/query-core";
import type { Items, ResponseStream } from "rpcnet";
import { queries } from "rpcnet/query";

import type { ArraysApi, ArraysClient } from "./generated/arrays.js";

export async function use(client: ArraysClient, cache: QueryClient): Promise<bigint[][]> {
  const real: ArraysApi = client;
  const mock: Pick<ArraysApi, "integers"> = { integers: async () => [1n] };
  const api = queries(client);
  await cache.fetchQuery(queries(real).limits.queryOptions());
  await cache.invalidateQueries({ queryKey: queries(mock).integers.queryKey() });
  await new MutationObserver(cache, api.limits.mutationOptions()).mutate();
  // @ts-expect-error The arguments are required.
  api.integers.queryOptions();
  // @ts-expect-error An i64 is a bigint.
  api.integers.queryOptions({ value: [1] });
  const mutation = new MutationObserver(cache, api.integers.mutationOptions());
  return [await cache.fetchQuery(api.integers.queryOptions({ value: [1n] })), await mutation.mutate({ value: [1n] })];
}

interface Streams {
  watch(args: object): ResponseStream<number>;
  upload(args: object, requests: Items<number>): Promise<void>;
}

export function misuse(client: Streams): void {
  // @ts-expect-error A stream of responses is not a query.
  void queries(client).watch;
  // @ts-expect-error A stream of requests has no key.
  void queries(client).upload;
}
