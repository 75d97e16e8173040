// What the compiler accepts and refuses in code that uses a generated module. This file is not run.

import { connect } from "rpcnet";

import { Behaviour, BehaviourClient, type CallbackHandler, serveCallback } from "./generated/languages.js";
import type { shop_classHandler } from "./generated/unusual.js";

export async function use(url: string): Promise<bigint> {
  const handler: CallbackHandler = { shout: ({ text }, { signal }) => (signal.aborted ? "" : text.toUpperCase()) };
  const client = new BehaviourClient(await connect(url, { services: [serveCallback(handler)] }));
  try {
    for await (const event of client.events({ to: 3n, batch: 3n })) return event.eventId;
    // @ts-expect-error A u64 is a bigint.
    await client.missing({ id: 1 });
    // @ts-expect-error Options follow the arguments.
    await client.slow({ timeout: 5 });
    // @ts-expect-error The items have a type.
    await client.ignore({}, ["text"]);
  } catch (error) {
    if (Behaviour.events.isError(error) && error.value.tag === "Missing") return error.value.value.id;
  }
  // @ts-expect-error The error has a type.
  throw Behaviour.echo.error("text");
}

export const handler: shop_classHandler = { new: () => [null], constructor_: () => [null] };
