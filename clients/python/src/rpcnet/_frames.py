"""The frames of rpcnet/1, as docs/WIRE.md defines them."""

import re
from collections.abc import Mapping
from struct import Struct
from typing import Any

from ._errors import ErrorKind, Executed, RpcError, Violation
from ._mux import Stream

# The kinds of streams, and the types of frames.
CONTROL, LANE, CALL, RESPONSE_STREAM, STREAMING = (bytes([kind]) for kind in range(1, 6))
PING, PONG, CANCEL, HELLO, GO_AWAY = 0x02, 0x03, 0x12, 0x81, 0x84
REQUEST, RESPONSE, LANE_ID, STARTED, FRAGMENT, MESSAGE, END = 0x90, 0x91, 0x92, 0x93, 0xA0, 0xA1, 0xA2
# Results of `Reader.read` that are not on the wire: the end of the stream, and a message above the limit.
FINISHED, TOO_LARGE = 0x100, 0x101
METADATA_FIELD, CLASS_FIELD, PART_BYTES, _DUPLEX = 0x01, 0x07, 64 << 10, 1 << 4
U32, REQUEST_HEAD, RESPONSE_HEAD, _HELLO, _FIELD = map(Struct, ("<I", "<IIQ", "<IB", "<4sHHIQI", "<BH"))
_NAME = re.compile(r"[a-z0-9_.-]{1,64}")

Metadata = Mapping[str, bytes | str]


def frame(kind: int, payload: bytes = b"") -> bytes:
    return U32.pack(kind | len(payload) << 8) + payload


def message_frames(message: bytes) -> bytes:
    parts = [message[at : at + PART_BYTES] for at in range(0, len(message) or 1, PART_BYTES)]
    return b"".join([frame(FRAGMENT, part) for part in parts[:-1]] + [frame(MESSAGE, parts[-1])])


def unpack(layout: Struct, payload: bytes, at: int = 0) -> tuple[Any, ...]:
    if len(payload) < at + layout.size:
        raise Violation("a frame is too short")
    return layout.unpack_from(payload, at)


def hello(calls_max: int, message_bytes_max: int, is_duplex: bool) -> bytes:
    return frame(HELLO, _HELLO.pack(b"rpcn", 1, 1, calls_max, message_bytes_max, _DUPLEX * is_duplex))


def read_hello(payload: bytes) -> tuple[int, int, bool]:
    magic, lowest, highest, calls_max, message_bytes_max, features = unpack(_HELLO, payload + bytes(4))
    if magic != b"rpcn" or not lowest <= 1 <= highest:
        raise Violation(f"its hello is not for rpcnet/1, but for the versions {lowest} to {highest}")
    return calls_max, message_bytes_max, bool(features & _DUPLEX)


def write_fields(metadata: Metadata, propagated: Metadata | None = None, error_class: int | None = None) -> bytes:
    """Returns the flags and the fields of a head. Raises `ValueError` for invalid metadata."""
    entries, data = {**(propagated or {}), **metadata}, b""
    for name, value in sorted(entries.items()):
        value, mark = value.encode() if isinstance(value, str) else value, 0 if name in metadata else 0x80
        if not _NAME.fullmatch(name):
            raise ValueError(f"invalid metadata name {name!r}: use 1 to 64 characters of a-z 0-9 - _ .")
        if len(entries) > 64 or len(data) + len(name) + len(value) + 3 > 8192:
            raise ValueError("too much metadata: the limits are 64 entries and 8 KiB")
        data += bytes([len(name) | mark]) + name.encode() + len(value).to_bytes(2, "little") + value
    fields = _FIELD.pack(METADATA_FIELD, len(data)) + data if data else b""
    fields += _FIELD.pack(CLASS_FIELD, 1) + bytes([error_class]) if error_class else b""
    return _FIELD.pack(1, len(fields)) + fields if fields else b"\x00"


def read_fields(payload: bytes, at: int) -> tuple[dict[int, bytes], bytes]:
    """Reads a head from its flags on. Returns its fields, and the message after them."""
    if at < len(payload) and payload[at] == 0:
        return {}, payload[at + 1 :]
    flags, size = unpack(_FIELD, payload, at)
    fields, at, end = {}, at + 3, at + 3 + size
    while at < end:
        tag, size = unpack(_FIELD, payload, at)
        fields[tag], at = payload[at + 3 : at + 3 + size], at + 3 + size
    if flags != 1 or at != end or end > len(payload):
        raise Violation("invalid flags or fields in a head")
    return fields, payload[end:]


def read_metadata(fields: dict[int, bytes]) -> tuple[dict[str, bytes], dict[str, bytes]]:
    """Returns all entries of a head's metadata, and the propagated ones."""
    data, at, previous, entries, propagated = fields.get(METADATA_FIELD, b""), 0, "", dict[str, bytes](), {}
    while at < len(data):
        start = at + 3 + (data[at] & 0x7F)
        name = data[at + 1 : start - 2].decode("latin-1")
        end = start + int.from_bytes(data[start - 2 : start], "little")
        if end > min(len(data), 8192) or len(entries) == 64 or name <= previous or not _NAME.fullmatch(name):
            raise Violation("invalid metadata")
        if data[at] & 0x80:
            propagated[name] = data[start:end]
        entries[name], at, previous = data[start:end], end, name
    return entries, propagated


class Reader:
    """Reads the frames of a stream, and joins the parts of messages."""

    def __init__(self, stream: Stream, message_bytes_max: int = 0) -> None:
        self.stream, self._bytes_max = stream, message_bytes_max
        self._parts, self._size, self._is_in_message = bytearray(), 0, False

    async def read(self, *expected: int) -> tuple[int, bytes]:
        """Returns the type and the payload of the next frame. Skips unexpected types if they are optional.

        `MESSAGE` also permits `TOO_LARGE`. Data that has arrived precedes the error of a lost connection.
        """
        stream, inbox, mux = self.stream, self.stream.inbox, self.stream.mux
        while True:
            end = 4 + (U32.unpack_from(inbox)[0] >> 8) if len(inbox) >= 4 else 4
            if end > 4 + (80 << 10):
                mux.close(violation := Violation("oversized frame"))
                raise violation
            if len(inbox) >= end:
                kind, payload = inbox[0], bytes(inbox[4:end])
                stream.consume(end)
                if kind in (FRAGMENT, MESSAGE) and MESSAGE in expected:
                    self._size, self._is_in_message = self._size + len(payload), kind == FRAGMENT
                    self._parts += payload if self._size <= self._bytes_max else b""
                    if kind == MESSAGE:
                        message, size, self._parts, self._size = self._parts, self._size, bytearray(), 0
                        return (MESSAGE, bytes(message)) if size <= self._bytes_max else (TOO_LARGE, b"")
                elif kind in expected and not self._is_in_message:
                    return kind, payload
                elif kind >= 0x80:
                    mux.close(violation := Violation(f"unexpected frame {kind:#x}"))
                    raise violation
            elif stream.has_ended or stream.is_dropped:
                if FINISHED in expected and not (inbox or stream.was_reset or stream.is_dropped):
                    return FINISHED, b""
                raise RpcError(ErrorKind.TRUNCATED, Executed.MAYBE, "the stream ended early")
            elif mux.error:
                raise mux.error.with_executed(mux.error.executed if stream.sent or stream.received else Executed.NO)
            else:
                stream.readable.clear()
                await stream.readable.wait()
