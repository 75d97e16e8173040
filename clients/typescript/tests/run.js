// Starts the servers, generates and compiles their code, and runs all suites in Node and in Chromium.

import { execFileSync, spawn } from "node:child_process";
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { createInterface } from "node:readline";
import tls from "node:tls";

import { buildSync } from "esbuild";
import { chromium } from "playwright-core";

import { startRelays } from "./relay.js";
import { startPeer } from "./scripted-peer.js";
import { testTwoUsers } from "./two-users.js";

const { BINARIES, CONFORMANCE } = process.env;
const filters = process.argv.slice(2);
const children = [];
process.on("exit", () => children.forEach((child) => child.kill()));
process.on("SIGTERM", () => process.exit(1));

let bundle;
const pages = createServer((request, response) => {
  const isScript = request.url === "/suites.js";
  response.setHeader("content-type", isScript ? "text/javascript" : "text/html");
  response.end(isScript ? bundle : "<!doctype html><title>tests</title>");
});
await once(pages.listen(0, "127.0.0.1"), "listening");
const origin = `http://127.0.0.1:${pages.address().port}`;

/** Starts a program, and returns its first line and an iterator of the others. */
async function start(program, ...args) {
  const env = { ...process.env, ORIGIN: origin, CARRIER: "wss" };
  const child = spawn(`${BINARIES}/${program}`, args, { env, stdio: ["pipe", "pipe", "inherit"] });
  children.push(child);
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
  return [(await lines.next()).value, lines];
}

const languages = JSON.parse((await start("languages"))[0]);
const values = JSON.parse((await start("languages", "values"))[0]);
const arrays = JSON.parse((await start("languages", "arrays"))[0]);
const plain = JSON.parse((await start("languages", "plain"))[0]);
const [conformance] = await start("conformance", "server", "127.0.0.1:0");
const run = (program, ...args) => execFileSync(program, args, { stdio: ["ignore", "inherit", "inherit"] });
const generate = (name, ...args) =>
  run(`${BINARIES}/rpcnet`, "gen", "typescript", "--output", `generated/${name}.ts`, ...args);
generate("languages", "--input", languages.wss, "--ca", languages.ca);
generate("conformance", "--input", `wss://${conformance}`, "--service", "Conformance", "--timeout", "60s");
generate("dialer", "--input", `${CONFORMANCE}/dialer.lock`);
generate("revised", "--input", `${CONFORMANCE}/revised.lock`);
generate("unusual", "--input", "unusual.lock");
generate("values", "--input", values.wss, "--ca", values.ca, "--service", "Values");
generate("arrays", "--input", arrays.wss, "--ca", arrays.ca, "--service", "Arrays");
generate("plain", "--input", plain.wss, "--ca", plain.ca, "--service", "Lamp");
const strict = ["--strict", "--noUnusedLocals", "--noUnusedParameters", "--exactOptionalPropertyTypes"];
const names = ["languages", "conformance", "dialer", "revised", "unusual", "values", "arrays", "plain"];
const modules = names.map((name) => `generated/${name}.ts`);
// The package's declarations must not need the types of browsers.
const target = ["--target", "es2022", "--module", "nodenext", "--lib", "es2022", "--types", "node"];
run("tsc", ...strict, "--erasableSyntaxOnly", ...target, ...modules, "types.ts", "array-types.ts", "time-types.ts");
run("tsc", "--strict", "--noEmit", "--target", "esnext", "--module", "nodenext", "temporal-types.ts");
const typed = ["query-types.ts", "opentelemetry-types.ts"];
run("tsc", "--strict", "--noEmit", "--skipLibCheck", "--target", "es2022", "--module", "nodenext", ...typed);
const ofPage = ["--strict", "--noEmit", "--skipLibCheck", "--target", "es2022", "--module", "nodenext", "page-types.ts"];
run("tsc", ...ofPage);
run("node", "old/node_modules/typescript/bin/tsc", ...ofPage);
console.log("generated code passes tsc --strict");

const list = (role) =>
  execFileSync(`${BINARIES}/conformance`, [role, "--list"], { encoding: "utf8" }).trim().split("\n");
