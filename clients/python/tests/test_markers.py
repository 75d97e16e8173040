"""No text from inside a worker reaches a caller, and no token or argument reaches a log or a span."""

import asyncio
from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Any

import msgpack
import pytest
from conftest import failure_of, until
from test_handlers import LANE, Director
from test_worker_interceptors import spans  # noqa: F401 - this is a fixture.

import rpcnet
from rpcnet import ErrorKind, Executed, codec
from rpcnet import _frames as wire
from rpcnet._call import Options
from rpcnet._disclosure import traceback_without_values
from rpcnet._errors import Status, from_status
from rpcnet._host import Host
from rpcnet._lookup import method_of
from rpcnet.codec import STR, U8, Field, Fields
from rpcnet.opentelemetry import trace_calls

INSIDE = "marker-of-server"
SECRET = "marker-of-caller"
TOKEN = {"authorization": f"Bearer {SECRET}"}


@dataclass
class Card:
    number: str

    def __post_init__(self) -> None:
        if self.number == "bug":
            raise TypeError(INSIDE)
        raise ValueError(f"{self.number} is\nno card: {self.number}")


FIELDS = Fields(
    Field("way", "way", STR),
    Field("card", "card", codec.option(codec.record(Card, Field("number", "number", STR))), optional=True),
    Field("counts", "counts", codec.option(codec.map_of(STR, U8)), optional=True),
)
PAY = rpcnet.Method("Shop.pay", 1, FIELDS, STR, STR)
HOLDER = replace(PAY, name=f"Shop.{INSIDE}", id=2)


def written(caplog: pytest.LogCaptureFixture, finished: Callable[[], Any]) -> str:
    """Returns the log and the spans. A handler of the log can also read the exception of a record."""
    exceptions = [repr(record.exc_info[1]) for record in caplog.records if record.exc_info]
    return "\n".join([caplog.text, *exceptions, *(span.to_json() for span in finished())])


def send(director: Director, method: Any, arguments: object, time_left_ms: int = 0) -> None:
    head = wire.REQUEST_HEAD.pack(method.id, time_left_ms, method.id) + wire.write_fields(TOKEN)
    director.write(LANE, wire.frame(wire.REQUEST, head + msgpack.packb(arguments)))


