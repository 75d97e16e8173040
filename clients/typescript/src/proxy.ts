// Chooses the HTTP proxy for a connection in Node.

import { getProxyForUrl } from "proxy-from-env";

import { invalid } from "./errors.js";

const LOOPBACK = /^(localhost|127\.\d+\.\d+\.\d+|\[::1\])$/;

/** Returns the URL of the proxy for a WebSocket's URL: the option, or else the environment's choice. */
export function proxyFor(url: string, option: string | false | undefined): string | undefined {
  const proxy = option ?? fromEnvironment(url);
  if (!proxy) return undefined;
  if (/^https?:\/\//i.test(proxy) && URL.canParse(proxy)) return proxy;
  throw invalid("the proxy must be an http:// or https:// URL: check the option proxy, HTTPS_PROXY and HTTP_PROXY");
}

function fromEnvironment(url: string): string | undefined {
  if (!URL.canParse(url) || LOOPBACK.test(new URL(url).hostname)) return undefined;
  return getProxyForUrl(url.replace(/^ws/i, "http"));
}
