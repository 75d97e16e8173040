// Uses the page in Chromium: a login, all four kinds of calls, typed errors, and a restart of the server.
//
//   node page.test.js CHROMIUM SERVER FOLDER

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { chromium } from "playwright-core";

const [executablePath, program, folder] = process.argv.slice(2);
let server;
process.on("exit", () => server?.kill());

async function start(port) {
  server = spawn(program, [folder, port], { stdio: ["ignore", "pipe", "inherit"] });
  const [line] = await once(createInterface(server.stdout), "line");
  return new URL(line.split(" ").at(-1));
}

const url = await start("0");
const browser = await chromium.launch({ executablePath, args: ["--disable-background-networking"] });
const errors = [];

async function logIn(name) {
  const page = await browser.newPage();
  page.on("pageerror", (error) => errors.push(error));
  await page.goto(url.href);
  await page.getByLabel("Name").fill(name);
  await page.getByRole("button", { name: "Log in" }).click();
  await page.getByText("notes contain").waitFor();
  return page;
}

async function post(page, text, status) {
  await page.getByLabel("One note per line").fill(text);
  await page.getByRole("button", { name: "Post" }).click();
  await page.getByRole("status").getByText(status).waitFor();
}

const ada = await logIn("Ada");
await post(ada, " ", "Write something first.");
await post(ada, "x".repeat(205), "5 characters too long");
await post(ada, "<b>first</b>", "posted 1");
await post(ada, "second\nthird", "posted 2");
await ada.getByLabel("One note per line").fill("ir");
await ada.getByText("2 notes contain").waitFor();

server.kill("SIGKILL");
await once(server, "exit");
await start(url.port);
await post(await logIn("Bo"), "fourth", "posted 1");
await post(ada, "fifth", "posted 1");
await ada.getByText("Ada: fifth").waitFor();
const notes = ["Ada: <b>first</b>", "Ada: second", "Ada: third", "Bo: fourth", "Ada: fifth"];
assert.deepEqual(await ada.getByRole("listitem").allTextContents(), notes);
assert.deepEqual(errors, []);

await browser.close();
console.log("the page works");
process.exit(0);
