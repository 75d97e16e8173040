// Uses the application in headless Chromium, as two users with two tabs each:
// `node page.test.js CHROMIUM DIRECTOR DIRECTORY`. OFFLINE_SECONDS sets the length of the outage.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import http from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { chromium } from "playwright-core";

import { startNetwork } from "./network.js";

const TIMEOUT_MS = 90_000;
const OFFLINE_SECONDS = Number(process.env.OFFLINE_SECONDS ?? 2);
assert(OFFLINE_SECONDS >= 0, "OFFLINE_SECONDS must be a number of seconds");
const [executablePath, program, directory] = process.argv.slice(2);

let director;
process.on("exit", () => director?.kill());

async function startDirector(port) {
  director = spawn(program, [directory, port], { stdio: ["ignore", "pipe", "inherit"] });
  const [line] = await once(director.stdout, "data", { signal: AbortSignal.timeout(TIMEOUT_MS) });
  return new URL(String(line));
}

const url = await startDirector(0);
const args = ["--disable-gpu", "--disable-quic", "--disable-background-networking", "--disable-component-update"];
const browser = await chromium.launch({ executablePath, args });
const pageErrors = [];
/** The messages that each tab must show. */
const messages = [];

const button = (tab, name) => tab.getByRole("button", { name, exact: true });

async function step(name, run) {
  const start = performance.now();
  await run();
  console.log(`ok: ${name} (${((performance.now() - start) / 1000).toFixed(1)} s)`);
}

async function open(context, address) {
  const tab = await context.newPage();
  tab.on("pageerror", (error) => pageErrors.push(error));
  await tab.goto(address);
  return tab;
}

async function logIn(name, options) {
  const context = await browser.newContext({ locale: "en-US", ...options });
  context.setDefaultTimeout(TIMEOUT_MS);
  const first = await open(context, url.href);
  await first.getByLabel("Name").fill(name);
  await button(first, "Log in").click();
  await button(first, "Log out").waitFor();
  return { name, context, tabs: [first, await open(context, url.href)], notices: [] };
}

/** Opens a page with the cookies of a user. Returns a function that posts a message from there. */
async function openProbe({ context }, address) {
  const tab = await open(context, address);
  await tab.evaluate(readFileSync(`${directory}/probe.js`, "utf8"));
  return (...rest) => tab.evaluate((all) => globalThis.post(...all), [`ws://${url.host}/rpc`, ...rest]);
}

async function expectTexts(locator, expected) {
  if (expected.length > 0) await locator.nth(expected.length - 1).waitFor();
  assert.deepEqual(await locator.allTextContents(), expected);
}

/** Checks that all tabs of the users show each message and each of their notices, once and in order. */
async function expectShown(...users) {
  for (const { tabs, notices } of users) {
    for (const tab of tabs) {
      await expectTexts(tab.locator(".messages li"), messages);
      await expectTexts(tab.locator(".notices span"), notices);
    }
  }
}

async function post({ name, tabs: [tab] }, text) {
  await tab.getByLabel("New message").fill(text);
  await button(tab, "Send").click();
  await tab.locator(".messages input:placeholder-shown").waitFor();
  messages.push(`${name} ${text}`);
}

async function wave(from, to) {
  await button(from.tabs[0], `Wave at ${to.name}`).click();
  to.notices.push(`${from.name} waves at you.`);
  await expectShown(to, from);
}

