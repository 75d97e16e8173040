// The options `allow` and `no_cancel` of the methods that a client serves.

import { Method, route } from "rpcnet";
import { createTestClient } from "rpcnet/testing";

import { Behaviour, BehaviourClient, Callback } from "./generated/languages.js";
import { closeLater, ensure, equal, event, fails, open } from "./support.js";

const serve = (method, options, handle) => [route(new Method({ ...method.definition, ...options }), handle)];

export async function allow_refuses_a_server_without_a_verified_name({ languages }) {
  const reported = [];
  const allow = [new URL(languages.ws).hostname];
  const services = [serve(Callback.shout, { allow }, () => "served")];
  const client = await open(languages.ws, { services, onHandlerError: (error) => reported.push(error.kind) });
  const reason = (await fails(new BehaviourClient(client).callBack({ text: "a" }), "application")).value.value;
  ensure(reason.includes("`allow` must list the host"), reason);
  equal(reported, ["permissionDenied"]);
}

export async function a_no_cancel_handler_outlasts_its_connection() {
  const [started, released, ended] = [event(), event(), event()];
  async function* items(_, context) {
    started.resolve();
    await released;
    yield* [0, 1];
    ended.resolve([context.signal.aborted, context.timeLeft()]);
  }
  const client = closeLater(createTestClient([serve(Behaviour.items, { noCancel: true }, items)]));
  const reading = new BehaviourClient(client).items({ count: 2, fails: false })[Symbol.asyncIterator]().next();
  const failed = reading.catch(() => {});
  await started;
  await Promise.all([client.close(0), failed]);
  released.resolve();
  equal(await ended, [false, undefined]);
}
