// Starts a server, generates its module, and runs calls.js in each host.

import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { createInterface } from "node:readline";

import { buildSync } from "esbuild";
import { chromium } from "playwright-core";

const { BINARIES } = process.env;
const STEP_TIMEOUT = 60_000;
const BUILD_TIMEOUT = 600_000;
/** The first has neither `MessageChannel` nor `WeakRef`. */
const COMPATIBILITY_DATES = ["2024-09-23", "2026-12-01"];
const CONCURRENT_REQUESTS = 8;
const REMEDY = /^configuration: .*create a client in each request's handler/;

const children = [];
process.on("exit", () => children.forEach((child) => child.kill("SIGKILL")));
process.on("SIGTERM", () => process.exit(1));

const run = (program, args, timeout = STEP_TIMEOUT) =>
  execFileSync(program, args, { encoding: "utf8", timeout, stdio: ["ignore", "pipe", "inherit"] });

/** Starts a program. Returns it with its first line that matches `ready`. */
async function start(program, args, ready) {
  const child = spawn(program, args, { stdio: ["pipe", "pipe", "inherit"] });
  children.push(child);
  for await (const line of createInterface(child.stdout)) {
    if (!ready.test(line)) continue;
    child.stdout.resume();
    return { child, line };
  }
  throw new Error(`${program} has ended before it was ready`);
}

async function stop(child) {
  if (child.kill("SIGKILL")) await once(child, "exit");
}

async function freePort() {
  const listener = createServer().listen(0, "127.0.0.1");
  await once(listener, "listening");
  const { port } = listener.address();
  await once(listener.close(), "close");
  return String(port);
}

const get = async (url) => (await fetch(url, { signal: AbortSignal.timeout(STEP_TIMEOUT) })).text();

const sitePort = await freePort();
const site = `http://127.0.0.1:${sitePort}`;
process.env.ORIGIN = site;
const server = JSON.parse((await start(`${BINARIES}/languages`, [], /^\{/)).line);
process.env.NEXT_PUBLIC_RPC_URL = server.ws;
const source = ["--input", server.wss, "--ca", server.ca, "--service", "Behaviour", "--service", "Callback"];
run(`${BINARIES}/rpcnet`, ["gen", "typescript", "--timeout", "60s", ...source, "--output", "generated.ts"]);
buildSync({ entryPoints: ["generated.ts"], outfile: "api.js" });

function script(program, ...args) {
  assert.equal(run(program, [...args, "script.js", server.ws, server.wss, server.ca]).trim(), "ok");
}

async function workerd(date) {
  buildSync({ entryPoints: ["worker.js"], outfile: "worker.bundle.js", bundle: true, format: "esm" });
  writeFileSync(
    "workerd.capnp",
    `using Workerd = import "/workerd/workerd.capnp";
    const config :Workerd.Config = (
      services = [
        (name = "main", worker = (
          modules = [(name = "worker.js", esModule = embed "worker.bundle.js")],
          compatibilityDate = "${date}",
          bindings = [(name = "RPC_URL", text = "${server.ws}"), (name = "OBJECTS", durableObjectNamespace = "Holder")],
          durableObjectNamespaces = [(className = "Holder", uniqueKey = "holder")],
          durableObjectStorage = (inMemory = void),
        )),
        (name = "internet", network = (allow = ["127.0.0.1/32"])),
      ],
      sockets = [(name = "http", address = "127.0.0.1:0", http = (), service = "main")],
    );`,
  );
  const { child, line } = await start("workerd", ["serve", "workerd.capnp", "--control-fd", "1"], /"listen"/);
  const request = (path) => get(`http://127.0.0.1:${JSON.parse(line).port}/${path}`);
  try {
    assert.equal(await request("global"), "ok");
    for (const use of ["global", "stream", "connect", "reconnect", "close", "startup"]) {
      assert.match(await request(use), REMEDY, `${use} must fail with the remedy`);
    }
    for (const path of ["own", "own", "object", "object"]) {
      const answers = await Promise.all(Array.from({ length: CONCURRENT_REQUESTS }, () => request(path)));
      for (const answer of answers) assert.equal(answer, "ok");
    }
  } finally {
    await stop(child);
  }
}

async function textInBrowser(url) {
  const browser = await chromium.launch({
    executablePath: run("sh", ["-c", "command -v chromium"]).trim(),
    args: ["--disable-gpu", "--disable-quic", "--disable-background-networking", "--disable-component-update"],
  });
  try {
    const page = await browser.newPage();
    await page.goto(url);
    return await page.textContent("output", { timeout: STEP_TIMEOUT });
  } finally {
    await browser.close();
  }
}

async function next(bundler) {
  run("next", ["build", `--${bundler}`], BUILD_TIMEOUT);
  const { child } = await start("next", ["start", "--hostname", "127.0.0.1", "--port", sitePort], /Ready/);
  try {
    // The page creates the client that the route handler uses.
    assert.equal(/<output>(.*)<\/output>/.exec(await get(site))?.[1], "ok");
    assert.equal(await get(`${site}/handler`), "ok");
    assert.equal(await textInBrowser(`${site}/browser`), "ok");
  } finally {
    await stop(child);
  }
}

const HOSTS = {
  bun: () => script("bun", "--no-install"),
  deno: () => script("deno", "run", "--allow-net=127.0.0.1", "--allow-env", "--allow-read"),
  async workerd() {
    for (const date of COMPATIBILITY_DATES) await workerd(date);
  },
  webpack: () => next("webpack"),
  turbopack: () => next("turbopack"),
};

const selected = process.argv.slice(2);
let failures = 0;
for (const name of selected.length > 0 ? selected : Object.keys(HOSTS)) {
  try {
    assert(name in HOSTS, `choose among ${Object.keys(HOSTS).join(", ")}`);
    await HOSTS[name]();
    console.log(`pass ${name}`);
  } catch (error) {
    failures++;
    console.log(`FAIL ${name}: ${error.stack}\n${error.stdout ?? ""}`);
  }
}
process.exit(failures === 0 ? 0 : 1);
