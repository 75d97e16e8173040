// The bytes and proxies that the compiler accepts and refuses in a page. This file is not run.

import { ref } from "@vue/reactivity";
import type { Client, Metadata } from "rpcnet";

import type { ArraysClient } from "./generated/arrays.js";
import { type BehaviourApi, BehaviourClient, type BehaviourHandler, type Blobs } from "./generated/languages.js";

export async function receive(calls: BehaviourClient, arrays: ArraysClient, data: Uint8Array, floats: Float32Array) {
  const bytes = await calls.echo({ data });
  const exact: ReturnType<Uint8Array["slice"]> = bytes;
  const tensor = await arrays.tensor({ value: { shape: [1], data: floats } });
  for await (const item of calls.flood({ key: "" })) await crypto.subtle.digest("SHA-256", item);
  return [new Response(bytes), new Blob([exact, bytes, bytes.subarray(1), bytes.buffer, tensor.data])];
}

export const nested = (blobs: Blobs, metadata: Metadata) => new Blob([blobs.shared, ...metadata.values()]);

export async function send(calls: BehaviourClient, file: File, blobs: Blobs, data: Uint8Array) {
  blobs.shared = data;
  await calls.echo({ data: await file.arrayBuffer() });
  await calls.ignore({}, file);
  await calls.ignore({}, [data, await file.arrayBuffer()]);
  // @ts-expect-error A file must be read first.
  await calls.echo({ data: file });
  // @ts-expect-error Other arrays are no bytes.
  blobs.shared = new Float32Array(1);
}

export const handler: BehaviourHandler["echo"] = ({ data }): Uint8Array => new Uint8Array(new Blob([data]).size);
export const mock: BehaviourApi["echo"] = async ({ data }) => data;
export const inRef = (client: Client): BehaviourApi => ref(new BehaviourClient(ref(client).value)).value;
