// Damaged input from a peer gives a value or the decoder's own error. All damage is seeded.

import { codec, Method, RpcError } from "rpcnet";
import { fromJson } from "rpcnet/json";

import * as api from "./generated/languages.js";
import { Feature, Frame, Kind, MemoryPeer, uint } from "./memory-peer.js";
import { Reader } from "./node_modules/rpcnet/dist/bytes.js";
import { Violation } from "./node_modules/rpcnet/dist/errors.js";
import { decodeMetadata, encodeMetadata } from "./node_modules/rpcnet/dist/metadata.js";
import { Mux } from "./node_modules/rpcnet/dist/qmux/mux.js";
import { encodeFields, readHello, readResponse } from "./node_modules/rpcnet/dist/session/frames.js";
import { collect, ensure, equal, utf8 } from "./support.js";

const FIELDS = encodeFields(encodeMetadata({ authorization: "a", traceparent: "b" }), 2);
const [SERVER_SIDE, HAS_LOGIN, LOGIN_FRAME] = [1, 1 << 6, 0x08];
const frame = (type, payload) => [type, ...uint(payload.length, 3), ...payload];
const ignore = () => {};

/** Yields copies in which up to three bytes are replaced, removed or inserted. */
function* damaged(original, count) {
  let state = 1;
  const below = (limit) => (state = (state * 48271) % 0x7fffffff) % limit;
  for (; count > 0; count--) {
    const copy = [...original];
    for (let changes = below(3); changes >= 0; changes--) {
      const byte = [0, 0xff, below(256), original[below(original.length)]][below(4)];
      copy.splice(below(copy.length), below(2), ...(below(4) > 0 ? [byte] : []));
    }
    yield Uint8Array.from(copy);
  }
}

/** Checks that `read` accepts some copies, and refuses the others with an error of the given classes. */
async function check(read, original, ...refusals) {
  await read(Uint8Array.from(original));
  const outcomes = new Set();
  for (const copy of damaged(original, 3000)) {
    try {
      await read(copy);
      outcomes.add("accepted");
    } catch (error) {
      ensure(refusals.some((Refusal) => error instanceof Refusal), `[${copy}]: ${error.stack}`);
      outcomes.add("refused");
    }
  }
  equal([...outcomes].sort(), ["accepted", "refused"]);
}

function newMux(side, onStream = ignore) {
  const events = { onWork: ignore, onStream, onStreamData: ignore, onRoundTrip: ignore, onClose: ignore };
  return new Mux(events, { idleTimeout: 0, bidirectionalStreams: 4, unidirectionalStreams: 1 }, side);
}

/** Returns a client's end of a connection, and the record in which its server sends `bytes` on a stream. */
function connected(bytes, onStream) {
  const [client, server] = [newMux(0, onStream), newMux(SERVER_SIDE)];
  const parameters = server.nextRecord(0).slice();
  server.receive(client.nextRecord(0).slice(), 0);
  const stream = server.open(0);
  stream.write().push(bytes);
  stream.finish();
  return [client, [...parameters, ...server.nextRecord(0)]];
}

export async function damaged_records_are_read_or_are_violations() {
  const [, record] = connected(utf8("abc"));
  await check((copy) => connected(utf8("abc"))[0].receive(copy, 0), record, Violation);
}

export async function damaged_hellos_are_read_or_are_errors() {
  const limits = [1, 0, 1, 0, ...uint(10, 4), ...uint(1 << 20, 8), ...uint(HAS_LOGIN | Feature.credit, 4)];
  const schemas = [...uint(7, 8), ...uint(1, 2), ...uint(2, 8), ...uint(3, 8)];
  const frames = [...frame(Frame.hello, [...utf8("rpcn"), ...limits, ...schemas]), ...frame(LOGIN_FRAME, [0, 1, 0, 97])];
  function read(copy) {
    let accepted;
    const [client, record] = connected(copy, (stream) => (accepted = stream));
    client.receive(Uint8Array.from(record), 0);
    return readHello(accepted);
  }
  await check(read, frames, RpcError);
}

export async function damaged_heads_are_read_or_are_violations() {
  const read = (copy) => decodeMetadata(readResponse(new Reader(copy)).fields.metadata ?? copy);
  await check(read, [...uint(1, 4), 0, ...FIELDS, 0xc0], Violation);
}

export async function damaged_json_is_read_or_refused() {
  const type = codec.map(codec.string, codec.list(api.PointCodec));
  const text = utf8('{"a":[{"x":1,"y":-2}],"\\u00e4\\n":[]}');
  function read(copy) {
    try {
      fromJson(type, new TextDecoder().decode(copy));
    } catch (error) {
      // The engine's own errors have these classes too.
      ensure(/at position|cannot read JSON/.test(error.message), error.stack);
      throw error;
    }
  }
  await check(read, text, SyntaxError, TypeError);
}

export async function damaged_streams_give_items_or_an_error() {
  const { opaque } = codec;
  const shape = { args: opaque, response: opaque, error: opaque, streamsResponses: true };
  const download = new Method({ name: "Test.it", id: 1n, ...shape });
  const items = [...frame(Frame.fragment, [0xa1]), ...frame(Frame.message, [97])];
  const end = [...frame(Frame.response, [...uint(0, 4), 0, ...FIELDS]), ...frame(Frame.message, [])];
  const original = [...frame(Frame.started, FIELDS), ...items, ...end];
  const kinds = new Set();
  for (const copy of [Uint8Array.from(original), ...damaged(original, 60)]) {
    const peer = await MemoryPeer.start(Feature.credit);
    const received = collect(peer.client.stream(download, null)).then(ignore, (error) => error);
    const { stream } = await peer.accept(Kind.streaming);
    stream.write().push(copy);
    stream.finish();
    const error = await received;
    ensure(error === undefined || error instanceof RpcError, `[${copy}]: ${error?.stack}`);
    kinds.add(error?.kind);
    await peer.client.close(0);
  }
  ensure(kinds.has(undefined) && kinds.has("protocol"), `the outcomes were ${[...kinds]}`);
}
