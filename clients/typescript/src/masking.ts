// Repairs `ws` in bundles for Node. It masks frames with its optional dependency `bufferutil` if that can be loaded.
// Some bundlers, such as the webpack of Next.js, replace a missing one with an empty module, so that sending throws.

import { randomFillSync } from "node:crypto";
import * as ws from "ws";

import { utf8 } from "./bytes.js";

const enum Size {
  key = 4,
  probe = 128, // `ws` masks short frames by itself.
}
export const BINARY = { fin: true, opcode: 2, mask: true };

let isChecked = false;

/** Replaces the masking of `ws` if it fails. Changes nothing otherwise. */
export function repairMasking(): void {
  if (isChecked) return;
  isChecked = true;
  const { Sender } = ws;
  if (!Sender?.frame) return; // Bun has its own `ws`.
  const frame = Sender.frame.bind(Sender);
  try {
    frame(new Uint8Array(Size.probe), BINARY);
  } catch {
    // With a key of zeros, `ws` leaves the payload as it is.
    Sender.frame = (data, options) =>
      options.mask ? masked(frame(data, { ...options, generateMask: (key) => key.fill(0) })) : frame(data, options);
  }
}

/** Returns the parts of a frame with a random key at the end of its head, and a masked copy of its payload. */
function masked([head, payload = ""]: ws.FrameParts): ws.FrameParts {
  const key = randomFillSync(head.subarray(-Size.key));
  const bytes = typeof payload === "string" ? utf8.encode(payload) : new Uint8Array(payload);
  for (let index = 0; index < bytes.length; index++) bytes[index] ^= key[index % Size.key];
  return [head, bytes];
}
