"""The marks that a caller puts between its requests, and their echoes."""

import asyncio

from played_server import LANE, SERVER_LANE, played
from test_credit import DONE, UNARY, call, lane_request, lane_response

from rpcnet import _frames as wire
from rpcnet._errors import Status
from rpcnet._mux import QUEUED_BYTES

# This number is not from the package.
MARK = 0x15
MARK_FRAME = wire.frame(MARK)


async def answer(_):
    return "done"


def lane_of(client):
    return client._reconnector.connection.mux._streams[SERVER_LANE]


async def test_echo_follows_queued_responses_and_waits_for_no_handler(tmp_path):
    may_return = asyncio.Semaphore(1)

    async def wait(_):
        await may_return.acquire()

    async with played(tmp_path, 0, [(UNARY, wait)]) as (client, server):
        server.write(SERVER_LANE, wire.LANE)
        await server.settle()
        lane = lane_of(client)
        credit, lane.credit = lane.credit, 0
        for data in (lane_request(0) + lane_request(1), MARK_FRAME * 2):
            server.write(SERVER_LANE, data)
            await server.settle()
        assert lane.outbox.endswith(MARK_FRAME)

        lane.credit = credit
        may_return.release()
        assert (await server.read(SERVER_LANE, wire.RESPONSE))[0] == 0
        assert [await server.read(SERVER_LANE, MARK) for _ in range(2)] == [b"", b""]
        assert (await server.read(SERVER_LANE, wire.RESPONSE))[0] == 1


async def test_load_follows_a_response_that_is_sent_with_an_echo(tmp_path):
    async with played(tmp_path, wire.WANTS_LOAD, [(UNARY, answer)]) as (_, server):
        server.write(SERVER_LANE, wire.LANE + lane_request(0) + MARK_FRAME)
        for kind in (MARK, wire.RESPONSE, wire.LOAD):
            await server.read(SERVER_LANE, kind)


async def test_unsent_echoes_are_bounded_and_none_is_lost(tmp_path):
    marks = MARK_FRAME * (2 * QUEUED_BYTES // len(MARK_FRAME))
    async with played(tmp_path, 0, [(UNARY, answer)]) as (client, server):
        server.write(SERVER_LANE, wire.LANE)
        await server.settle()
        lane = lane_of(client)
        credit, lane.credit = lane.credit, 0
        server.write(SERVER_LANE, marks)
        await server.settle()
        assert lane.unsent() == QUEUED_BYTES + len(MARK_FRAME)

        lane.credit = credit
        lane.mux.schedule(lane)
        await server.settle()
        assert server.received[SERVER_LANE] == marks


async def test_client_skips_a_mark(tmp_path):
    async with played(tmp_path, 0) as (client, server):
        calling = call(client)
        await server.read(LANE, wire.REQUEST)
        server.write(LANE, MARK_FRAME + lane_response(Status.OK, DONE))
        assert await calling == "done"
        await server.settle()
        assert not server.has_unread(LANE)
