"""The metadata that the calls of a handler inherit."""

from typing import Any

import pytest
from test_handlers import LANE, UNARY
from test_worker_interceptors import TEXT, TEXT_REQUEST, parent, serving

import rpcnet
from rpcnet import _frames as wire
from rpcnet import _propagation
from rpcnet._call import Call, Options
from rpcnet._errors import Status

Entries = dict[str, Any]


@pytest.fixture(autouse=True)
def forget_warnings() -> None:
    _propagation._warned.clear()


def sent_by_call(options: Options) -> tuple[Entries, Entries]:
    """Returns all entries of a new call, and the marked ones."""
    return wire.read_metadata(wire.read_fields(Call(UNARY, (), options, rpcnet.Config(timeout=1)).fields, 0)[0])


async def passed_on(metadata: Entries, marked: Entries, /, *interceptors: Any, **options: Any) -> Entries:
    """Returns the entries of the call that a handler makes."""
    sent: Entries = {}

    async def handler(_: str) -> None:
        assert rpcnet.Context.current().metadata.keys() >= {*metadata, *marked}
        sent.update(sent_by_call(Options(**options))[0])

    async with serving(TEXT, handler, *interceptors) as director:
        head = wire.REQUEST_HEAD.pack(0, 0, TEXT.id) + wire.write_fields(metadata, marked)
        director.write(LANE, wire.frame(wire.REQUEST, head + TEXT_REQUEST))
        assert await director.response() == (0, Status.OK)
    return sent


async def test_callers_mark_counts_only_for_the_w3c_entries(caplog: pytest.LogCaptureFixture) -> None:
    w3c = {"traceparent": b"a", "tracestate": b"b", "baggage": b"c"}
    for _ in range(2):
        assert await passed_on({"own": "a"}, {**w3c, "tenant": "secret", "authorization": "secret"}) == w3c
    assert await passed_on(w3c, {}) == {}
    assert len(caplog.records) == 2 and 'propagate_metadata("tenant")' in caplog.text and "secret" not in caplog.text


async def test_listed_and_own_entries_are_passed_on_without_a_warning(caplog: pytest.LogCaptureFixture) -> None:
    async def mark(call: rpcnet.IncomingCall, proceed: rpcnet.Proceed) -> None:
        call.context.propagated["tenant"] = b"checked"
        await proceed()

    listed = rpcnet.propagate_metadata("plain", "marked", "absent")
    marked = {"marked": "b", "tenant": "forged", "set": "forged"}
    sent = await passed_on({"plain": "a"}, marked, listed, mark, metadata={"set": "c"})
    assert sent == {"plain": b"a", "marked": b"b", "tenant": b"checked", "set": b"c"}
    assert not caplog.records
    with pytest.raises(ValueError, match="invalid metadata name"):
        rpcnet.propagate_metadata("Request-Id")


async def test_warnings_are_bounded(caplog: pytest.LogCaptureFixture) -> None:
    for call in range(3):
        await passed_on({}, {f"{call}-{number}": "" for number in range(60)})
    assert len(caplog.records) == _propagation._WARNED_MAX


async def test_calls_have_the_handlers_priority_unless_they_set_one(caplog: pytest.LogCaptureFixture) -> None:
    high, low = {"rpcnet-priority": b"5"}, {"rpcnet-priority": b"-1"}
    assert await passed_on(high, {}) == await passed_on({}, high) == high
    assert await passed_on(high, {}, metadata=low) == low
    assert not caplog.records


def test_inherited_entry_that_does_not_fit_fails_the_call() -> None:
    with rpcnet.Context.for_test(propagated={"tenant": "x" * 8000, **parent(1)}):
        assert sent_by_call(Options(metadata={"token": "t" * 150}))[1].keys() == {"tenant"}
        for metadata in ({"token": "t" * 200}, {str(number): "" for number in range(64)}):
            with pytest.raises(rpcnet.RpcError, match="`tenant`") as raised:
                sent_by_call(Options(metadata=metadata))
            assert (raised.value.kind, raised.value.executed) == (rpcnet.ErrorKind.CONFIGURATION, rpcnet.Executed.NO)
