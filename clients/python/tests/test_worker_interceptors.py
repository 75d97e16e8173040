"""Interceptors around handlers, traces, and the context for unit tests."""

import asyncio
import subprocess
import sys
from contextlib import asynccontextmanager, suppress
from functools import cache

import pytest
from conftest import until
from opentelemetry import baggage, propagate, trace
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter
from test_handlers import ITEMS, LANE, UNARY, Director

import rpcnet
from rpcnet import ErrorKind, Executed, codec
from rpcnet import _frames as wire
from rpcnet._call import Options
from rpcnet._errors import Status
from rpcnet._host import Host
from rpcnet._propagation import Telemetry
from rpcnet.opentelemetry import trace_calls

TEXT = rpcnet.Method("Model.text", 4, codec.Fields(codec.Field("a", "a", codec.STR)), codec.OPAQUE, codec.STR)
TEXT_REQUEST = TEXT.encode(TEXT.arguments, ["a"])
CALLER_SPAN = 7


def parent(trace_id, flags="01"):
    return {"traceparent": f"00-{trace_id:032x}-{CALLER_SPAN:016x}-{flags}"}


@asynccontextmanager
async def serving(method, handler, *interceptors):
    host = Host([rpcnet.Service([(method, handler)])], rpcnet.Config())
    host.interceptors = list(interceptors)
    director = Director(host, 0)
    yield director
    director.mux.close(rpcnet.RpcError(ErrorKind.CANCELLED, Executed.NO, ""))


def send(director, id, metadata, message=TEXT_REQUEST):
    head = wire.REQUEST_HEAD.pack(id, 0, TEXT.id) + wire.write_fields(metadata)
    director.write(LANE, wire.frame(wire.REQUEST, head + message))


@cache
def exporter():
    exporter = InMemorySpanExporter()
    provider = TracerProvider()
    provider.add_span_processor(SimpleSpanProcessor(exporter))
    trace.set_tracer_provider(provider)
    return exporter


@pytest.fixture
def spans():
    exporter().clear()
    return exporter().get_finished_spans


def work(*_):
    trace.get_tracer("test").start_span("work", attributes=baggage.get_all()).end()


async def async_work(_):
    work()


def generator():
    yield
    yield work()


async def async_generator():
    yield
    yield work()


def fail(_):
    raise KeyError


async def refuse(*_):
    raise rpcnet.RpcError(ErrorKind.PERMISSION_DENIED, Executed.NO, "no")


async def refuse_late(_, proceed):
    await proceed()
    await refuse()


async def forget(*_):
    pass


async def repeat(_, proceed):
    await proceed()
    await proceed()


async def swallow(_, proceed):
    with suppress(Exception):
        await proceed()


async def own_error(*_):
    raise rpcnet.ApplicationError("no", rpcnet.ErrorClass.INVALID)


@pytest.mark.parametrize(
    ("interceptor", "status", "runs"),
    [
        (swallow, Status.OK, 1),
        (refuse, Status.PERMISSION_DENIED, 0),
        (own_error, Status.APPLICATION, 0),
        (refuse_late, Status.INTERNAL, 1),
        (forget, Status.INTERNAL, 0),
        (repeat, Status.INTERNAL, 1),
    ],
)
async def test_interceptor_decides_whether_a_batched_handler_runs(interceptor, status, runs, caplog):
    caplog.set_level("INFO", "rpcnet.calls")
    batches = []
    handler = rpcnet.batched(max_size=1)(lambda inputs: [batches.append(inputs)])
    async with serving(TEXT, handler, rpcnet.log_calls, interceptor) as director:
        send(director, 0, {})
        assert await director.response() == (0, status)
    assert len(batches) == runs
    assert f"Model.text: {status.name} in" in caplog.text


@pytest.mark.parametrize("interceptor", [swallow, rpcnet.log_calls])
async def test_failures_keep_their_status(interceptor):
    async with serving(TEXT, refuse, interceptor) as director:
        send(director, 0, {})
        assert await director.response() == (0, Status.INTERNAL)
        send(director, 0, {}, b"\x01")
        assert await director.response() == (0, Status.MALFORMED)


async def test_call_is_cancelled_in_its_interceptor(spans):
    entered = asyncio.Event()

    async def hang(*_):
        entered.set()
        await asyncio.Future()

    async with serving(UNARY, work, trace_calls, hang) as director:
        director.call(0)
        await entered.wait()
        director.cancel(0)
        assert await director.response() == (0, Status.CANCELLED_BEFORE_START)
    assert [span.attributes["error.type"] for span in spans()] == ["CANCELLED"]


