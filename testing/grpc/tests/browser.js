// Prints the results of page.js for each gateway: `node browser.js CHROMIUM PAGE GATEWAY...`.

import { chromium } from "playwright-core";

const [executablePath, url, ...gateways] = process.argv.slice(2);
const args = ["--disable-gpu", "--disable-quic", "--disable-background-networking", "--disable-component-update"];
const browser = await chromium.launch({ executablePath, args });
try {
  const page = await browser.newPage();
  await page.goto(url, { timeout: 0 });
  const results = await page.evaluate((urls) => Promise.all(urls.map(globalThis.shop.callWithEachProtocol)), gateways);
  console.log(JSON.stringify(results));
} finally {
  await browser.close();
}
