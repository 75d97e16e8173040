// The package in bundles for Node, each of which has its own copy of it.

import { createRequire } from "node:module";
import { resolve } from "node:path";

import { build } from "esbuild";
import * as rpcnet from "rpcnet";
import { WebSocketServer } from "ws";

import { ConformanceClient } from "./generated/conformance.js";
import { Behaviour, BehaviourClient } from "./generated/languages.js";
import { closeLater, ensure, equal, event, fails, open, pattern } from "./support.js";

const { ApplicationError, Client, codec, Float, Metadata, Method, RpcError, SOME_NULL } = rpcnet;
const CONTENTS = `export * from "rpcnet";
  export * from "rpcnet/testing";
  export * as conformance from "./generated/conformance.js";
  export * as languages from "./generated/languages.js";`;
/** Sizes around the shortest frame that `ws` masks natively, and around each form of a frame's length. */
const SIZES = [0, 1, 47, 48, 49, 126, 127, 65_535, 65_536, 1_000_000];
const PING_BYTES_MAX = 125;
const UNTYPED = { name: "Copy.call", id: 1n, args: codec.opaque, response: codec.opaque, error: codec.opaque };

/** Replaces the optional dependencies of `ws` with empty modules, as Next.js does with webpack. */
const emptyModules = {
  name: "empty modules",
  setup(bundler) {
    bundler.onResolve({ filter: /^(bufferutil|utf-8-validate)$/ }, ({ path }) => ({ path, namespace: "empty" }));
    bundler.onLoad({ filter: /./, namespace: "empty" }, () => ({ contents: "" }));
  },
};

/** Returns the exports of a minified bundle. */
async function load(name, options = {}) {
  const outfile = resolve(`generated/${name}.cjs`);
  const stdin = { contents: CONTENTS, resolveDir: "." };
  await build({ stdin, outfile, bundle: true, minify: true, format: "cjs", platform: "node", ...options });
  return createRequire(import.meta.url)(outfile);
}

export async function calls_work_if_optional_dependencies_are_empty({ languages }) {
  const copy = await load("empty-modules", { plugins: [emptyModules] });
  const calls = new copy.languages.BehaviourClient(closeLater(await copy.connect(languages.ws)));
  for (const size of SIZES) equal(await calls.echo({ data: pattern(size) }), pattern(size));
}

export async function frames_are_masked_if_optional_dependencies_are_empty() {
  const copy = await load("empty-modules", { plugins: [emptyModules] });
  const listening = event();
  const server = new WebSocketServer({ host: "127.0.0.1", port: 0 }, listening.resolve);
  await listening;
  const pong = event();
  const chunks = [];
  const payload = Buffer.from(pattern(PING_BYTES_MAX));
  server.on("connection", (socket, request) => {
    request.socket.prependListener("data", (chunk) => chunks.push(Buffer.from(chunk)));
    socket.on("pong", pong.resolve);
    socket.ping(payload);
  });
  try {
    closeLater(copy.createClient(`ws://127.0.0.1:${server.address().port}`)).connect();
    equal(await pong, payload);
    ensure(!Buffer.concat(chunks).includes(payload), "the pong is not masked");
  } finally {
    for (const socket of server.clients) socket.terminate();
    server.close();
  }
}

export async function calls_need_neither_message_channels_nor_weak_references({ languages }) {
  const banner = { js: `const { WebSocket } = require("ws"); let MessageChannel, WeakRef;` };
  const copy = await load("edge", { platform: "browser", banner });
  const calls = new copy.languages.BehaviourClient(closeLater(await copy.connect(languages.ws)));
  for (const size of SIZES) equal(await calls.echo({ data: pattern(size) }), pattern(size));
}

export async function errors_of_another_copy_are_recognized({ languages }) {
  const copy = await load("copy");
  const clients = [await open(languages.ws), closeLater(await copy.connect(languages.ws))];
  for (const client of clients) {
    for (const calls of [new BehaviourClient(client), new copy.languages.BehaviourClient(client)]) {
      const missing = await fails(calls.missing({ id: 1n }), "application", "yes");
      ensure(Behaviour.missing.isError(missing) && copy.languages.Behaviour.missing.isError(missing), "isError fails");
      ensure(!Behaviour.echo.isError(missing), "isError accepts the error of another method");
      const late = await fails(calls.slow(), "deadlineExceeded");
      ensure(late instanceof copy.RpcError && !(late instanceof ApplicationError), "the error has the wrong class");
    }
  }
}

export async function a_handler_can_throw_the_error_of_another_copy() {
  const copy = await load("copy");
  const failure = { tag: "Unavailable" };
  const method = new Method(UNTYPED);
  function fail() {
    throw method.error(failure, "conflict");
  }
  const client = closeLater(copy.createTestClient([[copy.route(new copy.Method(UNTYPED), fail)]]));
  const error = await fails(client.call(method, null), "application");
  equal([error.value, error.errorClass], [failure, "conflict"]);
}

export async function values_of_another_copy_keep_their_types({ conformance }) {
  const copy = await load("copy");
  const method = new Method(UNTYPED);
  const client = closeLater(copy.createTestClient([[copy.route(method, (value) => value)]]));
  for (const value of [1.5, new Float(2), new copy.Float(2), SOME_NULL, copy.SOME_NULL]) {
    equal(await client.call(method, value), value);
  }
  const remote = await open(`wss://${conformance}`);
  const samples = await new ConformanceClient(remote).samples();
  const calls = new copy.conformance.ConformanceClient(remote);
  equal(await calls.samples(), samples);
  await calls.checkSamples({ samples });
}

export async function instanceof_spans_copies_but_not_subclasses() {
  const copy = await load("copy");
  ensure(new copy.Metadata() instanceof Metadata, "Metadata differs");
  ensure(closeLater(copy.createTestClient([])) instanceof Client, "Client differs");
  ensure(copy.languages.Behaviour.echo instanceof Method, "Method differs");
  class Own extends RpcError {}
  const own = new Own("cancelled", "no", "");
  ensure(own instanceof Own && own instanceof copy.RpcError, "a subclass is not recognized");
  ensure(!(new copy.RpcError("cancelled", "no", "") instanceof Own), "any error counts as the subclass");
  for (const other of [null, undefined, "RpcError", { ...own }, new Error(), RpcError.prototype]) {
    ensure(!(other instanceof RpcError), "another value counts as an RpcError");
  }
}
