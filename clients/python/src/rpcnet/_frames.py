"""The frames of rpcnet/1, as docs/WIRE.md defines them."""

import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from io import BytesIO
from struct import Struct
from typing import Any

from ._errors import CloseCode, ErrorKind, Executed, RpcError, Violation, other_loop
from ._mux import Stream
from ._sharing import SHARED_BYTES_MIN, Message, SharedMessage

# The kinds of streams.
CONTROL = b"\x01"
LANE = b"\x02"
CALL = b"\x03"
RESPONSE_STREAM = b"\x04"
STREAMING = b"\x05"

# The types of frames.
PING = 0x02
PONG = 0x03
POOLS = 0x05
OFFER = 0x06
DEMAND = 0x07
LOGIN = 0x08
LOOKUP = 0x0A
CREDIT = 0x0B
ALLOWANCE = 0x0C
UNUSED = 0x0D
LEAVE = 0x0E
CANCEL = 0x12
LOAD = 0x14
HELLO = 0x81
GO_AWAY = 0x84
REQUEST = 0x90
RESPONSE = 0x91
LANE_ID = 0x92
STARTED = 0x93
FRAGMENT = 0xA0
MESSAGE = 0xA1
END = 0xA2
SIZE = 0xA3
PROBE = 0xA4
CONTINUE = 0xA5
# Results of `Reader.read` that are not on the wire: the end of the stream, and a message above the limit.
FINISHED = 0x100
TOO_LARGE = 0x101
# Unknown frames and fields from this number on must not be ignored.
CRITICAL = 0x80

# The features in a hello.
WANTS_LOAD = 1 << 0
WANTS_SCHEMAS = 1 << 1
DUPLEX = 1 << 4
SLOTS = 1 << 5
HAS_LOGIN = 1 << 6
LOOKUPS = 1 << 8
OBEYS_CREDIT = 1 << 9
LIMITS_REQUESTS = 1 << 10
MARKS_FORWARDED = 1 << 12  # Each call for another caller has `FORWARDED_FIELD` or `USER_FIELD`.

METADATA_FIELD = 0x01
CLASS_FIELD = 0x07
FORWARDED_FIELD = 0x0A
USER_FIELD = 0x09
SIZE_FIELD = 0x0B
WAITING_FIELD = 0x0C
CREDIT_FIELD = 0x0D
DEPTH_FIELD = 0x0E
DEPTH_MAX = 255
OWNER_ENTRY = "rpcnet-owner"
TICKET_ENTRY = "rpcnet-ticket"
TICKET_ONLY_ENTRY = "rpcnet-ticket-only"
TICKET_BYTES = 16
SUPERSEDED = b"superseded"  # Describes the end of a call whose slot was taken over.
_USER_BYTES_MAX = 1024
PART_BYTES = 64 << 10
_HEAD_BYTES = 16 << 10
U32_MAX = 0xFFFF_FFFF
U32 = Struct("<I")
_PREFIX_BYTES = U32.size  # The type and the length of a frame.
REQUEST_HEAD = Struct("<IIQ")
RESPONSE_HEAD = Struct("<IB")
_HELLO = Struct("<4sHHIQI")
_NODE_AND_SCHEMAS = Struct("<QH")
_SCHEMA = Struct("<QQ")
_FIELD = Struct("<BH")
_LOGIN = Struct("<?H")
NO_FIELDS = b"\x00"
_ENTRIES_MAX = 64
_METADATA_BYTES_MAX = 8192
_BAGGAGE = "baggage"
_NAME = re.compile(r"[a-z0-9_.-]{1,64}")

Metadata = Mapping[str, bytes | str]


def frame(kind: int, payload: bytes = b"") -> bytes:
    return U32.pack(kind | len(payload) << 8) + payload


def write_message(stream: Stream, message: Message, withholds_last_byte: bool = False) -> None:
    """Writes the frames of a message. A large one is copied only as the stream sends it."""
    if isinstance(message, bytes) and len(message) < SHARED_BYTES_MIN and not withholds_last_byte:
        stream.write(frame(MESSAGE, message))
        return
    left = len(message)
    room = 0  # In the current frame.
    for part in message.parts if isinstance(message, SharedMessage) else [message]:
        rest = memoryview(part)
        while rest:
            if not room:
                room = min(left, PART_BYTES)
                left -= room
                stream.write(U32.pack((FRAGMENT if left else MESSAGE) | room << 8))
            piece = rest[:room]
            rest = rest[room:]
            room -= len(piece)
            stream.write_shared(piece[:-1] if withholds_last_byte and not (left or room) else piece)


def unpack(layout: Struct, payload: bytes, at: int = 0) -> tuple[Any, ...]:
    if len(payload) < at + layout.size:
        raise Violation("a frame is too short")
    return layout.unpack_from(payload, at)


def hello(calls_max: int, message_bytes_max: int, is_duplex: bool, features: int = 0) -> bytes:
    features |= OBEYS_CREDIT | DUPLEX * is_duplex
    return frame(HELLO, _HELLO.pack(b"rpcn", 1, 1, calls_max, message_bytes_max, features))


