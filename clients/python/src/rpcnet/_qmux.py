"""The encoding of QMux: integers, frames and transport parameters."""

import struct
from dataclasses import astuple, dataclass

from ._errors import TransportCode, Violation

RECORD_BYTES = 16_382
Bytes = bytes | bytearray | memoryview

# The types of frames.
PADDING = 0x00
RESET = 0x04
STOP = 0x05
STREAM = 0x08
MAX_DATA = 0x10
MAX_STREAM_DATA = 0x11
MAX_STREAMS = 0x12  # The next type is for unidirectional streams.
DATA_BLOCKED = 0x14
STREAM_DATA_BLOCKED = 0x15
STREAMS_BLOCKED = 0x16  # The next type is for unidirectional streams.
TRANSPORT_CLOSE = 0x1C
APPLICATION_CLOSE = 0x1D
PARAMETERS = 0x3F5153300D0A0D0A
PING = 0x348C67529EF8C7BD
PONG = 0x348C67529EF8C7BE

# The flags in the type of a stream frame.
IS_LAST = 0x01
HAS_LENGTH = 0x02
HAS_OFFSET = 0x04
STREAM_FLAGS = IS_LAST | HAS_LENGTH | HAS_OFFSET

# The flags in the id of a stream.
OF_SERVER = 0x01
UNIDIRECTIONAL = 0x02

# The number of integers in the other frames. In those of `_SIZED`, a length and that many bytes follow.
_INTEGERS = {
    PADDING: 0,
    RESET: 3,
    STOP: 2,
    MAX_DATA: 1,
    MAX_STREAM_DATA: 2,
    MAX_STREAMS: 1,
    MAX_STREAMS + 1: 1,
    DATA_BLOCKED: 1,
    STREAM_DATA_BLOCKED: 2,
    STREAMS_BLOCKED: 1,
    STREAMS_BLOCKED + 1: 1,
    TRANSPORT_CLOSE: 2,
    APPLICATION_CLOSE: 1,
    PARAMETERS: 0,
    PING: 1,
    PONG: 1,
}
_SIZED = (TRANSPORT_CLOSE, APPLICATION_CLOSE, PARAMETERS)

# The ids of the fields of `Parameters`. QMux prohibits the other parameters of RFC 9000.
_PARAMETER_IDS = (0x01, 0x04, 0x05, 0x06, 0x07, 0x08, 0x09)
_LAST_QUIC_PARAMETER = 0x10
_MAX_RECORD_SIZE = 0x0571C59429CD0845

_ONE_BYTE_VARINTS = [number.to_bytes(1) for number in range(1 << 6)]
# For the first two bits of a longer integer: its reader, its size and the mask of its value.
_LONG_VARINTS = {
    bits: (struct.Struct(layout).unpack_from, 1 << bits, (1 << (8 << bits) - 2) - 1)
    for bits, layout in [(1, ">H"), (2, ">I"), (3, ">Q")]
}


def varints(*numbers: int) -> bytes:
    out = b""
    for number in numbers:
        if number < 1 << 6:
            out += _ONE_BYTE_VARINTS[number]
        elif number < 1 << 14:
            out += (number | 1 << 14).to_bytes(2)
        elif number < 1 << 30:
            out += (number | 2 << 30).to_bytes(4)
        else:
            out += (number | 3 << 62).to_bytes(8)
    return out


def varint_size(first_byte: int) -> int:
    return 1 << (first_byte >> 6)


def read_varint(data: Bytes, at: int) -> tuple[int, int]:
    """Returns the integer at a position, and the position after it."""
    if at >= len(data):
        raise Violation("truncated frame", TransportCode.ENCODING)
    first_byte = data[at]
    if first_byte < 1 << 6:
        return first_byte, at + 1
    read, size, mask = _LONG_VARINTS[first_byte >> 6]
    try:
        return read(data, at)[0] & mask, at + size
    except struct.error:
        raise Violation("truncated frame", TransportCode.ENCODING) from None


def _read_sized(data: Bytes, at: int) -> tuple[Bytes, int]:
    size, start = read_varint(data, at)
    end = start + size
    if end > len(data):
        raise Violation("truncated frame", TransportCode.ENCODING)
    return data[start:end], end


def read_stream_frame(kind: int, record: Bytes, at: int) -> tuple[int, int, Bytes, int]:
    """Reads a stream frame after its type. Returns the stream's id, the offset, the data and the next position."""
    id, at = read_varint(record, at)
    offset = 0
    if kind & HAS_OFFSET:
        offset, at = read_varint(record, at)
    if not kind & HAS_LENGTH:
        return id, offset, record[at:], len(record)
    data, at = _read_sized(record, at)
    return id, offset, data, at


def read_other_frame(kind: int, record: Bytes, at: int) -> tuple[list[int], Bytes, int]:
    """Reads another frame after its type. Returns its integers, its bytes and the next position."""
    if kind not in _INTEGERS:
        raise Violation(f"unknown QMux frame {kind:#x}", TransportCode.ENCODING)
    numbers = []
    for _ in range(_INTEGERS[kind]):
        number, at = read_varint(record, at)
        numbers.append(number)
    data: Bytes = b""
    if kind in _SIZED:
        data, at = _read_sized(record, at)
    return numbers, data, at


@dataclass(frozen=True)
class Parameters:
    """The transport parameters of one end."""

    idle_timeout_ms: int = 0
    connection_window: int = 0
    own_stream_window: int = 0  # For the bidirectional streams that this end opens.
    peer_stream_window: int = 0
    unidirectional_window: int = 0
    bidirectional_streams: int = 0
    unidirectional_streams: int = 0

    def frame(self) -> bytes:
        data = b""
        for id, value in zip(_PARAMETER_IDS, astuple(self), strict=True):
            data += varints(id, len(varints(value)), value)
        return varints(PARAMETERS, len(data)) + data

    @staticmethod
    def read(data: bytes) -> "Parameters":
        values = dict.fromkeys(_PARAMETER_IDS, 0)
        at = 0
        while at < len(data):
            id, at = read_varint(data, at)
            value, at = _read_sized(data, at)
            if id in values:
                values[id] = _read_parameter(value)
            elif id <= _LAST_QUIC_PARAMETER:
                raise Violation(f"prohibited transport parameter {id:#x}", TransportCode.PARAMETER)
            elif id == _MAX_RECORD_SIZE and _read_parameter(value) < RECORD_BYTES:
                raise Violation("record size below the minimum", TransportCode.PARAMETER)
        return Parameters(*values.values())


def _read_parameter(value: Bytes) -> int:
    if not value or varint_size(value[0]) != len(value):
        raise Violation("invalid transport parameter", TransportCode.PARAMETER)
    return read_varint(value, 0)[0]
