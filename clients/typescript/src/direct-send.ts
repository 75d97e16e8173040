// Sends records without the copy that `ws` makes to mask them. The garbage collector runs a full collection after every
// few megabytes of buffers, which costs more than all other work on a large message.

import * as ws from "ws";

import { BINARY } from "./masking.js";

const IN_PLACE = { ...BINARY, readOnly: false };

/** Makes `send` mask its bytes in place, and write them to the connection under the WebSocket. */
export function sendInPlace(socket: WebSocket, connection: ws.Connection): void {
  const { Sender } = ws;
  if (!Sender?.frame) return; // Bun has its own `ws`.
  const frame = Sender.frame.bind(Sender);
  socket.send = (record) => {
    connection.cork();
    for (const part of frame(record as Uint8Array, IN_PLACE)) if (part) connection.write(part);
    connection.uncork();
  };
}
