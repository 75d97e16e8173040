// Cloudflare's workerd, where sockets and timers belong to the request that has created them, and end with it.

import { invalid } from "./errors.js";

declare const WebSocketPair: (new () => { 0: WebSocket }) | undefined;

export const isWorkerd = (): boolean => typeof WebSocketPair === "function";

/** Returns a function that throws outside the request, or the Durable Object, that calls it first. */
export function bindToRequest(): () => void {
  let marker: WebSocket | undefined; // A request has no id, but only its own code can read this socket's state.
  return () => {
    try {
      marker ??= WebSocketPair && new WebSocketPair()[0];
      return marker?.readyState;
    } catch {
      throw invalid("workerd ties a connection to one request: create a client in each request's handler");
    }
  };
}
