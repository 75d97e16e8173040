// The numbers and the transport parameters of QMux, as docs/WIRE.md describes them.

import { ByteQueue, Reader } from "../bytes.js";
import { Violation } from "../errors.js";

export const RECORD_BYTES_MAX = 16382;
export const enum StreamType {
  bidirectional = 0,
  unidirectional = 1,
}

// These types of frames exceed the integers of a `number`, so they are encoded.
export const PARAMETERS = Uint8Array.of(0xff, 0x51, 0x53, 0x30, 0x0d, 0x0a, 0x0d, 0x0a);
export const PING = Uint8Array.of(0xf4, 0x8c, 0x67, 0x52, 0x9e, 0xf8, 0xc7, 0xbd);
export const PONG = Uint8Array.of(0xf4, 0x8c, 0x67, 0x52, 0x9e, 0xf8, 0xc7, 0xbe);

export const enum FrameType {
  padding = 0x00,
  reset = 0x04,
  stop = 0x05,
  stream = 0x08, // Plus its flags.
  maxData = 0x10,
  maxStreamData = 0x11,
  maxStreams = 0x12, // Plus the kind of stream.
  dataBlocked = 0x14,
  streamDataBlocked = 0x15,
  streamsBlocked = 0x16, // Plus the kind of stream.
  transportClose = 0x1c,
  close = 0x1d,
}
export const enum StreamFlag {
  isLast = 1,
  hasLength = 2,
  hasOffset = 4,
  all = 7,
}

/** QUIC's error codes (RFC 9000, section 20.1). */
export const enum ErrorCode {
  flowControl = 0x03,
  streamLimit = 0x04,
  streamState = 0x05,
  finalSize = 0x06,
  encoding = 0x07,
  parameter = 0x08,
  protocol = 0x0a,
}

/** A violation of QMux. It closes the connection with one of QUIC's error codes instead of rpcnet's. */
export class TransportViolation extends Violation {
  constructor(
    readonly code: number,
    what: string,
  ) {
    super(what);
  }
}

export const enum Parameter {
  idleTimeout = 0x01, // In milliseconds; 0 means none.
  data = 0x04,
  ownStreamData = 0x05, // For the bidirectional streams that the sender opens.
  peerStreamData = 0x06,
  unidirectionalStreamData = 0x07,
  bidirectionalStreams = 0x08,
  unidirectionalStreams = 0x09,
}
const enum Max {
  quicParameter = 0x10, // QMux prohibits the other parameters of RFC 9000.
}
const MAX_RECORD_SIZE = Uint8Array.of(0xc5, 0x71, 0xc5, 0x94, 0x29, 0xcd, 0x08, 0x45);

export type TransportParameters = Record<Parameter, number>;

/** Returns the parameters of an end whose streams all have the same window. The defaults are those of QUIC. */
export function parametersOf(
  idleTimeout = 0,
  bidirectionalStreams = 0,
  unidirectionalStreams = 0,
  window = 0,
  streamWindow = 0,
): TransportParameters {
  return {
    [Parameter.idleTimeout]: idleTimeout,
    [Parameter.data]: window,
    [Parameter.ownStreamData]: streamWindow,
    [Parameter.peerStreamData]: streamWindow,
    [Parameter.unidirectionalStreamData]: streamWindow,
    [Parameter.bidirectionalStreams]: bidirectionalStreams,
    [Parameter.unidirectionalStreams]: unidirectionalStreams,
  };
}

export function putParameters(out: ByteQueue, parameters: TransportParameters): void {
  const list = new ByteQueue();
  for (const [id, limit] of Object.entries(parameters)) {
    if (limit === 0) continue;
    const value = new ByteQueue().varints(limit).take();
    list.varints(Number(id), value.length).push(value);
  }
  out.push(PARAMETERS).varints(list.length).push(list.take());
}

/** Reads the frame that starts a connection. Ignores unknown parameters. */
export function readParameters(reader: Reader): TransportParameters {
  if (!reader.skip(PARAMETERS)) {
    throw new TransportViolation(ErrorCode.protocol, "its first frame has no transport parameters");
  }
  const parameters = parametersOf();
  const list = new Reader(reader.take(reader.varint()));
  while (list.left > 0) {
    if (list.skip(MAX_RECORD_SIZE)) {
      if (readValue(list) < RECORD_BYTES_MAX) throw invalidParameter();
      continue;
    }
    const id = list.varint();
    if (id in parameters) parameters[id as Parameter] = readValue(list);
    else if (id <= Max.quicParameter) throw invalidParameter();
    else list.take(list.varint());
  }
  return parameters;
}

function readValue(list: Reader): number {
  const size = list.varint();
  const end = list.position + size;
  const value = list.varint();
  if (list.position !== end) throw invalidParameter();
  return value;
}

function invalidParameter(): Violation {
  return new TransportViolation(ErrorCode.parameter, "a transport parameter is invalid or prohibited");
}
