// The used parts of the dependencies, which only Node needs.

declare module "ws" {
  interface NodeWebSocket extends globalThis.WebSocket {
    once(event: "upgrade", listener: (response: { socket: Connection }) => void): void;
    once(event: "open" | "close", listener: () => void): void;
    once(event: "error", listener: (error: object) => void): void;
  }
  export interface Connection {
    on(event: "data", task: () => void): void;
    push(data: Uint8Array): void;
    write(data: Uint8Array, onWritten?: () => void): void;
  }
  export interface UpgradeRequest {
    onSocket?(socket?: { connecting: boolean; secureConnecting?: boolean }, error?: unknown): void;
    once(event: "socket", listener: (socket: Connection & { unref?(): void }) => void): void;
    once(event: "proxyConnect", listener: (response: { statusCode: number }) => void): void;
    end(): void;
  }
  export type FrameParts = [head: Uint8Array, payload?: Uint8Array | string];
  type FrameOptions = { mask: boolean; readOnly?: boolean; generateMask?(key: Uint8Array): void };
  export const Sender: { frame?(data: Uint8Array | string, options: FrameOptions): FrameParts } | undefined;
  export const WebSocket: new (url: string, protocol: string, options: object) => NodeWebSocket;
}
declare module "https-proxy-agent" {
  export const HttpsProxyAgent: new (url: string, options: { signal: AbortSignal }) => object;
}
declare module "node:buffer" {
  export const Buffer: { allocUnsafeSlow(size: number): Uint8Array; from(bytes: Uint8Array): Uint8Array };
}
declare module "node:crypto" {
  export function randomFillSync(bytes: Uint8Array): Uint8Array;
}
declare module "node:net" {
  export function isIP(text: string): number;
  export class BlockList {
    addSubnet(start: string, bits: number, family: "ipv4" | "ipv6"): void;
    check(address: string, family: "ipv4" | "ipv6"): boolean;
  }
}
declare module "node:process" {
  const process: { env: Record<string, string | undefined> };
  export default process;
  export function nextTick(task: () => void): void;
}
declare module "node:timers" {
  export function setImmediate(task: () => void): void;
}
declare module "node:tls" {
  const tls: { checkServerIdentity(host: string, certificate: object): Error | undefined };
  export default tls;
}