try {
  const network = await startNetwork(url.port);
  const ada = await logIn("Ada");
  const bob = await logIn("Bob", { proxy: { server: network.url, bypass: "<-loopback>" } });
  const [tab] = ada.tabs;

  await step("the error of a handler is shown with its message", async () => {
    await tab.getByLabel("New message").fill(" ");
    await button(tab, "Send").click();
    await expectTexts(tab.locator(".messages [role=alert]"), ["A message has 1 to 500 characters."]);
  });

  await step("markup in a message is shown as text", async () => {
    await post(bob, '<img src="x" onerror="alert(1)"><b>Hello</b>');
    await expectShown(ada, bob);
  });

  await step("a push reaches each tab of one user once", () => wave(ada, bob));

  await step("an upload reports its progress", async () => {
    const file = { name: "photo.raw", mimeType: "application/octet-stream", buffer: Buffer.alloc(1_000_000) };
    await tab.getByLabel("Choose a file").setInputFiles(file);
    await tab.getByText("photo.raw: 1,000,000 bytes received").waitFor();
  });

  await step("sessions, streams and pushes outlast a restart", async () => {
    director.kill("SIGKILL");
    await once(director, "exit");
    await tab.getByText("Connecting…").waitFor();
    await startDirector(url.port);
    await tab.locator(".connected").waitFor();
    await post(ada, "after the restart");
    await expectShown(ada, bob);
    await wave(bob, ada);
  });

  await step(`a user who is offline for ${OFFLINE_SECONDS} s misses no message`, async () => {
    network.fail();
    await bob.context.setOffline(true);
    const before = [...messages];
    await post(ada, "early in the outage");
    await sleep(OFFLINE_SECONDS * 1000);
    await post(ada, "late in the outage");
    await expectTexts(bob.tabs[0].locator(".messages li"), before);
    network.recover();
    await bob.context.setOffline(false);
    await expectShown(ada, bob);
    await wave(ada, bob);
  });

  await step("a page of another origin is refused", async () => {
    // Another port is the same site, so the browser sends the cookie, and only the origin differs.
    const other = http.createServer((_, response) => response.end("another origin"));
    await once(other.listen(0, "127.0.0.1").unref(), "listening");
    const page = await open(ada.context, `http://127.0.0.1:${other.address().port}`);
    const refusal = page.waitForEvent("console", (message) => message.text().includes("response code: 403"));
    await page.evaluate((address) => void new WebSocket(address, "qmux-02.rpcnet-1"), `ws://${url.host}/rpc`);
    await refusal;
  });

  const postAsAda = await openProbe(ada, `${url.origin}/session`);
  await step("a user in metadata is ignored", async () => {
    const [{ value }] = await bob.context.cookies();
    assert.equal(await postAsAda("I am Bob", { user: "Bob", cookie: `session=${value}` }), "ok");
    messages.push("Ada I am Bob");
    await expectShown(ada, bob);
  });

  const failover = step("another worker completes the answer of a killed one", async () => {
    const tab = bob.tabs[1];
    const workers = tab.locator("#answer small");
    await tab.getByLabel("Prompt").fill("Is <b>this</b> text?");
    await button(tab, "Ask").click();
    // The name of a worker ends with its process id.
    process.kill(Number(/^worker-(\d+)$/.exec(await workers.first().textContent())[1]), "SIGKILL");
    await tab.locator("#answer[aria-busy=false]").waitFor();
    const expected =
      "You asked: Is <b>this</b> text? Each word of this answer is one item of a stream. If its worker stops, the " +
      "director passes the position to another worker, and this page receives each word once and in order. ";
    assert.equal((await tab.locator("#answer span").allTextContents()).join(""), expected);
    assert.equal(new Set(await workers.allTextContents()).size, 2);
  });

  const logout = step("no call succeeds after the logout, even with the old cookie", async () => {
    const cookies = await ada.context.cookies();
    await button(tab, "Log out").click();
    for (const each of ada.tabs) await button(each, "Log in").waitFor();
    await ada.context.addCookies(cookies);
    assert.equal(await postAsAda("after the logout"), "unauthenticated");
    await post(bob, "still here");
    await expectShown(bob);
  });
  // Both steps mostly wait, and they use different tabs.
  await Promise.all([failover, logout]);
  assert.deepEqual(pageErrors, []);
} finally {
  await browser.close();
  director.kill();
}
