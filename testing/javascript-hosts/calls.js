// The calls that each host makes.

import { RpcError } from "rpcnet";

import { Behaviour, BehaviourClient } from "./api.js";

const LARGE_BYTES = 1_000_000;
const ITEMS = 100;

export function ensure(condition, message) {
  if (!condition) throw new Error(message);
}

export async function makeCalls(client) {
  const calls = new BehaviourClient(client);
  const data = new Uint8Array(LARGE_BYTES).map((_, index) => index);
  const echoed = await calls.echo({ data });
  ensure(echoed.length === data.length && echoed.every((byte, index) => byte === data[index]), "the echo differs");

  let count = 0;
  for await (const item of calls.items({ count: ITEMS, fails: false })) ensure(item === count++, "an item differs");
  ensure(count === ITEMS, "the stream is incomplete");

  const missing = await calls.missing({ id: 1n }).catch((error) => error);
  ensure(Behaviour.missing.isError(missing), `isError does not recognize ${missing}`);
  const late = await calls.slow().catch((error) => error);
  ensure(late instanceof RpcError && late.kind === "deadlineExceeded", `the slow call has ended with ${late}`);
}

/** Returns "ok", or describes the error of `task`. */
export async function outcomeOf(task) {
  try {
    await task();
    return "ok";
  } catch (error) {
    return `${error.kind}: ${error.message}`;
  }
}