@pytest.mark.parametrize("sends_texts", [False, True])
async def test_markers_stay_on_their_side(
    sends_texts: bool, api: Any, targets: dict[str, str], caplog: pytest.LogCaptureFixture, spans: Any  # noqa: F811
) -> None:
    caplog.set_level("DEBUG", "rpcnet")
    backend = rpcnet.Client(targets["unix"], interceptors=[rpcnet.log_calls, trace_calls])
    absent = api.PatternsClient(rpcnet.Client(f"unix:/{INSIDE}"))
    mistyped = replace(method_of(api.PatternsClient.texts), fields=Fields(Field("value", "value", STR)), schema=None)
    holds = asyncio.Event()

    async def call_mistyped() -> object:
        return await backend._call(mistyped, [SECRET], Options(metadata=TOKEN))

    @rpcnet.batched(max_size=1)
    async def in_batch(_: list[None]) -> list[object]:
        return [await call_mistyped()]

    async def pay(way: str, *_: object) -> object:
        match way:
            case "raise":
                raise OSError(INSIDE)
            case "unreachable":
                await absent.texts(api.Texts("", "a", "::1"))
            case "mistyped":
                await call_mistyped()
            case "batch":
                await in_batch(None)
            case "wrapped":
                error = await failure_of(call_mistyped(), ErrorKind.SERIALIZATION)
                assert SECRET in str(error)
                raise ExceptionGroup(INSIDE, [error, RuntimeError(f"failed: {error}")])
            case "hold":
                holds.set()
                await asyncio.Future()
        return type(INSIDE, (), {})()

    async def ask_backend(call: rpcnet.IncomingCall, proceed: rpcnet.Proceed) -> None:
        if refusals:
            raise from_status(refusals.pop(), INSIDE.encode())
        await proceed()

    refusals: list[Status] = []
    config = rpcnet.Config(send_error_texts=sends_texts)
    host = Host([rpcnet.Service([(PAY, pay), (HOLDER, pay)])], config, slots=1)
    host.interceptors = [rpcnet.log_calls, trace_calls, ask_backend]
    director = Director(host, 0, config)

    async def fail(arguments: object, status: Status, time_left_ms: int = 0) -> str:
        send(director, PAY, arguments, time_left_ms)
        response = await director.read(LANE, wire.RESPONSE)
        assert wire.RESPONSE_HEAD.unpack_from(response)[1] == status
        return response.decode(errors="replace")

    async def keeps_inside(arguments: object, status: Status, time_left_ms: int = 0) -> None:
        logged = caplog.text.count(INSIDE)
        assert (INSIDE in await fail(arguments, status, time_left_ms)) == sends_texts, arguments
        assert caplog.text.count(INSIDE) > logged, arguments

    async with backend:
        for way in ("raise", "unreachable", "unencodable", "wrapped"):
            await keeps_inside({"way": way, "counts": {SECRET: 1}}, Status.INTERNAL)
        await keeps_inside({"way": "", "card": {"number": "bug"}}, Status.MALFORMED)
        for status in (Status.PERMISSION_DENIED, Status.OVERLOADED):
            refusals.append(status)
            await keeps_inside({"way": ""}, status)
        for way in ("mistyped", "batch"):
            await fail({"way": way}, Status.INTERNAL)
        assert SECRET in await fail({"way": "", "card": {"number": SECRET}}, Status.MALFORMED)
        for arguments in ({"way": "", "counts": {SECRET: 300}}, {"way": [SECRET]}, {SECRET: SECRET}, SECRET):
            await fail(arguments, Status.MALFORMED)
        send(director, HOLDER, {"way": "hold"})
        await holds.wait()
        await keeps_inside({"way": ""}, Status.EXPIRED, time_left_ms=50)
        director.mux.close(rpcnet.RpcError(ErrorKind.CANCELLED, Executed.NO, ""))
        await until(lambda: not host.tasks)

    output = written(caplog, spans)
    assert SECRET not in output
    assert "card: the value was refused" in output and "`value`: invalid type" in caplog.text


@pytest.mark.parametrize(
    ("refusal", "logged"),
    [
        (f"invalid argument `a.{SECRET}`: {SECRET}", "invalid argument `a.*`: the value was refused"),
        (f"cannot decode the arguments: `a.{SECRET}`: invalid type: {SECRET}", "(`a.*`: invalid type)"),
        (f"invalid argument `a`: unknown variant `{SECRET}`", "invalid argument `a`: unknown variant"),
        (f"cannot decode the arguments: unknown field `{SECRET}`", "(unknown field)"),
        (SECRET, "(the value was refused)"),
    ],
)
def test_refusal_of_a_server_is_logged_without_its_value(refusal: str, logged: str) -> None:
    error = from_status(Status.MALFORMED, refusal.encode()).with_executed(Executed.MAYBE)
    text = traceback_without_values(error)
    assert SECRET in str(error) and SECRET not in text and text.endswith(logged)


async def test_probe_has_no_reasons_but_the_log_has(targets: dict[str, str], caplog: pytest.LogCaptureFixture) -> None:
    def check() -> bool:
        raise OSError(INSIDE)

    worker = rpcnet.Worker("marked", targets["unix"], [rpcnet.Service([(PAY, str)])], probe_address=("127.0.0.1", 0))
    worker.add_readiness_check(INSIDE, check)
    async with worker:
        await worker.ready()
        assert worker._probes
        for _ in range(2):
            reader, writer = await asyncio.open_connection(*worker._probes.sockets[0].getsockname())
            writer.write(b"GET /readyz HTTP/1.0\r\n\r\n")
            response = await reader.read()
            writer.close()
            assert response.startswith(b"HTTP/1.0 503") and response.endswith(b"\r\n\r\nnot ready\n")
    assert caplog.text.count(f"{INSIDE}: its check has raised OSError: {INSIDE}") == 1
