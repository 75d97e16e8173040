// A server that sends prepared bytes. The path of its URL is `/SCRIPT/RUN`, and the connections of a run are counted.

import { once } from "node:events";

import { WebSocketServer } from "ws";

const hex = (text) => [...Buffer.from(text.replaceAll(" ", ""), "hex")];
const varint = (value) => [0x80 | (value >> 24), (value >> 16) & 255, (value >> 8) & 255, value & 255];
export const frame = (type, payload = []) => [type, payload.length & 255, payload.length >> 8, 0, ...payload];
export const [CONTROL, LANE, STREAMING] = [0, 4, 8];
export const DUPLEX = 16;
export const PARAMETERS = [
  ...hex("ff5153300d0a0d0a 24"),
  ...[4, 5, 6, 7, 8, 9].flatMap((id) => [id, 4, ...varint(1 << 20)]),
];
export const hello = (version, features = 0) =>
  frame(0x81, [...hex("7270636e"), version, 0, version, 0, ...hex("01000000 0000400000000000"), features, 2, 0, 0]);
export const response = (status, message = [], id = 0) => frame(0x91, [id, 0, 0, 0, status, 0, ...message]);
const forwarded = (status, flags) => frame(0x91, [0, 0, 0, 0, status, 1, 4, 0, 0x0a, 1, 0, flags]);
const ECHO = response(0, hex("c4 01 07"));
export const GO_AWAY = frame(0x84, [0, 0, 0, 0]);
const STARTED = frame(0x93, [0]);
const PING = Buffer.from(hex("f48c67529ef8c7bd"));
const PONG = hex("f48c67529ef8c7be");

/** Scripts that violate the protocol after a request. */
const VIOLATIONS = {
  text: (peer) => peer.socket.send("hello"),
  long_record: (peer) => peer.send(Array(16383).fill(0)),
  unknown_qmux_frame: (peer) => peer.send([0x3f, 0]),
  short_qmux_frame: (peer) => peer.send([0x0e, LANE, 0, 9]),
  repeated_parameters: (peer) => peer.send(PARAMETERS),
  gap: (peer) => peer.send([0x0e, LANE, 5, 1, 0]),
  unopened_stream: (peer) => peer.stream(40, [0]),
  too_many_streams: (peer) => peer.stream(4 * 2000 + 3, [0]),
  bidirectional_stream: (peer) => peer.stream(1, [1]),
  unknown_kind_of_stream: (peer) => peer.stream(3, [9]),
  long_frame: (peer) => peer.stream(LANE, [0x91, 255, 255, 255]),
  long_frame_outside_lanes: (peer) => peer.stream(CONTROL, [0x7f, 1, 64, 0]),
  critical_frame: (peer) => peer.stream(LANE, frame(0xff)),
  second_hello: (peer) => peer.stream(CONTROL, hello(1)),
  short_response: (peer) => peer.stream(LANE, frame(0x91, [0])),
  unknown_call: (peer) => peer.stream(LANE, response(0, [], 9)),
  truncated_response_stream: (peer) =>
    peer.stream(3, [4, ...frame(0x92, [LANE, ...Array(7).fill(0)]), ...response(0), ...frame(0xa0, [1])], true),
};

export const request = (id, fields = [0]) => frame(0x90, [id & 255, id >> 8, ...Array(14).fill(0), ...fields, 0x80]);

/** Returns a script that greets the client's serving half, and then opens a stream with this data. */
const calling = (data, isLast) => (peer) => {
  peer.stream(1, [1, ...hello(1, DUPLEX)]);
  peer.socket.on("message", (record) => record.includes("rpcn") && peer.stream(5, data, isLast));
};

