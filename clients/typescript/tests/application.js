// Tokens, interceptors, stacks and the in-memory connection.

import { logCalls } from "rpcnet";
import { createTestClient } from "rpcnet/testing";

import { Behaviour, BehaviourClient, serveBehaviour } from "./generated/languages.js";
import { closeLater, collect, ensure, equal, event, fails, forever, open, pattern, range } from "./support.js";

const data = pattern(64);
const inMemory = (handler, options) =>
  new BehaviourClient(closeLater(createTestClient([serveBehaviour(handler)], options)));

function checkToken(method, { metadata }) {
  if (metadata.text("token") !== "fresh") throw method.error({ tag: "Missing", value: { id: 1n } });
}

const HANDLER = {
  echo: ({ data }) => data,
  callBack: ({ text }, { metadata }) => metadata.text(text) ?? "none",
  missing: (_, context) => checkToken(Behaviour.missing, context),
  items({ count }, context) {
    checkToken(Behaviour.items, context);
    return range(count);
  },
};

async function refresh(call, next) {
  try {
    return await next();
  } catch {
    call.metadata.set("token", "fresh");
    return next();
  }
}

export async function the_memory_carries_large_messages_and_cancellations() {
  const started = event();
  const aborted = event();
  function counter(_, { signal }) {
    signal.addEventListener("abort", aborted.resolve);
    started.resolve();
    return forever;
  }
  const calls = inMemory({ ...HANDLER, counter });
  const large = pattern(2_000_000);
  equal(await calls.echo({ data: large }), large);
  equal(await inMemory({ echo: () => large }).echo({ data }), large);
  const controller = new AbortController();
  const call = calls.counter({ key: "" }, { signal: controller.signal });
  await started;
  controller.abort();
  await Promise.all([fails(call, "cancelled", "maybe"), aborted]);
}

export async function metadata_has_the_forms_of_fetch() {
  const pairs = [
    ["Token", "a"],
    ["token", "b"],
  ];
  for (const form of [{ Token: "a, b" }, pairs, new Map(pairs), new Headers(pairs)]) {
    for (const metadata of [form, Promise.resolve(form), () => form, async () => form]) {
      equal(await inMemory(HANDLER, { metadata }).callBack({ text: "token" }), "a, b");
      equal(await inMemory(HANDLER).callBack({ text: "token" }, { metadata }), "a, b");
    }
  }
}

export async function other_metadata_is_refused() {
  for (const form of ["secret", 7, new Date(), ["ab"], [["a"]], { token: Promise.resolve("a") }, { a: undefined }]) {
    const calls = inMemory(HANDLER, { metadata: async () => form });
    const { message } = await fails(calls.echo({ data }), "configuration", "no");
    ensure(!message.includes("secret"), message);
  }
}

export async function code_that_throws_or_hangs_fails_the_call() {
  const failure = new Error("no login");
  const fail = () => Promise.reject(failure);
  for (const options of [{ metadata: fail }, { interceptors: [fail] }]) {
    const calls = inMemory(HANDLER, options);
    ensure((await calls.echo({ data }).catch((error) => error)) === failure, "another error");
  }
  for (const options of [{ metadata: () => forever }, { interceptors: [() => forever] }]) {
    const calls = inMemory(HANDLER, { ...options, timeout: 100 });
    await fails(calls.echo({ data }), "deadlineExceeded", "no");
    await fails(calls.flood({ key: "" }).next(), "deadlineExceeded", "no");
  }
}

export async function interceptors_repeat_calls_and_see_their_end() {
  const lines = [];
  const calls = inMemory(HANDLER, { interceptors: [logCalls((line) => lines.push(line.split(" in ")[0])), refresh] });
  await calls.missing({ id: 1n });
  await calls.echo({ data: pattern(100_000) });
  const items = calls.items({ count: 2, fails: false });
  await items.started;
  equal(lines.splice(0), ["Behaviour.missing: ok", "Behaviour.echo: ok"]);
  equal(await collect(items), [0, 1]);
  await fails(calls.echo({ data }, { signal: AbortSignal.abort() }), "cancelled", "no");
  equal(lines, ["Behaviour.items: ok", "Behaviour.echo: cancelled"]);
}

export async function interceptors_cannot_truncate_streams() {
  let uploads = 0;
  async function ignore(_, requests) {
    uploads++;
    await collect(requests);
    throw new Error("refused");
  }
  await fails(inMemory({ ignore }, { interceptors: [refresh], onHandlerError() {} }).ignore({}, [data]), "internal");
  equal(uploads, 1);
  const calls = inMemory(HANDLER, { interceptors: [(_, next) => next().catch(() => {})] });
  await fails(collect(calls.items({ count: 1, fails: false })), "configuration");
}

export async function each_resumption_is_intercepted({ languages }) {
  const seen = [];
  function record(call, next) {
    seen.push(call);
    return next();
  }
  const calls = new BehaviourClient(await open(languages.fragile_ws, { interceptors: [record] }));
  const items = calls.numbers({ to: 2n, batch: 1n, from: 0n });
  await items.next();
  await new BehaviourClient(await open(languages.ws)).cut();
  equal(await collect(items), [1n]);
  equal([await seen[0].ended, seen[1].args.from, await seen[1].ended], ["connection", 1n, "ok"]);
}

export async function errors_have_the_stack_of_the_caller() {
  const calls = inMemory(HANDLER, { interceptors: [(_, next) => next()], onHandlerError() {} });
  const callers = {
    myUnary: async () => await calls.missing({ id: 1n }),
    myStream: async () => await collect(calls.items({ count: 1, fails: false })),
    myUpload: async () => await calls.ignore({}, []),
  };
  for (const [name, caller] of Object.entries(callers)) {
    const { stack, message } = await caller().catch((error) => error);
    ensure(stack.includes(name) && stack.includes(message), stack);
  }
}

export async function an_iterator_is_refused_as_metadata() {
  const metadata = new Map([["token", "a"]]).entries();
  await fails(inMemory(HANDLER, { metadata }).echo({ data }), "configuration", "no");
  equal(await inMemory(HANDLER, { metadata: { next: "a" } }).callBack({ text: "next" }), "a");
}

export async function a_call_that_an_interceptor_gives_up_is_not_sent() {
  for (const size of [1, 100_000]) {
    let pending, sendAgain;
    function giveUp(_, next) {
      pending = next(); // It waits for the connection.
      sendAgain = next;
      throw new Error("too slow");
    }
    const call = inMemory(HANDLER, { interceptors: [giveUp] }).echo({ data: pattern(size) });
    equal(await call.catch((error) => error.message), "too slow");
    await fails(pending, "cancelled", "no");
    await fails(sendAgain(), "cancelled", "no");
  }
}