const [basicCases, allCases] = [list("host"), list("client")];
if (!basicCases.every((name) => allCases.includes(name))) throw new Error("the roles have different cases");
const lifecycle = JSON.parse(readFileSync(`${CONFORMANCE}/lifecycle.json`, "utf8"));
const [peer, relays] = await Promise.all([startPeer(), startRelays()]);
const settings = { filters, languages, values, arrays, plain, conformance, basicCases, lifecycle, peer, relays };

/** Returns the self-signed certificate of a conformance server. */
async function certificateOf(url) {
  const socket = tls.connect({ host: "127.0.0.1", port: new URL(url).port, rejectUnauthorized: false });
  await once(socket, "secureConnect");
  const certificate = new X509Certificate(socket.getPeerCertificate().raw).toString();
  socket.destroy();
  return certificate;
}

/** The arguments of each run of `conformance host`, and the number of its cases. */
const HOST_RUNS = [
  [[], basicCases.length],
  [["--flow"], 2],
];

let failures = 0;
let testsRun = 0;

/** Runs all suites on a platform. `call` runs a function of suites.js there. */
async function test(platform, call) {
  const lines = await call("runSuites", settings);
  for (const [args, cases] of filters.length === 0 || filters.includes("serving") ? HOST_RUNS : []) {
    const [address, output] = await start("conformance", "host", ...args);
    await call("serveConformance", address);
    const served = [];
    for await (const line of output) if (/^(pass|FAIL) /.test(line)) served.push(line.replace(" ", " serving: "));
    if (served.length !== cases) served.push("FAIL serving: the host has not run all cases");
    lines.push(...served, ...(await call("stopServing")));
  }
  const failed = lines.filter((line) => !line.startsWith("pass "));
  const counts = {};
  for (const suite of lines.map((line) => line.split(/[ :]/)[1])) counts[suite] = (counts[suite] ?? 0) + 1;
  failed.forEach((line) => console.log(`${platform}: ${line}`));
  console.log(`${platform}: ${lines.length - failed.length} passed, ${failed.length} failed`, JSON.stringify(counts));
  failures += failed.length;
  testsRun += lines.length;
  // A filter may select the tests of one platform.
  if (lines.length === 0 && filters.length === 0) throw new Error(`no test has run in ${platform}`);
}

const node = await import("./node.js");
const network = await import("./network.js");
const bundles = await import("./bundles.js");
const buffers = await import("./buffers.js");
const commonjs = await import("./commonjs.js");
const jsonGateway = await import("./json-gateway.js");
const login = await import("./login.js");
const suites = await import("./suites.js");
const opentelemetry = await import("./opentelemetry.js");
const markers = await import("./markers.js");
const newProject = await import("./new-project.js");
const { platform } = await import("./support.js");
const ca = readFileSync(languages.ca, "utf8");
const ofNode = { node, network, bundles, buffers, commonjs, jsonGateway, login, opentelemetry, markers, newProject };
Object.assign(platform, { isNode: true, suites: ofNode, certificateOf, ca });
await test("Node", (name, argument) => suites[name](argument));

// No timer or socket of a closed client may keep Node running.
const script = `import { connect } from "rpcnet"; import { Behaviour } from "./generated/languages.js";
  const client = await connect("${languages.ws}");
  await client.call(Behaviour.counter, { key: "" }); await client.close();`;
execFileSync("node", ["--input-type=module", "--eval", script], { timeout: 20_000 });

bundle = buildSync({ entryPoints: ["suites.js"], bundle: true, format: "esm", write: false }).outputFiles[0].text;
const browser = await chromium.launch({
  executablePath: execFileSync("sh", ["-c", "command -v chromium"], { encoding: "utf8" }).trim(),
  args: ["--disable-gpu", "--disable-quic", "--disable-background-networking", "--disable-component-update"],
});
try {
  const page = await browser.newPage({ ignoreHTTPSErrors: true });
  page.on("pageerror", (error) => console.log(`Chromium: uncaught error ${++failures}: ${error.stack}`));
  await page.goto(origin);
  const call = async ([name, argument]) => (await import("/suites.js"))[name](argument);
  await test("Chromium", (...args) => page.evaluate(call, args));
  if (process.env.TWO_USERS) await testTwoUsers(browser);
} finally {
  await browser.close();
}
if (testsRun === 0) throw new Error(`no name of a test contains ${filters.join(" or ")}`);
process.exit(failures === 0 ? 0 : 1);
