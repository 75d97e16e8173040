// The used parts of the dependencies. Some methods of @msgpack/msgpack are private, so package.json pins its version.

declare module "@msgpack/msgpack" {
  export class Encoder {
    constructor(options: { maxDepth: number });
    encodeSharedRef(value: unknown): Uint8Array;
    protected doEncode(value: unknown, depth: number): void;
    protected encodeObject(value: unknown, depth: number): void;
    protected encodeBigInt64(value: bigint): void;
    protected encodeExtension(value: { type: number; data: Uint8Array }): void;
    protected writeU8(value: number): void;
    protected writeU16(value: number): void;
    protected writeU32(value: number): void;
    protected writeF32(value: number): void;
    protected writeF64(value: number): void;
  }
  export class Decoder {
    constructor(options: { useBigInt64: boolean; extensionCodec: { decode(data: Uint8Array, type: number): unknown } });
    decode(bytes: Uint8Array): unknown;
    protected readonly stack: { length: number; top(): { array: unknown[] } };
    protected pushArrayState(size: number): void;
    protected pushMapState(size: number): void;
    protected decodeBinary(size: number, offset: number): Uint8Array;
    protected decodeUtf8String(size: number, offset: number): string;
    protected readF32(): unknown;
    protected readF64(): unknown;
  }
}
declare module "ws" {
  export const WebSocket: new (url: string, protocol: string, options: object) => globalThis.WebSocket;
}
declare module "node:process" {
  export function nextTick(task: () => void): void;
}
