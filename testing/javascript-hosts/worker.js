// A worker for Cloudflare's workerd. The path of a request selects how it uses a client.

import { createClient } from "rpcnet";

import { BehaviourClient } from "./api.js";
import { makeCalls, outcomeOf } from "./calls.js";

let url;
const shared = createClient(() => url);
const atStartup = await outcomeOf(() => createClient(() => url).connect());

const USES = {
  global: () => makeCalls(shared),
  stream: () => new BehaviourClient(shared).items({ count: 1, fails: false }).next(),
  connect: () => shared.connect(),
  reconnect: () => shared.reconnect(),
  close: () => shared.close(),
  async own() {
    const client = createClient(url);
    await makeCalls(client);
    await client.close();
  },
};

/** A Durable Object, whose requests can share a client. */
export class Holder {
  #client;

  constructor(_, env) {
    this.#client = createClient(env.RPC_URL);
  }

  async fetch() {
    return new Response(await outcomeOf(() => makeCalls(this.#client)));
  }
}

export default {
  async fetch(request, env) {
    url = env.RPC_URL;
    const use = new URL(request.url).pathname.slice(1);
    if (use === "object") return env.OBJECTS.get(env.OBJECTS.idFromName("only")).fetch(request);
    return new Response(use === "startup" ? atStartup : await outcomeOf(USES[use]));
  },
};
