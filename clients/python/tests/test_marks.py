"""The marks that a caller of 0.2.5 can put between its requests."""

from played_server import LANE, SERVER_LANE, played
from test_credit import DONE, UNARY, call, lane_request, lane_response

from rpcnet import _frames as wire
from rpcnet._errors import Status

# This number is not from the package.
MARK = 0x15
MARK_FRAME = wire.frame(MARK)


async def answer(_):
    return "done"


async def test_server_skips_a_mark(tmp_path):
    async with played(tmp_path, 0, [(UNARY, answer)]) as (_, server):
        server.write(SERVER_LANE, wire.LANE + MARK_FRAME + lane_request(0))
        assert (await server.read(SERVER_LANE, wire.RESPONSE))[0] == 0
        await server.settle()
        assert not server.has_unread(SERVER_LANE)


async def test_client_skips_a_mark(tmp_path):
    async with played(tmp_path, 0) as (client, server):
        calling = call(client)
        await server.read(LANE, wire.REQUEST)
        server.write(LANE, MARK_FRAME + lane_response(Status.OK, DONE))
        assert await calling == "done"
        await server.settle()
        assert not server.has_unread(LANE)
