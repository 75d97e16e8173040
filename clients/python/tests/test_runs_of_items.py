"""Blocking streams move several items with each change of threads. A program must not notice that."""

from concurrent.futures import ThreadPoolExecutor
from queue import SimpleQueue
from threading import Event

import pytest
from conftest import TEST_TIMEOUT

import rpcnet
from rpcnet import ErrorKind
from rpcnet._background import Background
from rpcnet._threads import WorkThread

CONFIG = rpcnet.Config(development=True)
ITEMS = 5_000


def counted(monkeypatch, owner, name):
    calls = []
    original = getattr(owner, name)
    monkeypatch.setattr(owner, name, lambda *arguments: calls.append(None) or original(*arguments))
    return calls


def with_items_ahead(stream):
    """Reads a stream until it has decoded further items. Returns the items that were read."""
    read = [next(stream)]
    while not stream.stream._responses._ahead:
        read.append(next(stream))
    return read


def test_items_that_have_arrived_need_no_change_of_threads(stubs, conformance_relay, monkeypatch):
    with rpcnet.BlockingClient(conformance_relay.target, CONFIG) as client:
        changes = counted(monkeypatch, Background, "run")
        assert list(stubs.ConformanceBlockingClient(client).count(ITEMS, None)) == list(range(1, ITEMS + 1))
        assert len(changes) < ITEMS / 2


def test_requests_that_are_ready_need_no_change_of_threads(stubs, conformance_relay, monkeypatch):
    with rpcnet.BlockingClient(conformance_relay.target, CONFIG) as client:
        changes = counted(monkeypatch, WorkThread, "run")
        assert stubs.ConformanceBlockingClient(client).sum(0, (1 for _ in range(ITEMS))) == ITEMS
        assert len(changes) < ITEMS / 2


def test_error_follows_all_items(api, targets):
    with rpcnet.BlockingClient(targets["tcp"], rpcnet.Config(ca_file=targets["ca"])) as client:
        items = []
        with pytest.raises(rpcnet.ApplicationError):
            items.extend(api.BehaviourBlockingClient(client).items(200, True))
        assert items == list(range(200))


def test_closed_stream_returns_no_more_items(stubs, conformance_relay):
    with rpcnet.BlockingClient(conformance_relay.target, CONFIG) as client:
        stream = stubs.ConformanceBlockingClient(client).count(ITEMS, None)
        with_items_ahead(stream)
        stream.close()
        with pytest.raises(rpcnet.RpcError) as raised:
            next(stream)
        assert raised.value.kind is ErrorKind.CANCELLED


def test_failure_of_the_requests_precedes_the_items_that_have_arrived(stubs, conformance_relay):
    may_fail = Event()

    def source():
        yield from [b"a"] * ITEMS
        may_fail.wait()
        raise LookupError

    with rpcnet.BlockingClient(conformance_relay.target, CONFIG) as client:
        stream = stubs.ConformanceBlockingClient(client).echo(source())
        with_items_ahead(stream)
        closed = Event()
        stream.stream._responses._attempt._cleanup.callback(closed.set)
        may_fail.set()
        assert closed.wait(TEST_TIMEOUT)
        with pytest.raises(LookupError):
            next(stream)


def test_resumed_stream_has_each_item_once(api, targets):
    with rpcnet.BlockingClient(targets["fragile_tcp"], rpcnet.Config(ca_file=targets["ca"])) as client:
        stub = api.BehaviourBlockingClient(client)
        stream = stub.numbers(2 * ITEMS, ITEMS + ITEMS // 2, 0)
        items = with_items_ahead(stream)
        with rpcnet.BlockingClient(targets["tcp"], rpcnet.Config(ca_file=targets["ca"])) as other:
            api.BehaviourBlockingClient(other).cut()
        items += [next(stream) for _ in range(ITEMS + ITEMS // 2 - len(items))]
        assert items == list(range(len(items)))


def test_threads_that_share_a_stream_get_each_item_once(stubs, conformance_relay):
    with ThreadPoolExecutor(4) as threads, rpcnet.BlockingClient(conformance_relay.target, CONFIG) as client:
        stream = stubs.ConformanceBlockingClient(client).count(ITEMS, None)
        parts = list(threads.map(list, [stream] * 4))
        assert sorted(item for part in parts for item in part) == list(range(1, ITEMS + 1))


def test_source_may_reuse_its_buffer_and_wait_for_each_response(stubs, conformance_relay):
    responses = SimpleQueue()

    def source():
        buffer = bytearray(1)
        for number in range(200):
            buffer[0] = number
            yield buffer
            if number % 10 == 9:
                while responses.get(timeout=TEST_TIMEOUT) != buffer:
                    pass

    with rpcnet.BlockingClient(conformance_relay.target, CONFIG) as client:
        echoed = []
        for response in stubs.ConformanceBlockingClient(client).echo(source()):
            echoed += response
            responses.put(response)
        assert echoed == list(range(200))
