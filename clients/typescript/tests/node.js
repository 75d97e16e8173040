// The HTTP request that opens a connection in Node: its headers, its proxy and its status.

import { execFile } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import http from "node:http";
import net from "node:net";
import { duplexPair } from "node:stream";
import { promisify } from "node:util";
import { runInNewContext } from "node:vm";

import { codec, connect, createClient } from "rpcnet";
import { WebSocketServer } from "ws";

import { Behaviour } from "./generated/languages.js";
import { proxyFor } from "./node_modules/rpcnet/dist/proxy.js";
import { closeLater, ensure, equal, event, fails, open, pattern } from "./support.js";

const execute = promisify(execFile);

/** Runs a test with the address of an HTTP server that passes the requests of this type to `handle`. */
async function withServer(type, handle, test) {
  const server = http.createServer().on(type, (request, socket) => {
    socket.on("error", () => socket.destroy());
    handle(request, socket);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  try {
    await test(`127.0.0.1:${server.address().port}`);
  } finally {
    server.close();
  }
}

const respond = (socket, status) => socket.end(`HTTP/1.1 ${status} No\r\ncontent-length: 0\r\n\r\n`);

export async function requests_have_a_user_agent_and_the_current_headers() {
  const { version } = JSON.parse(readFileSync("node_modules/rpcnet/package.json", "utf8"));
  const seen = [];
  function refuse({ headers }, socket) {
    seen.push([headers["user-agent"], headers.authorization]);
    respond(socket, 403);
  }
  await withServer("upgrade", refuse, async (address) => {
    const url = `ws://${address}`;
    const { message } = await fails(connect(url, { headers: () => ({ Authorization: "secret" }) }), "protocol", "no");
    ensure(message.includes("403") && !message.includes("secret"), message);
    await fails(connect(url, { headers: { "user-agent": "shop" } }), "protocol", "no");
    const invalid = await fails(connect(url, { headers: { authorization: "secret\n" } }), "configuration", "no");
    ensure(!invalid.message.includes("secret"), invalid.message);
  });
  equal(seen, [
    [`rpcnet/${version} (Node)`, "secret"],
    ["shop", undefined],
  ]);
}

export async function only_the_statuses_of_a_restart_are_waited_out() {
  const statuses = [404, 408, 421, 425, 429, 500, 502, 503, 401];
  const refuse = (_, socket) => respond(socket, statuses.shift());
  await withServer("upgrade", refuse, async (address) => {
    const { message } = await fails(connect(`ws://${address}`, { waitForReady: true }), "protocol", "no");
    ensure(message.includes("status 401"), message);
  });
}

export async function connections_pass_through_a_proxy({ languages }) {
  const { host, port } = new URL(languages.wss);
  const seen = [];
  function tunnel({ url, headers }, near) {
    seen.push([url, headers["proxy-authorization"]]);
    const far = net.connect({ host: "127.0.0.1", port }).on("error", () => near.destroy());
    near.write("HTTP/1.1 200 OK\r\n\r\n");
    near.pipe(far).pipe(near);
  }
  await withServer("connect", tunnel, async (address) => {
    const proxy = `http://ada:secret@${address}`;
    await (await connect(languages.wss, { proxy, ca: readFileSync(languages.ca) })).close();
    await fails(connect(languages.wss, { proxy }), "tls", "no");
  });
  equal(seen, Array(2).fill([host, `Basic ${btoa("ada:secret")}`]));
}

export async function a_proxy_that_refuses_or_hangs_fails_the_attempt({ languages }) {
  const refuse = (_, socket) => respond(socket, 407);
  await withServer("connect", refuse, async (address) => {
    const { message } = await fails(connect(languages.ws, { proxy: `http://ada:secret@${address}` }), "protocol");
    ensure(message.includes("407") && !message.includes("secret"), message);
  });
  const ended = event();
  const hang = (_, socket) => socket.resume().on("end", () => ended.resolve(socket.destroy()));
  await withServer("connect", hang, async (address) => {
    await fails(connect(languages.ws, { proxy: `http://${address}`, connectTimeout: 2000 }), "connection", "no");
    await ended;
  });
}

export async function the_environment_chooses_the_proxy_except_for_loopback() {
  const original = process.env;
  process.env = { HTTPS_PROXY: "http://secure.test", HTTP_PROXY: "http://plain.test", NO_PROXY: ".inside.test" };
  try {
    equal(proxyFor("wss://outside.test/rpc"), "http://secure.test");
    equal(proxyFor("ws://outside.test/rpc"), "http://plain.test");
    equal(proxyFor("wss://outside.test", "http://own.test"), "http://own.test");
    equal(proxyFor("wss://outside.test", false), undefined);
    for (const host of ["a.inside.test", "localhost:1", "127.0.0.1", "[::1]"])
      equal(proxyFor(`wss://${host}`), undefined);
    for (const unusable of ["socks5://ada:secret@p:1080", "http://", "not a URL"]) {
      process.env = { ALL_PROXY: unusable };
      equal(proxyFor("wss://outside.test"), undefined);
    }
  } finally {
    process.env = original;
  }
  const { message } = await fails((async () => proxyFor("wss://a.test", "socks5://ada:secret@p"))(), "configuration");
  ensure(!message.includes("secret"), message);
}

export async function on_demand_only_calls_keep_the_process_running({ languages }) {
  const refuse = (_, socket) => respond(socket, 503);
  await withServer("upgrade", refuse, async (address) => {
    const script = `import { createClient } from "rpcnet"; import { Behaviour } from "./generated/languages.js";
      createClient("/rpc");
      const call = (url, options) => createClient(url).call(Behaviour.counter, { key: "unused" }, options);
      const { kind } = await call("ws://${address}", { timeout: 200 }).catch((error) => error);
      console.log(kind, String(await call("${languages.ws}")));`;
    const { stdout } = await execute("node", ["--input-type=module", "--eval", script], { timeout: 25_000 });
    equal(stdout, "deadlineExceeded 0\n");
  });
}

export async function an_agent_gets_the_certificate_and_async_headers({ languages }) {
  const seen = [];
  const agent = new http.Agent();
  agent.createConnection = ({ cert, key, headers, host, port }) => {
    seen.push(cert, key, headers.token);
    return net.connect({ host, port });
  };
  const headers = async () => new Headers({ Token: "a" });
  await (await connect(languages.ws, { agent, cert: "chain", key: "key", headers })).close();
  equal(seen, ["chain", "key", "a"]);
  await fails(connect(languages.wss, { cert: "chain" }), "configuration", "no");
  await fails(connect(languages.wss, { cert: "not PEM", key: "not PEM" }), "tls", "no");
}

export async function an_agent_may_return_a_stream_that_keeps_written_chunks({ languages }) {
  const agent = new http.Agent();
  agent.createConnection = ({ host, port }) => {
    const [near, far] = duplexPair();
    const socket = net.connect({ host, port }).on("error", () => near.destroy());
    // Like a slow tunnel, this forwards a chunk after its write has completed.
    far.on("data", (chunk) => setTimeout(() => socket.write(chunk), 5));
    socket.pipe(far);
    return near.on("close", () => socket.destroy());
  };
  const clients = [await open(languages.ws, { agent }), await open(languages.ws)];
  const data = pattern(1_000_000);
  for (const echo of await Promise.all(clients.map((client) => client.call(Behaviour.echo, { data })))) {
    equal(echo, data);
  }
}

export async function errors_quote_the_close_reason() {
  const sockets = new WebSocketServer({ noServer: true });
  const closeFrame = Buffer.from("\x1d\x00\x04bye\n");
  const closers = [
    (socket) => socket.close(4001, "bye\n"),
    // The client's first record has valid transport parameters for either end.
    (socket) => socket.once("message", (record) => socket.send(Buffer.concat([record, closeFrame]))),
  ];
  for (const close of closers) {
    const accept = (request, socket) => sockets.handleUpgrade(request, socket, Buffer.alloc(0), close);
    await withServer("upgrade", accept, async (address) => {
      const { message } = await fails(connect(`ws://${address}`), "connection");
      ensure(message.includes('"bye\\n"'), message);
    });
  }
}

export async function metadata_accepts_the_bytes_of_another_realm({ languages }) {
  const client = await open(languages.ws, { metadata: runInNewContext("({ token: new Uint8Array(1) })") });
  equal(await client.call(Behaviour.counter, { key: "unused" }), 0);
}

export function codecs_accept_the_bytes_of_another_realm() {
  const bytes = runInNewContext("Uint8Array.of(7)");
  for (const type of [codec.bytes, codec.opaque]) equal(type.decode(type.encode(bytes)), Uint8Array.of(7));
}

export async function a_rejected_option_fails_only_the_call({ languages }) {
  const failure = new Error("no login");
  const rejected = () => Promise.reject(failure);
  closeLater(createClient(rejected(), { headers: rejected(), metadata: rejected() }));
  const call = closeLater(createClient(languages.ws)).call(Behaviour.counter, { key: "" }, { metadata: rejected() });
  ensure((await call.catch((error) => error)) === failure, "another error");
}
