// Chooses the HTTP proxy for a connection in Node.

import { getProxyForUrl } from "proxy-from-env";

import { invalid } from "./errors.js";

const LOOPBACK = /^(localhost|127\.\d+\.\d+\.\d+|\[::1\])$/;

let hasWarned = false;

/** Returns the URL of the proxy for a WebSocket's URL: the option, or else the environment's choice. */
export function proxyFor(url: string, option: string | false | undefined): string | undefined {
  const proxy = option ?? fromEnvironment(url);
  if (!proxy) return undefined;
  if (/^https?:\/\//i.test(proxy) && URL.canParse(proxy)) return proxy;
  if (!option) {
    warnOfIgnoredProxy();
    return undefined;
  }
  throw invalid("the proxy must be an http:// or https:// URL: check the option proxy");
}

/** The variables may be meant for other programs, which support further kinds of proxies. */
function warnOfIgnoredProxy(): void {
  if (hasWarned) return;
  hasWarned = true;
  console.warn("rpcnet connects without a proxy: HTTPS_PROXY, HTTP_PROXY or ALL_PROXY is no http:// or https:// URL");
}

function fromEnvironment(url: string): string | undefined {
  if (!URL.canParse(url) || LOOPBACK.test(new URL(url).hostname)) return undefined;
  return getProxyForUrl(url.replace(/^ws/i, "http"));
}
