// Uses the page of `rpcnet new --web`, for `testing/install` and `deploy/test-images`. The arguments are the path of
// Chromium and the URL, whose certificate may be from the test's own CA.

import { argv } from "node:process";
import { chromium } from "playwright-core";

const [executablePath, url] = argv.slice(2);
const browser = await chromium.launch({ executablePath });
try {
  const page = await browser.newPage({ ignoreHTTPSErrors: true });
  page.setDefaultTimeout(120_000);
  await page.goto(url);
  await page.getByText("Hello, Ada!").waitFor();
  for (const [name, expected] of [
    ["<b>Zoë</b>", "Hello, <b>Zoë</b>!"],
    ["", "Please enter a name."],
  ]) {
    await page.getByLabel("Name").fill(name);
    await page.getByRole("button").click();
    await page.getByText(expected).waitFor();
  }
} finally {
  await browser.close();
}
