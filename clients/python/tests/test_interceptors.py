"""The interceptors of asynchronous and blocking clients."""

import asyncio
from contextlib import suppress
from contextvars import ContextVar

import pytest
from conftest import collect, failure_of, started, until

import rpcnet
from rpcnet import ErrorKind, Executed, RpcError


async def repeat(call, proceed):
    try:
        await proceed()
    except RpcError:
        await proceed()


def recorder(ends):
    async def record(call, proceed):
        call.on_end(lambda error: ends.append(error and error.kind))
        await proceed()

    return record


def test_blocking_calls_and_streams_send_the_context_of_the_caller(generate):
    span = ContextVar("span")

    async def trace(call, proceed):
        call.metadata["traceparent"] = span.get()
        await proceed()

    with started("conformance", "server", "127.0.0.1:0", CARRIER="tcp") as (_, address):
        module = generate("intercepted", address, "--service", "Conformance")
        with rpcnet.BlockingClient(f"tcp://{address}", rpcnet.Config(development=True), interceptors=[trace]) as client:
            returned = {}
            stub = module.ConformanceBlockingClient(client)
            stub = stub.with_options(metadata={"traceparent": "old", "own": "1"}, response_metadata=returned)
            for name in (b"first", b"second"):
                span.set(name)
                assert stub.metadata() == {"traceparent": name, "own": b"1"}
            span.set(b"stream")
            with stub.count(1):
                assert returned["re-traceparent"] == b"stream"


async def test_a_repeated_call_has_fresh_metadata_and_is_logged_once(api, targets, caplog):
    caplog.set_level("INFO", "rpcnet.calls")
    tokens = ["fresh", "expired"]
    async with rpcnet.Client(targets["fragile_ws"], interceptors=[rpcnet.log_calls, repeat]) as client:
        stub = api.BehaviourClient(client).with_options(metadata=lambda: {"token": tokens.pop()})
        assert await stub.lose("intercepted", 1) == 2
    assert not tokens
    lines = [record.message for record in caplog.records if record.name == "rpcnet.calls"]
    assert [line.split(" in ")[0] for line in lines] == ["Behaviour.lose: OK"]


async def test_each_resumption_and_each_end_of_a_stream_is_seen(api, targets):
    ends = []
    client = rpcnet.Client(targets["fragile_ws"], interceptors=[recorder(ends)])
    async with client, rpcnet.Client(targets["unix"]) as direct:
        stub = api.BehaviourClient(client)
        stream = stub.numbers(2, 1, 0)
        await anext(stream)
        assert not ends
        await api.BehaviourClient(direct).cut()
        assert await collect(stream) == [1]
        await failure_of(collect(stub.items(1, True)), ErrorKind.APPLICATION)
        await anext(stub.numbers(2, 1, 0))  # The stream is dropped.
        await until(lambda: len(ends) == 4)
    assert ends == [ErrorKind.CONNECTION, None, ErrorKind.APPLICATION, ErrorKind.CANCELLED]


async def test_requests_are_not_sent_again(api, targets):
    async with rpcnet.Client(targets["unix"], interceptors=[repeat]) as client:
        await failure_of(api.BehaviourClient(client).ignore(iter(["text"])), ErrorKind.SERIALIZATION)


async def test_faulty_interceptors_fail_the_call(api, targets):
    async def hang(call, proceed):
        await asyncio.Event().wait()

    async def forget(call, proceed):
        pass

    async def swallow(call, proceed):
        with suppress(RpcError):
            await proceed()

    for interceptor, timeout, kind, executed in [
        (hang, 0.05, ErrorKind.DEADLINE_EXCEEDED, Executed.NO),
        (forget, None, ErrorKind.CONFIGURATION, Executed.NO),
        (swallow, None, ErrorKind.APPLICATION, Executed.YES),
    ]:
        async with rpcnet.Client(targets["unix"], interceptors=[interceptor]) as client:
            await failure_of(api.BehaviourClient(client).with_options(timeout=timeout).missing(1), kind, executed)
    with pytest.raises(TypeError, match="async def"):
        rpcnet.BlockingClient(targets["unix"], interceptors=[lambda call, proceed: None])
