// QMux without a socket, in virtual time.

import { Mux } from "./node_modules/rpcnet/dist/qmux/mux.js";
import { ensure, equal, range } from "./support.js";

const hex = (text) => (text.replaceAll(" ", "").match(/../g) ?? []).map((byte) => parseInt(byte, 16));
const parameters = (list = []) => [...hex("ff5153300d0a0d0a"), list.length, ...list];
const GENEROUS = parameters([4, 5, 6, 7, 8, 9].flatMap((id) => [id, 4, ...hex("bfffffff")]));
const PING = hex("f48c67529ef8c7bd");
const PONG = hex("f48c67529ef8c7be");
const ignore = () => {};

function newMux(idleTimeout = 0) {
  const events = { onWork: ignore, onStream: ignore, onStreamData: ignore, onRoundTrip: ignore, onClose: ignore };
  return new Mux(events, { idleTimeout, bidirectionalStreams: 0, unidirectionalStreams: 1 });
}

/** Returns the frame with which a client closes the connection after this record, if it does. */
function closeFrameAfter(record) {
  const mux = newMux();
  mux.nextRecord(0);
  try {
    mux.receive(Uint8Array.from(record), 0);
  } catch (error) {
    return [...mux.close(error, 1)];
  }
}

export function violations_close_with_the_error_codes_of_quic() {
  for (const [name, record, code] of [
    ["wrong first frame", [0], 0x0a],
    ["repeated parameters", [...parameters(), ...parameters()], 0x0a],
    ["prohibited parameter", parameters(hex("03 02 44b0")), 0x08],
    ["parameter with trailing bytes", parameters(hex("04 02 0100")), 0x08],
    ["small record size", parameters(hex("c571c59429cd0845 01 3f")), 0x08],
    ["repeated ping number", [...parameters(), ...PING, 5, ...PING, 5], 0x0a],
    ["answer without a ping", [...parameters(), ...PONG, 1], 0x0a],
    ["unknown frame", [...parameters(), 0x3f], 0x07],
    ["short frame", [...parameters(), 0x10], 0x07],
    ["too many streams", [...parameters(), 0x0a, 7, 0], 0x04],
    ["unopened stream", [...parameters(), 0x0a, 0, 0], 0x05],
  ]) {
    equal([name, closeFrameAfter(record)], [name, [0x1c, code, 0, 0]]);
  }
}

export function unknown_parameters_and_large_ping_numbers_are_accepted() {
  const pings = [...PING, ...hex("fffffffffffffffe"), ...PING, ...hex("ffffffffffffffff")];
  const list = hex("1b 02 abcd c571c59429cd0845 04 80010000");
  equal(closeFrameAfter([...parameters(list), ...pings, ...PONG, 0, ...PONG, 0]), undefined);
}

export function the_idle_timeout_is_announced_only_if_there_is_one() {
  const firstParameter = (mux) => [...mux.nextRecord(0).subarray(9, 13)];
  equal(firstParameter(newMux(1000)), hex("01 02 43e8"));
  equal(firstParameter(newMux())[0], 4);
}

export function the_window_of_a_stream_grows_with_the_round_trip() {
  const MIB = 2 ** 20;
  for (const [roundTrip, window] of [
    [1, MIB],
    [20, 2_500_000],
    [200, 4 * MIB],
  ]) {
    const mux = newMux();
    const stream = mux.open(0);
    mux.nextRecord(0);
    mux.receive(Uint8Array.from([...GENEROUS, ...PONG, 0]), roundTrip);
    stream.window.take(MIB);
    stream.incoming.push(new Uint8Array(MIB));
    stream.read(MIB);
    const limit = new DataView(mux.nextRecord(roundTrip).slice(2, 6).buffer).getUint32(0) % 2 ** 30;
    equal([roundTrip, limit], [roundTrip, MIB + window]);
  }
}

/** Returns the encoded number of the ping that ends a record. The data of these tests consists of zeros. */
function pingOf(record) {
  const start = record.lastIndexOf(PING[0], -PING.length - 1);
  return start >= 0 && PING.every((byte, index) => record[start + index] === byte) && record.slice(start + PING.length);
}

/** Uploads for 20 s through a link with an unlimited buffer. Returns the used share and the longest wait. */
function upload(bytesPerMs, roundTrip) {
  const DURATION = 20_000;
  const WARM_UP = 10_000;
  const mux = newMux();
  const stream = mux.open(0);
  const answers = [];
  let freeAt = 0;
  let longestWait = 0;
  let sentBefore = 0;
  mux.receive(Uint8Array.from(GENEROUS), 0);
  for (const now of range(DURATION)) {
    while (answers[0]?.at <= now) mux.receive(answers.shift().record, now);
    if (now === WARM_UP) sentBefore = stream.sent;
    for (;;) {
      if (!stream.isFull) stream.write().push(new Uint8Array(1 << 16));
      const record = mux.nextRecord(now);
      if (record.length === 0) break;
      freeAt = Math.max(freeAt, now) + record.length / bytesPerMs;
      ensure(freeAt < now + DURATION, "the buffer grows without a limit");
      if (now >= WARM_UP) longestWait = Math.max(longestWait, freeAt - now);
      const number = pingOf(record);
      if (number) answers.push({ at: freeAt + roundTrip, record: Uint8Array.of(...PONG, ...number) });
    }
  }
  return { share: (stream.sent - sentBefore) / (bytesPerMs * (DURATION - WARM_UP)), longestWait };
}

export function the_data_in_flight_follows_the_link() {
  for (const [kbitPerSecond, roundTrip] of [
    [64, 600],
    [400, 50],
    [20_000, 100],
  ]) {
    const { share, longestWait } = upload(kbitPerSecond / 8, roundTrip);
    const figures = `${kbitPerSecond} kbit/s: ${share} of the link, and a wait of ${longestWait} ms`;
    ensure(share > 0.85 && longestWait < 1000 + 2 * roundTrip, figures);
  }
}

export function a_small_message_overtakes_a_blocked_one() {
  const mux = newMux();
  const large = mux.open(0);
  const small = mux.open(0);
  mux.receive(Uint8Array.from(GENEROUS), 0);
  large.write().push(new Uint8Array(1 << 20));
  while (mux.nextRecord(0).length > 0);
  small.write().push(new Uint8Array(10));
  mux.receive(Uint8Array.of(...PONG, 2), 10);
  while (mux.nextRecord(10).length > 0);
  ensure(small.sent === 10 && large.sent < 1 << 16, `${small.sent} and ${large.sent} bytes were sent`);
}
