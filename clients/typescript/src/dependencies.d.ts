// The used parts of the dependencies, which only Node needs.

declare module "ws" {
  export const WebSocket: new (url: string, protocol: string, options: object) => globalThis.WebSocket;
}
declare module "node:process" {
  export function nextTick(task: () => void): void;
}
