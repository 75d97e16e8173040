// Gives a test its own client in a page, which goes on calling when the application would stop.

import { createClient } from "rpcnet";

import { RoomClient } from "../web/contract.js";

let room;

/** Posts a message, and returns "ok" or the kind of the error. */
globalThis.post = async (url, text, metadata) => {
  room ??= new RoomClient(createClient(url));
  try {
    await room.post({ text }, { metadata });
    return "ok";
  } catch (error) {
    return error.kind;
  }
};
