// The used parts of the dependencies, which only Node needs.

declare module "ws" {
  interface NodeWebSocket extends globalThis.WebSocket {
    once(
      event: "upgrade",
      listener: (response: { socket: { on(event: "data", task: () => void): void } }) => void,
    ): void;
    once(event: "open" | "close", listener: () => void): void;
  }
  export interface UpgradeRequest {
    once(event: "socket", listener: (socket: { unref?(): void }) => void): void;
    end(): void;
  }
  export const WebSocket: new (url: string, protocol: string, options: object) => NodeWebSocket;
}
declare module "https-proxy-agent" {
  export const HttpsProxyAgent: new (url: string, options: { signal: AbortSignal }) => object;
}
declare module "proxy-from-env" {
  export function getProxyForUrl(url: string): string;
}
declare module "node:process" {
  export function nextTick(task: () => void): void;
}
declare module "node:timers" {
  export function setImmediate(task: () => void): void;
}
