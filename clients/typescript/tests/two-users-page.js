// The page of two-users.js. It counts the responses, items and pushes, and records those of a wrong user.

import { createClient } from "rpcnet";

import { serveCallback } from "./generated/languages.js";
import { MailClient } from "./generated/mail.js";

const POLL_INTERVAL = 4;
const WAIT_MAX = 60_000;
const counts = { calls: 0, items: 0, pushes: 0, refusals: 0 };
const wrong = [];
const streams = [];
let client, mail;

function record(kind, name, owner) {
  counts[kind]++;
  if (name !== owner) wrong.push(`${kind} of ${name} reached ${owner}`);
  return name;
}

function recordFailure(error) {
  if (error.kind === "unauthenticated") counts.refusals++;
  else if (error.kind !== "connection") wrong.push(String(error));
}

async function until(condition) {
  const deadline = performance.now() + WAIT_MAX;
  while (!condition()) {
    if (performance.now() > deadline) throw new Error(`${client.user} is ${client.status}, and waits for ${condition}`);
    await new Promise((resolve) => setTimeout(resolve, POLL_INTERVAL));
  }
}

async function read(owner) {
  const stream = mail.inbox({ owner, from: 0 });
  streams.push(stream);
  for await (const name of stream) record("items", name, owner);
}

export function start(url) {
  const services = [serveCallback({ shout: ({ text }) => record("pushes", text, client.user) })];
  client = createClient(url, { services, waitForReady: true, reconnectBackoff: [10, 20] });
  mail = new MailClient(client);
  client.connect();
}

/** Starts a call and a stream, which the next steps interrupt. */
export function work(owner) {
  mail.check({ owner }).then((name) => record("calls", name, owner), recordFailure);
  read(owner).catch(recordFailure);
}

/** Waits until the client has this user, who has received a response, an item and a push. */
export async function expectUser(name) {
  await until(() => client.status === "unauthenticated" || (client.status === "connected" && client.user === name));
  if (client.status === "unauthenticated") await client.reconnect();
  await until(() => client.user === name);
  const before = { ...counts };
  work(name);
  await until(() => ["calls", "items", "pushes"].every((kind) => counts[kind] > before[kind]));
}

export const expectStatus = (status) => until(() => client.status === status);
export const reconnect = () => client.reconnect();
export const report = () => ({ ...counts, wrong, resumed: streams.filter((stream) => stream.resumptions).length });
