// Two users share a page through seeded logins, logouts, expiries, restarts and outages. `SEED` selects other steps.

import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import http from "node:http";
import net from "node:net";
import { createInterface } from "node:readline";

import { buildSync } from "esbuild";

const { BINARIES, SEED = 7 } = process.env;
const STEPS = 200;
const [SHORT_SESSION, LONG_SESSION] = [80, 3_600_000];
const EACH_STEP_MIN = 10;
const COUNTS_MIN = { calls: 100, items: 100, pushes: 100, refusals: 30, resumed: 10, userChanges: 30 };

let state = Number(SEED);

/** Chooses an item with the generator MINSTD. */
function pick(items) {
  state = (state * 48271) % (2 ** 31 - 1);
  return items[state % items.length];
}

async function listen(server) {
  await once(server.listen(0, "127.0.0.1").unref(), "listening");
  return `127.0.0.1:${server.address().port}`;
}

/** The Rust server, behind a relay that keeps its address through restarts. */
class Site {
  wrong = [];
  isOnline = true;
  relay = net.createServer({ noDelay: true }, (socket) => this.#forward(socket));
  #sockets = new Set();

  async start(origin) {
    const options = { env: { ...process.env, ORIGIN: origin }, stdio: ["pipe", "pipe", "inherit"] };
    this.process = spawn(`${BINARIES}/languages`, ["login"], options);
    const lines = createInterface(this.process.stdout);
    [this.port] = await once(lines, "line", { signal: AbortSignal.timeout(60_000) });
    lines.on("line", (line) => this.wrong.push(line));
  }

  async stop() {
    this.isOnline = false;
    if (this.process.kill()) await once(this.process, "close");
  }

  goOffline() {
    this.isOnline = false;
    this.#sockets.forEach((socket) => socket.destroy());
  }

  #forward(near) {
    if (!this.isOnline) return near.destroy();
    const far = net.connect({ host: "127.0.0.1", port: this.port, noDelay: true });
    this.#sockets.add(near);
    near.on("close", () => this.#sockets.delete(near));
    for (const [from, to] of [
      [near, far],
      [far, near],
    ]) {
      from.on("error", () => to.destroy()).on("close", () => to.end());
      from.pipe(to);
    }
  }
}

/** Runs the steps, and returns the number of times that the other user has taken over. */
async function runSteps(site, origin, page, inPage) {
  let user, cookie, latestUser;
  let userChanges = 0;

  /** Replaces the session without telling the client, as another tab would. */
  async function setSession(name, lifetime = LONG_SESSION) {
    const previous = cookie;
    user = name;
    cookie = name ? `${name}.${Date.now() + lifetime}` : "";
    await page.evaluate(`document.cookie = "session=${cookie}"`);
    if (previous) site.process.stdin.write(`${previous}\n`);
  }
  const logIn = (lifetime) => setSession(pick(["ada", "bob"]), lifetime);

  /** Leaves work waiting, and lets somebody log in before the connection returns. */
  async function endOutage() {
    await inPage("expectStatus", "connecting");
    if (user) await inPage("work", user);
    await logIn();
    site.isOnline = true;
  }

  const steps = {
    loginElsewhere: logIn,
    logout: () => setSession(undefined),
    async login() {
      await logIn();
      await inPage("reconnect");
    },
    async expiry() {
      await logIn(SHORT_SESSION);
      await inPage("reconnect");
      user = undefined;
    },
    async restart() {
      await site.stop();
      await site.start(origin);
      await endOutage();
    },
    async offline() {
      site.goOffline();
      await endOutage();
    },
  };
  const names = Array.from({ length: STEPS }, () => pick(Object.keys(steps)));
  for (const name of Object.keys(steps)) assert(names.filter((each) => each === name).length >= EACH_STEP_MIN, name);
  await inPage("expectStatus", "unauthenticated");
  for (const name of names) {
    if (user) await inPage("work", user);
    await steps[name]();
    await (user ? inPage("expectUser", user) : inPage("expectStatus", "unauthenticated"));
    if (user && latestUser && user !== latestUser) userChanges++;
    latestUser = user ?? latestUser;
    assert.deepEqual(site.wrong, [], `after the step ${name}: ${site.wrong}`);
  }
  return userChanges;
}

/** Throws if an item, a push or a call reaches the wrong user. */
export async function testTwoUsers(browser) {
  const origin = `http://${await listen(http.createServer((_, response) => response.end("<!doctype html>")))}`;
  const site = new Site();
  await site.start(origin);
  const page = await browser.newPage();
  const inPage = (...call) => page.evaluate(([name, argument]) => globalThis.tab[name](argument), call);
  try {
    const files = ["--input", `ws://127.0.0.1:${site.port}`, "--output", "generated/mail.ts"];
    execFileSync(`${BINARIES}/rpcnet`, ["gen", "typescript", "--timeout", "60s", ...files]);
    const bundle = buildSync({ entryPoints: ["two-users-page.js"], bundle: true, globalName: "tab", write: false });
    await page.goto(origin);
    await page.addScriptTag({ content: bundle.outputFiles[0].text });
    await inPage("start", `ws://${await listen(site.relay)}`);
    const userChanges = await runSteps(site, origin, page, inPage);
    await site.stop();
    const { wrong, ...counts } = { ...(await inPage("report")), userChanges };
    console.log(`Chromium: two users in ${STEPS} steps`, JSON.stringify(counts));
    assert.deepEqual([...wrong, ...site.wrong], []);
    for (const [name, min] of Object.entries(COUNTS_MIN)) assert(counts[name] >= min, `fewer than ${min} ${name}`);
  } finally {
    await page.close();
    await site.stop();
  }
}
