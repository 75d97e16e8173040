// The needs of a form: the proxies of frameworks, files, and invalid arguments as data.

import { readonly, ref } from "@vue/reactivity";
import { codec, createClient, Method } from "rpcnet";
import { queries, stableKey } from "rpcnet/query";
import { createTestClient } from "rpcnet/testing";

import { Behaviour, BehaviourClient, PatternsClient, serveBehaviour } from "./generated/languages.js";
import { statusError } from "./node_modules/rpcnet/dist/session/statuses.js";
import { closeLater, collect, ensure, equal, fails, open, pattern } from "./support.js";

const PROXIES = [(value) => new Proxy(value, {}), (value) => ref(value).value, readonly];
const [MALFORMED, INTERNAL] = [0x14, 0x20];
const data = pattern(5);
const inMemory = (handler) => new BehaviourClient(closeLater(createTestClient([serveBehaviour(handler)])));

export async function a_client_works_in_a_proxy({ languages }) {
  for (const wrap of PROXIES) {
    const client = wrap(closeLater(createClient(languages.ws)));
    client.connect();
    equal(await new Promise((resolve) => client.watch(resolve)), "connected");
    await client.reconnect();
    equal([client.state, client.status, client.user], ["connected", "connected", undefined]);
    await client.close();
    equal(client.state, "closed");
  }
}

export async function generated_clients_streams_and_errors_work_in_a_proxy({ languages }) {
  const client = await open(languages.ws);
  for (const wrap of PROXIES) {
    const calls = wrap(new BehaviourClient(wrap(client)));
    equal(await calls.echo(wrap({ data }), wrap({ metadata: { a: "b" } })), data);
    equal(await queries(calls).echo.mutationOptions().mutationFn({ data }), data);
    equal(await collect(wrap(calls.items({ count: 2, fails: false }))), [0, 1]);
    const stream = wrap(calls.numbers({ to: 5n, batch: 1n, from: 0n }));
    await stream.started;
    await stream.return();
    equal([(await stream.next()).done, stream.resumptions], [true, 0]);
    const error = wrap(await fails(calls.missing({ id: 1n }), "application"));
    equal([wrap(Behaviour).missing.isError(error), error.value.tag], [true, "Missing"]);
  }
}

export async function a_buffer_is_sent_as_bytes_and_a_file_gets_advice() {
  const calls = inMemory({ echo: ({ data }) => data.buffer });
  equal(await calls.echo({ data: data.buffer }), data);
  equal(stableKey(data.buffer), stableKey(data));
  const { message } = await fails(calls.echo({ data: new File([data], "a") }), "serialization", "no");
  ensure(message.includes("await file.arrayBuffer()"), message);
}

export async function a_file_is_a_stream_of_requests() {
  let received;
  const calls = inMemory({ ignore: async (_, chunks) => (received = new Blob(await collect(chunks))) });
  for (const content of [0, 65_536, 200_000].map(pattern)) {
    await calls.ignore({}, new File([content], "a"));
    equal(new Uint8Array(await received.arrayBuffer()), content);
  }
}

export async function a_value_that_the_server_refuses_has_its_field({ languages }) {
  const calls = new PatternsClient(await open(languages.ws));
  const [sample] = await calls.samplesTexts();
  const error = await fails(calls.texts({ value: { ...sample, address: "x" } }), "serialization", "no");
  equal(error.invalidArgument, { field: "value.address", reason: "invalid IP address syntax" });
  equal(error.message, "Patterns.texts: invalid argument `value.address`: invalid IP address syntax");
}

export function only_the_exact_description_is_an_invalid_argument() {
  const text = "invalid argument `a[1].b`: no `@`: at\nall";
  equal(statusError(MALFORMED, text).invalidArgument, { field: "a[1].b", reason: "no `@`: at\nall" });
  equal(statusError(INTERNAL, text).invalidArgument, undefined);
  equal(statusError(MALFORMED, `an ${text}`).invalidArgument, undefined);
}

export async function a_value_that_the_client_refuses_has_its_field() {
  const { external, list, map, string, struct, u8, unit, withTag } = codec;
  const client = closeLater(createTestClient([]));
  const person = struct([{ name: "age", codec: u8 }]);
  const variants = [{ name: "Guest", codec: person }];
  const old = { age: 300 };
  for (const [type, form, field] of [
    [u8, "20", "form"],
    [list(person), [{ age: 1 }, old], "form[1].age"],
    [map(string, person), new Map([["secret", old]]), "form.secret.age"],
    [external(variants), { tag: "Guest", value: old }, "form.Guest.age"],
    [withTag(["kind"], variants), { kind: "Guest", ...old }, "form.age"],
    [withTag(["kind", "data"], variants), { kind: "Guest", data: old }, "form.data.age"],
    [struct([{ name: "group", codec: person, flattened: true }]), { group: old }, "form.age"],
  ]) {
    const direct = struct([{ name: "form", codec: type }]);
    for (const args of [direct, { encode: direct.encode }]) {
      const method = new Method({ name: "Test.call", id: 1n, args, response: unit, error: unit });
      for (const call of [client.call(method, { form }), client.stream(method, { form }).started]) {
        const error = await fails(call, "serialization", "no");
        equal(error.invalidArgument, { field, reason: "expected an integer from 0 to 255" });
        ensure(!error.message.includes("secret"), error.message);
      }
    }
  }
}
