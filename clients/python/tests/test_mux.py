"""QMux without a socket."""

import asyncio

import pytest

from rpcnet import _qmux as qmux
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
