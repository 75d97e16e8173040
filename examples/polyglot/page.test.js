// Reads an answer in headless Chromium, and kills its worker: `node page.test.js CHROMIUM URL`.

import assert from "node:assert/strict";
import { chromium } from "playwright-core";

const [executablePath, url] = process.argv.slice(2);
const args = ["--disable-gpu", "--disable-quic", "--disable-background-networking", "--disable-component-update"];
const browser = await chromium.launch({ executablePath, args });
try {
  const page = await browser.newPage();
  await page.goto(url);
  const workers = page.locator("#answer small");

  /** Asks, calls `interrupt` after the first token, and returns the answer without the names of the workers. */
  async function ask(interrupt) {
    await page.getByLabel("Prompt").fill("Is <b>this</b> text?");
    await page.getByRole("button").click();
    interrupt(await workers.first().textContent());
    const status = page.getByRole("status").filter({ hasText: /Complete|Failed/ });
    assert.equal(await status.textContent(), "Complete.");
    const isText = (node) => (node.nodeType === Node.TEXT_NODE ? node.data : "");
    return page.evaluate(`[...document.querySelector("#answer").childNodes].map(${isText}).join("")`);
  }

  const expected = await ask(() => {});
  assert.match(expected, /^You asked: Is <b>this<\/b> text\? .* in order\. $/);
  // The name of a worker ends with its process id.
  assert.equal(await ask((worker) => process.kill(Number(/^worker-(\d+)$/.exec(worker)[1]), "SIGKILL")), expected);
  const names = await workers.allTextContents();
  assert.equal(new Set(names).size, 2);
  console.log(`${names[0]} was killed, and ${names[1]} completed the answer: ${expected}`);
} finally {
  await browser.close();
}
