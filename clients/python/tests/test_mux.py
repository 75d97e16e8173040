"""QMux without a socket."""

import asyncio
import random

import pytest
from played_server import message_frames

from rpcnet import _qmux as qmux
from rpcnet._carriers import Socket
from rpcnet._frames import PART_BYTES, write_message
from rpcnet._mux import UNLIMITED, Mux

MIB = 1 << 20
PARAMETERS = qmux.Parameters(0, UNLIMITED, MIB, MIB, MIB, 10, 10).frame()


def started_mux(sent):
    mux = Mux(serves=False, idle_timeout=0, on_stream=lambda _: None)
    mux.send = sent.extend
    mux.set_paused(False)
    return mux


async def test_first_stream_sends_before_the_parameters_arrive():
    sent = []
    mux = started_mux(sent)
    stream = await asyncio.wait_for(mux.open(), 5)
    stream.write(b"hello")
    await stream.drain(0)
    assert b"hello" in b"".join(sent)
    mux.receive(PARAMETERS)
    assert stream.credit == MIB


@pytest.mark.parametrize(("round_trip", "window"), [(0.001, MIB), (0.02, 2_500_000), (0.2, 4 * MIB)])
async def test_window_of_a_stream_grows_with_the_round_trip(round_trip, window):
    mux = started_mux([])
    mux.receive(PARAMETERS)
    mux.liveness.on_round_trip(round_trip)
    stream = await mux.open()
    mux.receive(qmux.varints(qmux.STREAM | qmux.HAS_LENGTH, stream.id, MIB) + bytes(MIB))
    await asyncio.sleep(0)
    assert stream.limit == MIB, "an unread stream gets no more"
    stream.consume(MIB)
    mux.probe()
    assert stream.limit == MIB + window


async def test_records_arrive_whole_wherever_a_read_ends():
    parts = [bytes([size % 251]) * size for size in (1, 70, 5000, 16_000, 3, 16_000)]
    records = [qmux.varints(qmux.STREAM | qmux.HAS_OFFSET, 0, len(b"".join(parts[:at]))) for at in range(len(parts))]
    records = [b"", *(head + part for head, part in zip(records, parts))]
    # A size may have more bytes than it needs.
    data = b"".join(qmux.varints(len(record)) + record for record in records) + (3 << 62).to_bytes(8)
    for step in (1, 2, 3, 77, 16_001, len(data)):
        mux = started_mux([])
        mux.receive(PARAMETERS)
        stream = await mux.open()
        reported = []
        stream.on_input = lambda stream=stream, reported=reported: reported.append(stream.received)
        socket = Socket(mux, None)
        for at in range(0, len(data), step):
            piece = data[at : at + step]
            socket.get_buffer(-1)[: len(piece)] = piece
            socket.buffer_updated(len(piece))
            assert reported[-1:] == ([stream.received] if stream.received else [])
        assert stream.inbox == b"".join(parts)
    assert len(reported) == 4, "consecutive large frames are reported once"


@pytest.mark.parametrize("size", [8 << 10, PART_BYTES, PART_BYTES + 1, 5 * PART_BYTES + 7])
@pytest.mark.parametrize("withholds", [False, True])
async def test_large_message_leaves_in_order_and_in_valid_records(size, withholds):
    sent = []
    mux = started_mux(sent)
    mux.receive(PARAMETERS)
    mux._pacing._window = 4 * MIB
    stream = await mux.open()
    message = random.Random(size).randbytes(size)
    write_message(stream, message, withholds)
    stream.write(message[-1:] if withholds else b"", is_last=True)
    await stream.drain(0)

    data, ends = b"", []
    for record in sent:
        assert len(record) <= qmux.RECORD_BYTES
        at = 0
        while at < len(record):
            kind, at = qmux.read_varint(record, at)
            if kind & ~qmux.STREAM_FLAGS != qmux.STREAM:
                at = qmux.read_other_frame(kind, record, at)[-1]
                continue
            _, offset, part, at = qmux.read_stream_frame(kind, record, at)
            assert offset == len(data)
            data += part
            ends.append(kind & qmux.IS_LAST)
    assert data == message_frames(message)
    assert ends == [0] * (len(ends) - 1) + [qmux.IS_LAST]
