"""A server that a test plays frame by frame, on a Unix socket."""

import asyncio
from collections import defaultdict
from contextlib import asynccontextmanager, closing, suppress

import rpcnet
from rpcnet import _frames as wire
from rpcnet import _qmux as qmux
from rpcnet._qmux import varints
from rpcnet._signal import Signal

CONTROL, LANE, FIRST_STREAM = 0, 4, 8
SERVER_CONTROL, SERVER_LANE, FIRST_SERVER_STREAM = 1, 5, 9
STREAM_STEP = 4
_LARGE = 1 << 40
_PART_BYTES = 16_000
_PREFIX_BYTES = 4
# The client needs several iterations of its loop for one step.
_QUIET_ROUND_TRIPS = 5


def message_frames(message):
    parts = [message[at : at + wire.PART_BYTES] for at in range(0, len(message), wire.PART_BYTES)]
    return b"".join([wire.frame(wire.FRAGMENT, part) for part in parts[:-1]] + [wire.frame(wire.MESSAGE, parts[-1])])


class PlayedServer:
    """Answers pings, obeys the windows of streams, and keeps the data of each stream."""

    def __init__(self, streams):
        self.received = defaultdict(bytearray)
        self.ended = set()
        self.changed = Signal()
        self._streams = streams
        self._read = defaultdict(int)
        self._sent = defaultdict(int)
        self._unsent = defaultdict(bytearray)
        self._windows = {}
        self._client = qmux.Parameters()
        self._pings = 0
        self._pongs = 0

    async def run(self, reader, writer):
        self._writer = writer
        parameters = qmux.Parameters(0, _LARGE, _LARGE, _LARGE, _LARGE, self._streams, self._streams)
        self._send(parameters.frame())
        with closing(writer), suppress(OSError, asyncio.IncompleteReadError):
            while True:
                prefix = await reader.readexactly(1)
                prefix += await reader.readexactly(qmux.varint_size(prefix[0]) - 1)
                self._receive(await reader.readexactly(qmux.read_varint(prefix, 0)[0]))
                self.changed.set()

    def cut(self):
        self._writer.close()

    def write(self, id, data):
        unsent = self._unsent[id]
        unsent += data
        first_window = self._client.peer_stream_window if id & qmux.OF_SERVER else self._client.own_stream_window
        while size := min(len(unsent), _PART_BYTES, self._windows.get(id, first_window) - self._sent[id]):
            kind = qmux.STREAM | qmux.HAS_OFFSET | qmux.HAS_LENGTH
            self._send(varints(kind, id, self._sent[id], size) + unsent[:size])
            self._sent[id] += size
            del unsent[:size]

    async def read(self, id, kind):
        """Returns the payload of the next frame of a stream, which must have this type."""
        data = self.received[id]
        # A stream of the client starts with its kind.
        start = self._read[id] or int(not id & qmux.OF_SERVER)
        await self.changed.until(lambda: len(data) >= start + _PREFIX_BYTES)
        assert data[start] == kind
        end = self._read[id] = start + _PREFIX_BYTES + (wire.U32.unpack_from(data, start)[0] >> 8)
        await self.changed.until(lambda: len(data) >= end)
        return bytes(data[start + _PREFIX_BYTES : end])

    def has_unread(self, id):
        return len(self.received[id]) > self._read[id]

    def sent(self, *ids):
        """Returns the bytes that the windows of these streams have permitted."""
        return sum(self._sent[id] for id in ids)

    def _traffic(self):
        return sum(map(len, self.received.values())) + sum(self._sent.values())

    async def settle(self):
        """Waits until both ends have sent all that they can."""
        quiet = 0
        while quiet < _QUIET_ROUND_TRIPS:
            before = self._traffic()
            self._send(varints(qmux.PING, self._pings))
            self._pings += 1
            await self.changed.until(lambda: self._pongs == self._pings)
            quiet = quiet + 1 if before == self._traffic() else 0

    async def offsets(self, *ids):
        """Returns the offsets at which streams come to rest."""
        await self.settle()
        return [len(self.received[id]) for id in ids]

    def _send(self, frames):
        self._writer.write(varints(len(frames)) + frames)

    def _receive(self, frames):
        at = 0
        while at < len(frames):
            kind, at = qmux.read_varint(frames, at)
            if kind & ~qmux.STREAM_FLAGS == qmux.STREAM:
                id, _, data, at = qmux.read_stream_frame(kind, frames, at)
                self.received[id] += data
                if kind & qmux.IS_LAST:
                    self.ended.add(id)
                continue
            numbers, data, at = qmux.read_other_frame(kind, frames, at)
            if kind == qmux.PARAMETERS:
                self._client = qmux.Parameters.read(data)
            elif kind == qmux.PING:
                self._send(varints(qmux.PONG, numbers[0]))
            elif kind == qmux.PONG:
                self._pongs = numbers[0] + 1
            elif kind == qmux.MAX_STREAM_DATA:
                self._windows[numbers[0]] = numbers[1]
                self.write(numbers[0], b"")


@asynccontextmanager
async def played(tmp_path, features, handlers=(), streams=1156, **settings):
    """Yields a client, and its server whose hellos have `features`. With `handlers`, the server can make calls."""
    server = PlayedServer(streams)
    hello = wire.hello(4096, 4 << 20, is_duplex=bool(handlers), features=features)
    services = [rpcnet.Service(handlers)] if handlers else []
    tasks = []

    def accept(reader, writer):
        tasks.append(asyncio.create_task(server.run(reader, writer)))

    async with await asyncio.start_unix_server(accept, tmp_path / "socket"):
        client = rpcnet.Client(f"unix:{tmp_path}/socket", rpcnet.Config(**settings), services=services)
        try:
            connecting = asyncio.create_task(client.__aenter__())
            server.client_features = wire.read_hello(await server.read(CONTROL, wire.HELLO))[2]
            server.write(CONTROL, hello)
            await connecting
            if handlers:
                server.write(SERVER_CONTROL, wire.CONTROL + hello)
                server.worker_features = wire.read_hello(await server.read(SERVER_CONTROL, wire.HELLO))[2]
            yield client, server
        finally:
            await client.close(0)
            server.cut()
            await asyncio.gather(*tasks)