@pytest.mark.parametrize("handler", [work, async_work])
async def test_handler_continues_the_callers_trace(handler, spans):
    async with serving(TEXT, handler, trace_calls) as director:
        send(director, 0, {**parent(1), "baggage": "tenant=shop", "binary": b"\xff"})
        await director.response()
    inner, call = spans()
    assert (call.context.trace_id, call.parent.span_id) == (1, CALLER_SPAN)
    assert (inner.parent, inner.attributes) == (call.context, {"tenant": "shop"})


@pytest.mark.parametrize("handler", [generator, async_generator])
async def test_span_includes_the_whole_stream(handler, spans):
    async with serving(ITEMS, handler, trace_calls) as director:
        await director.open(ITEMS)
        await until(lambda: len(spans()) == 2)
    inner, call = spans()
    assert inner.parent == call.context


async def test_batch_joins_its_first_sampled_call_and_links_to_all(spans):
    handler = rpcnet.batched(max_size=3, delay=3600)(lambda inputs: [work()] * len(inputs))
    async with serving(TEXT, handler, trace_calls) as director:
        for id, flags in enumerate(["00", "01", "01"], 1):
            send(director, id, {**parent(id, flags), "baggage": "tenant=shop"})
        await until(lambda: len(spans()) == 4)
    inner, batch, second, _ = spans()
    assert (inner.parent, batch.parent, inner.attributes) == (batch.context, second.context, {})
    assert [link.context.trace_id for link in batch.links] == [1, 2, 3]


@pytest.mark.parametrize("handler", [fail, refuse, rpcnet.batched(max_size=2)(fail)])
async def test_traceback_names_the_trace_without_an_interceptor(handler, caplog):
    async with serving(TEXT, handler) as director:
        for metadata in (parent(1), {"traceparent": "a\nb"}):
            send(director, 0, metadata)
            await director.response()
    failed = "the handler of Model.text failed"
    assert [it.message for it in caplog.records if it.exc_info] == [f"{failed} in the trace {1:032x}", failed]


def inherited_by_call(inherited, metadata):
    fields, _ = wire.read_fields(Options(metadata=metadata).fields(inherited), 0)
    return {name: value.decode() for name, value in wire.read_metadata(fields)[1].items()}


def test_baggage_gets_the_room_that_other_entries_leave():
    members = f"a=1,b={'x' * 8103},c=3"
    inherited = {**parent(1), "baggage": members + ",d=4"}
    assert inherited_by_call(inherited, {}) == {**parent(1), "baggage": members}
    assert inherited_by_call(inherited, {"token": "secret"}) == {**parent(1), "baggage": "a=1,c=3,d=4"}
    assert inherited_by_call(inherited, {str(number): "" for number in range(63)}) == parent(1)


def test_large_telemetry_does_not_displace_the_trace_context():
    assert inherited_by_call({"large": Telemetry(b"x" * 8000), **parent(1)}, {"token": "t" * 150}) == parent(1)


def test_context_for_tests_has_bytes_and_text_for_extract():
    with rpcnet.Context.for_test(metadata={"a": b"\xff"}, propagated=parent(1), timeout=60, user_id="ada") as context:
        assert rpcnet.Context.current() is context
        assert context.metadata == {"a": b"\xff", "traceparent": parent(1)["traceparent"].encode()}
        assert context.user_id == "ada" and 0 < context.time_left() <= 60
        assert trace.get_current_span(propagate.extract(context.text_metadata)).get_span_context().trace_id == 1
    with pytest.raises(LookupError):
        rpcnet.Context.current()


def test_runtime_does_not_import_opentelemetry():
    subprocess.run([sys.executable, "-c", "import rpcnet, sys; assert 'opentelemetry' not in sys.modules"], check=True)


async def test_client_span_names_the_server(api, targets, config, spans):
    async with rpcnet.Client(targets["tcp"], config, interceptors=[trace_calls]) as client:
        await api.BehaviourClient(client).echo(b"")
    [span] = spans()
    assert "tcp://{}:{:d}".format(span.attributes["server.address"], span.attributes["server.port"]) == targets["tcp"]


@pytest.mark.parametrize(
    ("error", "status", "cause"),
    [
        (rpcnet.ApplicationError("no teapot", rpcnet.ErrorClass.NOT_FOUND), "UNSET", "no teapot"),
        (rpcnet.ApplicationError("replica lags", rpcnet.ErrorClass.UNAVAILABLE), "ERROR", "replica lags"),
        (OSError("disk is full"), "ERROR", "OSError: disk is full"),
    ],
)
async def test_span_has_the_cause_and_fails_only_by_the_workers_fault(error, status, cause, spans):
    def handler(*_):
        raise error

    async with serving(TEXT, handler, trace_calls) as director:
        send(director, 0, parent(1))
        await director.response()
    [span] = spans()
    assert span.status.status_code.name == status
    assert (span.status.description or span.attributes["error.cause"]) == cause