def read_hello(payload: bytes) -> tuple[int, int, int]:
    """Returns the peer's limits of calls and of message bytes, and its features."""
    magic, lowest, highest, calls_max, message_bytes_max, features = unpack(_HELLO, payload + bytes(4))
    if magic != b"rpcn":
        raise Violation("its hello is not rpcnet's")
    if not lowest <= 1 <= highest:
        what = f"its hello is not for rpcnet/1, but for the versions {lowest} to {highest}"
        raise Violation(what, CloseCode.NO_COMMON_VERSION)
    if not features & OBEYS_CREDIT:
        raise Violation("it does not obey credit: update its rpcnet", CloseCode.NO_COMMON_VERSION)
    return calls_max, message_bytes_max, features


def read_fingerprints(hello: bytes) -> dict[int, int]:
    """Returns the fingerprint of each service that a server's hello lists."""
    start = _HELLO.size + _NODE_AND_SCHEMAS.size
    if len(hello) < start:
        return {}
    _, count = unpack(_NODE_AND_SCHEMAS, hello, _HELLO.size)
    return dict(unpack(_SCHEMA, hello, start + index * _SCHEMA.size) for index in range(count))


@dataclass(frozen=True)
class Login:
    """The result of a connection's login. The defaults describe a server without one."""

    is_required: bool = False
    is_refused: bool = False
    user: str | None = None


def read_login(payload: bytes) -> Login:
    is_refused, size = unpack(_LOGIN, payload)
    id = payload[_LOGIN.size : _LOGIN.size + size]
    user = read_user(id)
    if len(id) < size or (id and user is None):
        raise Violation("invalid user id in the login frame")
    return Login(is_required=True, is_refused=is_refused, user=user)


def read_user(id: bytes) -> str | None:
    """Returns the id of a user, unless it is invalid."""
    try:
        return id.decode() if 0 < len(id) <= _USER_BYTES_MAX else None
    except UnicodeDecodeError:
        return None


def write_fields(metadata: Metadata, propagated: Metadata | None = None, error_class: int | None = None) -> bytes:
    """Returns the flags and the fields of a head. Raises `ValueError` for invalid metadata."""
    if not (metadata or propagated or error_class):
        return NO_FIELDS
    entries = {**(propagated or {}), **metadata}
    if _BAGGAGE in entries and _BAGGAGE not in metadata:
        _fit_baggage(entries)
    data = b""
    for name, value in sorted(entries.items()):
        value, mark = value.encode() if isinstance(value, str) else value, 0 if name in metadata else 0x80
        if not _NAME.fullmatch(name):
            raise ValueError(f"invalid metadata name {name!r}: use 1 to 64 characters of a-z 0-9 - _ .")
        if len(entries) > _ENTRIES_MAX or len(data) + _entry_size(name, value) > _METADATA_BYTES_MAX:
            raise ValueError("too much metadata: the limits are 64 entries and 8 KiB")
        data += bytes([len(name) | mark]) + name.encode() + len(value).to_bytes(2, "little") + value
    fields = _FIELD.pack(METADATA_FIELD, len(data)) + data if data else b""
    fields += _FIELD.pack(CLASS_FIELD, 1) + bytes([error_class]) if error_class else b""
    return _FIELD.pack(1, len(fields)) + fields


def _entry_size(name: str, value: bytes | str) -> int:
    return len(name) + len(value.encode() if isinstance(value, str) else value) + 3


def _fit_baggage(entries: dict[str, bytes | str]) -> None:
    """Keeps the members of the baggage that fit into the room that the other entries leave."""
    baggage = entries.pop(_BAGGAGE)
    baggage = baggage.encode() if isinstance(baggage, str) else baggage
    room = _METADATA_BYTES_MAX - _entry_size(_BAGGAGE, b"") - sum(_entry_size(*entry) for entry in entries.items())
    if len(entries) >= _ENTRIES_MAX:
        return
    if len(baggage) <= room:
        entries[_BAGGAGE] = baggage
        return
    kept = b""
    for member in map(bytes.strip, baggage.split(b",")):
        if member and len(kept) + len(member) <= room:
            kept += member + b","
    if kept:
        entries[_BAGGAGE] = kept[:-1]


def with_field(fields: bytes, tag: int, value: bytes) -> bytes:
    """Appends a field to the result of `write_fields`."""
    data = fields[_FIELD.size :] + _FIELD.pack(tag, len(value)) + value
    return _FIELD.pack(1, len(data)) + data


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


def read_depth(fields: dict[int, bytes]) -> int:
    """Returns the number of handlers that wait for a request."""
    value = fields.get(DEPTH_FIELD)
    return value[0] if value else 0