/** Scripts that violate the protocol as a caller. */
const CALLER_VIOLATIONS = {
  lane_before_hello: (peer) => peer.stream(1, [2]),
  second_control_stream: calling([1]),
  response_stream_as_call: calling([4]),
  call_id_beyond_limit: calling([2, ...request(5000)]),
  unknown_flags: calling([2, ...request(0, [4])]),
  invalid_metadata: calling([2, ...request(0, hex("01 0700 01 0400 01 41 0000"))]),
  message_before_request: calling([5, ...frame(0xa1)]),
};

/** Responses whose messages are invalid. */
const MESSAGES = {
  empty: [],
  trailing_bytes: hex("c0 c0"),
  huge_array: hex("dd ffffffff"),
  deep_nesting: [...Array(5000).fill(0x91), 0],
  invalid_utf8: hex("a1 ff"),
  repeated_key: hex("82 01 01 01 02"),
  unknown_extension: hex("d4 72 00"),
};

/** Returns a script whose first connection follows `first`, and whose later ones respond. */
const thenEcho = (first) => (peer) => (peer.number === 0 ? first(peer) : peer.stream(LANE, ECHO));

/** What the server does when a request arrives. */
const SCRIPTS = {
  ...VIOLATIONS,
  ...CALLER_VIOLATIONS,
  ...Object.fromEntries(
    Object.entries(MESSAGES).map(([name, bytes]) => [name, (peer) => peer.stream(LANE, response(0, bytes))]),
  ),
  optional_frames: (peer) => {
    peer.send(hex("00 00 14 01 15 04 01"));
    peer.stream(LANE, [...frame(0x7f, [1]), ...frame(0x91, hex("00000000 00 01 0400 7f010000 c40107"))]);
  },
  ended_lane: thenEcho((peer) => (peer.stream(CONTROL, GO_AWAY), peer.stream(LANE, [], true))),
  drained: thenEcho((peer) => peer.send([0x1d, 5, 0])),
  refused: thenEcho((peer) => peer.stream(LANE, response(0x12))),
  overloaded: thenEcho((peer) => peer.stream(LANE, response(0x11))),
  response_then_close(peer) {
    const large = [4, ...frame(0x92, [LANE, ...Array(7).fill(0)]), ...response(0), ...frame(0xa1, hex("c4 01 07"))];
    peer.send([0x0b, 3, ...varint(large.length), ...large, 0x1d, 5, 0]);
  },
  beyond_window(peer) {
    peer.stream(STREAMING, STARTED);
    for (let count = 0; count < 70; count++) peer.stream(STREAMING, frame(0xa1, Array(16000).fill(0)));
  },
  /** Makes a streaming call of the method with the id 0, and finishes its direction at once. */
  finished_caller: calling([5, ...request(0), ...frame(0xa1, [0x80]), ...frame(0xa2)], true),
  /** Makes such a call with a valid and an invalid request. */
  bad_request: calling([5, ...request(0), ...[0x80, 1, 0xc1].flatMap((byte) => frame(0xa1, [byte])), ...frame(0xa2)]),
  /** Starts the stream on five connections without an item, and completes it on the sixth. */
  no_progress(peer) {
    peer.stream(STREAMING, STARTED);
    if (peer.number < 5) peer.socket.close();
    else peer.stream(STREAMING, [...frame(0xa1, [0]), ...response(0), ...frame(0xa1)], true);
  },
  /** Loses the stream. The next call is refused as overloaded, the one after it gets no answer, the last is denied. */
  bad_resumptions(peer) {
    const id = STREAMING + 4 * peer.requests;
    if (peer.number === 0) {
      peer.stream(id, STARTED);
      peer.socket.close();
    } else if (peer.requests !== 1) {
      peer.stream(id, [...response(peer.requests === 0 ? 0x11 : 0x19), ...frame(0xa1)], true);
    }
  },
  /** The first connection is silent until the second one has the request, and only then responds. */
  late(peer) {
    if (peer.number === 0) peer.isSilent = true;
    else peer.first.stream(LANE, ECHO);
  },
  stopped: thenEcho((peer) => peer.stream(LANE, response(0x24))),
  /** Ends a stream after one item, as a drain does. */
  cut_stream: (peer) => peer.stream(STREAMING, [...STARTED, ...frame(0xa1, [0]), ...response(0x24), ...frame(0xa1)], true),
  /** Fails the first request of each connection. */
  lost_worker: (peer) => peer.stream(LANE, peer.requests === 0 ? forwarded(0x24, 3) : ECHO),
  slow_worker: (peer) => peer.stream(LANE, forwarded(0x22, peer.requests === 0 ? 1 : 3)),
  violation_reported: (peer) => peer.send([0x1d, 1, 0]),
  /** Sends the position that was asked for, and goes away. The third connection ends the stream. */
  moving(peer, record) {
    peer.stream(STREAMING, [...STARTED, ...frame(0xa1, [record[record.indexOf("from") + 4]])]);
    if (peer.number < 2) peer.stream(CONTROL, GO_AWAY);
    else peer.stream(STREAMING, [...response(0), ...frame(0xa1)], true);
  },
  /** Shuts down during a stream. Its successor, which completes the stream, starts when that connection has ended. */
  restarting(peer, record) {
    peer.stream(STREAMING, [...STARTED, ...frame(0xa1, [record[record.indexOf("from") + 4]])]);
    if (peer.number > 0) return peer.stream(STREAMING, [...response(0), ...frame(0xa1)], true);
    peer.stream(CONTROL, frame(0x84, [0, 0, 1, 0]));
    const leaving = setInterval(() => peer.stream(CONTROL, frame(0x0e)), 50);
    peer.socket.on("close", () => clearInterval(leaving));
  },
};

