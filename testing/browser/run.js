// Runs the cases of the WebAssembly module in Chromium.
//
//   node run.js CHROMIUM CONFORMANCE FOLDER

import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { createInterface } from "node:readline";
import { chromium } from "playwright-core";

const CASE_TIMEOUT_MS = 60_000;
const [executablePath, conformance, folder] = process.argv.slice(2);
const TYPES = { "/browser_tests.js": "text/javascript", "/browser_tests_bg.wasm": "application/wasm" };

const files = createServer(({ url }, response) => {
  response.setHeader("content-type", TYPES[url] ?? "text/html");
  response.end(TYPES[url] && readFileSync(folder + url));
}).listen(0, "127.0.0.1");
await once(files, "listening");
const origin = `http://127.0.0.1:${files.address().port}`;

const env = { ...process.env, CARRIER: "wss", ORIGIN: origin };
const server = spawn(conformance, ["server"], { env, stdio: ["ignore", "pipe", "inherit"] });
process.on("exit", () => server.kill());
const [address] = await once(createInterface(server.stdout), "line");

const browser = await chromium.launch({ executablePath, args: ["--disable-background-networking"] });
const page = await browser.newPage({ ignoreHTTPSErrors: true });
let failed = 0;
page.on("console", (message) => console.log(`console: ${message.text()}`));
page.on("pageerror", (error) => console.log(`uncaught error ${++failed}: ${error.stack}`));
await page.goto(origin);
const names = await page.evaluate(async () => {
  const cases = await import("/browser_tests.js");
  await cases.default();
  return cases.names();
});

async function runInPage([name, address, timeout]) {
  const late = new Promise((_, reject) => setTimeout(() => reject(new Error("no result in time")), timeout));
  await Promise.race([(await import("/browser_tests.js")).run(name, address), late]);
}

let passed = 0;
for (const name of names) {
  try {
    await page.evaluate(runInPage, [name, address, CASE_TIMEOUT_MS]);
    console.log(`pass ${name}`);
    passed++;
  } catch (error) {
    console.log(`FAIL ${name}: ${error.message}`);
    failed++;
  }
}
await browser.close();
console.log(`${passed} passed, ${failed} failed`);
process.exit(passed > 0 && failed === 0 ? 0 : 1);