def read_metadata(fields: dict[int, bytes]) -> tuple[dict[str, bytes], dict[str, bytes]]:
    """Returns all entries of a head's metadata, and the propagated ones."""
    data = fields.get(METADATA_FIELD, b"")
    entries: dict[str, bytes] = {}
    propagated: dict[str, bytes] = {}
    previous = ""
    at = 0
    while at < len(data):
        start = at + 3 + (data[at] & 0x7F)
        name = data[at + 1 : start - 2].decode("latin-1")
        end = start + int.from_bytes(data[start - 2 : start], "little")
        if end > min(len(data), 8192) or len(entries) == 64 or name <= previous or not _NAME.fullmatch(name):
            raise Violation("invalid metadata")
        if data[at] & 0x80:
            propagated[name] = data[start:end]
        entries[name] = data[start:end]
        previous = name
        at = end
    return entries, propagated


class Reader:
    """Reads the frames of a stream, and joins the parts of messages."""

    def __init__(self, stream: Stream, message_bytes_max: int = 0, is_lane: bool = False) -> None:
        self.stream = stream
        self.is_lane = is_lane
        self._bytes_max = message_bytes_max
        self._parts: BytesIO | None = None  # Unlike a `bytearray`, it becomes `bytes` without a copy.
        self._size = 0

    async def read(self, *expected: int) -> tuple[int, bytes]:
        """Returns the type and the payload of the next frame. Skips unexpected types if they are optional.

        `MESSAGE` also permits `TOO_LARGE`. Data that has arrived precedes the error of a lost connection.
        """
        stream = self.stream
        inbox = stream.inbox
        while True:
            end = self._frame_size() if len(inbox) >= _PREFIX_BYTES else _PREFIX_BYTES
            if len(inbox) >= end:
                kind = inbox[0]
                if kind in (FRAGMENT, MESSAGE) and MESSAGE in expected:
                    parts = self._add_part(end)
                    if kind == MESSAGE:
                        return self._take_message(parts)
                    continue
                payload = bytes(inbox[_PREFIX_BYTES:end])
                stream.consume(end)
                if kind in expected and not self._parts:
                    return kind, payload
                if kind >= CRITICAL:
                    raise self._violation(f"unexpected frame {kind:#x}")
            elif stream.has_ended or stream.is_dropped:
                if FINISHED in expected and not (inbox or stream.was_reset or stream.is_dropped):
                    return FINISHED, b""
                raise RpcError(ErrorKind.TRUNCATED, Executed.MAYBE, "the stream ended early")
            elif error := stream.mux.error:
                raise error.with_executed(error.executed if stream.sent or stream.received else Executed.NO)
            elif not stream.mux.is_on_own_loop():
                raise other_loop()
            else:
                stream.on_starved(end)
                stream.readable.clear()
                await stream.readable.wait()

    def take(self, kind: int) -> bytes | None:
        """Returns the payload of the next frame, if that has arrived and has this type."""
        inbox = self.stream.inbox
        if len(inbox) < _PREFIX_BYTES or inbox[0] != kind or len(inbox) < (end := self._frame_size()):
            return None
        payload = bytes(inbox[_PREFIX_BYTES:end])
        self.stream.consume(end)
        return payload

    def take_arrived(self, count_max: int, take: Callable[[bytes], None]) -> None:
        """Passes on the next messages that have arrived within one part's size. If `take` raises, its message stays."""
        inbox = self.stream.inbox
        limit = min(len(inbox), PART_BYTES, self._bytes_max)
        start = 0
        try:
            for _ in range(count_max):
                if start + _PREFIX_BYTES > limit or inbox[start] != MESSAGE:
                    return
                end = start + _PREFIX_BYTES + (U32.unpack_from(inbox, start)[0] >> 8)
                if end > limit:
                    return
                take(bytes(inbox[start + _PREFIX_BYTES : end]))
                start = end
        finally:
            if start:
                self.stream.consume(start)

    def _frame_size(self) -> int:
        inbox = self.stream.inbox
        size: int = U32.unpack_from(inbox)[0] >> 8
        if size > _HEAD_BYTES:
            has_message = self.is_lane or inbox[0] in (FRAGMENT, MESSAGE)
            if not has_message or size > PART_BYTES + _HEAD_BYTES:
                raise self._violation("oversized frame")
        return _PREFIX_BYTES + size

    def _add_part(self, end: int) -> BytesIO:
        """Consumes the next frame, which has a part of a message. Returns all parts that are within the limit."""
        parts = self._parts = self._parts or BytesIO()
        self._size += end - _PREFIX_BYTES
        if self._size <= self._bytes_max:
            with memoryview(self.stream.inbox) as inbox, inbox[_PREFIX_BYTES:end] as part:
                parts.write(part)
        self.stream.consume(end)
        return parts

    def _take_message(self, parts: BytesIO) -> tuple[int, bytes]:
        result = (MESSAGE, parts.getvalue()) if self._size <= self._bytes_max else (TOO_LARGE, b"")
        self._parts = None
        self._size = 0
        return result

    def _violation(self, what: str) -> Violation:
        violation = Violation(what)
        self.stream.mux.close(violation)
        return violation