export class Peer {
  requests = 0;
  isSilent = false;
  #offsets = new Map();

  /** `earlier` are the previous connections of the run. */
  constructor(socket, earlier) {
    this.socket = socket;
    this.number = earlier.length;
    this.first = earlier[0];
  }

  /** Answers the ping that may end a record. */
  answerPing(record) {
    const start = record.lastIndexOf(PING);
    if (start >= 0 && !this.isSilent) this.send([...PONG, ...record.subarray(start + PING.length)]);
  }

  send(bytes) {
    this.socket.send(Uint8Array.from(bytes));
  }

  /** Sends data on a stream. The same record ends with the QMux frames `after`. */
  stream(id, data, isLast = false, after = []) {
    const offset = this.#offsets.get(id) ?? 0;
    this.#offsets.set(id, offset + data.length);
    const head = [0x0e + Number(isLast), ...varint(id), ...varint(offset), ...varint(data.length)];
    this.send([...head, ...data, ...after]);
  }
}

/** Returns the URL of the server, and the names of its scripts. */
export async function startPeer() {
  const server = new WebSocketServer({ host: "127.0.0.1", port: 0 });
  const runs = new Map();
  server.on("connection", (socket, { url }) => {
    const script = url.split("/")[1];
    const earlier = runs.get(url) ?? [];
    const peer = new Peer(socket, earlier);
    runs.set(url, [...earlier, peer]);
    socket.on("error", () => socket.terminate());
    if (script === "silent") return;
    if (script === "not_rpcnet") return peer.send([1, 2, 3]);
    if (script === "down") return socket.close();
    if (script === "restarting" && peer.first?.socket.readyState === socket.OPEN) return socket.close();
    peer.send(PARAMETERS);
    socket.once("message", () => peer.stream(CONTROL, hello(script === "newer" ? 2 : 1, DUPLEX)));
    socket.on("message", (record) => {
      peer.answerPing(record);
      if (!record.includes("data") && !record.includes("from")) return;
      SCRIPTS[script](peer, record);
      peer.requests++;
    });
  });
  await once(server, "listening");
  const url = `ws://127.0.0.1:${server.address().port}`;
  return {
    url,
    violations: Object.keys(VIOLATIONS),
    callerViolations: Object.keys(CALLER_VIOLATIONS),
    messages: Object.keys(MESSAGES),
  };
}
