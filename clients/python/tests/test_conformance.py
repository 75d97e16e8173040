"""The basic cases of testing/conformance, as a client and as a server on a reverse connection."""

import asyncio
import math
import os
import subprocess
import time
from contextlib import AsyncExitStack, contextmanager
from dataclasses import dataclass, field, replace

import pytest
from conftest import BINARIES, CHECKOUT, collect, failure_of, needs_unix, started

import rpcnet
from rpcnet import ErrorKind, Executed, codec

CARRIERS = ["tcp", "wss", pytest.param("unix", marks=needs_unix)]
CONFIG = rpcnet.Config(development=True, silence_timeout=20)
SIZES = [65_000, 66_000, 3 << 20]
METADATA = {"text": b"hello", "binary": b"\x00\xff", "empty": b""}
RETURNED = {f"re-{name}": value for name, value in METADATA.items()}
CASES = {}


def pattern(size):
    return (bytes(range(251)) * (size // 251 + 1))[:size]


def samples(m):
    def shape(id):
        return [m.ShapePoint(), m.ShapeCircle(id), m.ShapeLine((id, id + 1)), m.ShapeSquare(side=id)][id % 4]

    def record(id):
        return m.Record(
            id=id, name=f"record {id}", score=None if id % 2 else id / 4, shape=shape(id), data=pattern(id % 5)
        )

    return m.Samples(
        signed=[-(2**63), -2_147_483_649, -32_769, -129, -33, -1, 0, 2**63 - 1],
        unsigned=[0, 127, 128, 256, 65_536, 4_294_967_296, 2**64 - 1],
        floats=[0.0, -1.5, 0.1, 1.7976931348623157e308, math.inf],
        texts=["", "Grüße, 世界 🦀", "a" * 300],
        bytes=[b"", b"\x00\xff", pattern(300)],
        tuples=[(1, True, "a"), (300, False, "ß")],
        records=[record(id) for id in range(100)],
        no_records=[],
        shapes=[shape(id) for id in range(100)],
        maps=[{id: record(id) for id in range(length)} for length in range(20)],
    )


@contextmanager
def conformance(carrier, directory, *arguments):
    """Runs a role. Yields its process, its port, and a function that returns the target for a port."""

    def target(port):
        return f"unix:{directory}/conformance-{port}" if carrier == "unix" else f"{carrier}://127.0.0.1:{port}"

    with started("conformance", *arguments, CARRIER=carrier, TMPDIR=str(directory)) as (process, address):
        yield process, int(address.rsplit(":", 1)[1]), target


@pytest.fixture(scope="module")
def m(generate, directory):
    with conformance("tcp", directory, "server", "127.0.0.1:0") as (_, port, _):
        return generate("conformance", f"127.0.0.1:{port}", "--service", "Conformance", "--timeout", "60s")


@pytest.fixture(scope="module", params=CARRIERS)
def server(request, directory):
    with conformance(request.param, directory, "server", "127.0.0.1:0") as (_, port, target):
        yield port, target


def case(function):
    CASES[function.__name__] = function
    return function


async def fails_with(m, step, failure):
    error = await failure_of(step, ErrorKind.APPLICATION, Executed.YES)
    assert isinstance(error, m.FailureException) and error.error == failure


@case
async def unary(m, client, _):
    assert await client.add(2, -300) == -298
    assert await client.greet(m.Person(name="Ada", title="Dr.")) == "Hello, Dr. Ada!"


@case
async def server_streaming(m, client, _):
    for to in (0, 1000):
        assert await collect(client.count(to)) == list(range(1, to + 1))


@case
async def client_streaming(m, client, _):
    assert await client.sum(7, []) == 7
    assert await client.sum(7, range(1, 1001)) == 500_507


@case
async def bidirectional(m, client, _):
    queue = asyncio.Queue()

    async def requests():
        while (chunk := await queue.get()) is not None:
            yield chunk

    async with client.echo(requests()) as responses:
        for chunk in (b"one", b"", b"three", None):
            queue.put_nowait(chunk)
            assert await anext(responses, None) == chunk


@case
async def concurrent_calls(m, client, _):
    gate, sent = await client.new_gate(), [str(number).encode() for number in range(500)]
    calls = asyncio.gather(*(client.pass_(gate, data) for data in sent))
    await client.arrived(gate, 500)
    await client.open(gate)
    assert await calls == sent


@case
async def application_error(m, client, _):
    await fails_with(m, client.fail(failure := m.FailureRequested(42, "on request")), failure)


@case
async def error_before_stream(m, client, _):
    await fails_with(m, client.count(0, failure := m.FailureRequested(42, "on request")).__aenter__(), failure)


@case
async def error_in_response_stream(m, client, _):
    numbers = client.count(2, failure := m.FailureRequested(42, "on request"))
    assert [await anext(numbers), await anext(numbers)] == [1, 2]
    await fails_with(m, anext(numbers), failure)
    await fails_with(m, anext(numbers), failure)  # No item follows, and no regular end.


@case
async def error_in_request_stream(m, client, _):
    async def numbers():
        yield 1
        yield -2
        await asyncio.Event().wait()

    await fails_with(m, client.sum(0, numbers()), m.FailureNegative(-2))


async def is_refused(client, method, arguments, kind):
    await failure_of(client._client._call(method, arguments, client._options), kind, Executed.NO)
    assert await client.add(2, 3) == 5


@case
async def unknown_method(m, client, _):
    await is_refused(client, replace(m._Conformance_add, id=1), [2, 3], ErrorKind.UNKNOWN_METHOD)


@case
async def undecodable_arguments(m, client, _):
    fields = codec.Fields(codec.Field("a", "a", codec.STR), codec.Field("b", "b", codec.I64))
    await is_refused(client, replace(m._Conformance_add, fields=fields), ["x", 3], ErrorKind.SERIALIZATION)


@case
async def unary_metadata(m, client, _):
    returned = {}
    assert await client.with_options(metadata=METADATA, response_metadata=returned).metadata() == METADATA
    assert returned == RETURNED


@case
async def streaming_metadata(m, client, _):
    async with client.with_options(metadata=METADATA, response_metadata=(returned := {})).count(1):
        assert returned == RETURNED


@case
async def request_values(m, client, _):
    assert await client.check_samples(samples(m)) is None


@case
async def response_values(m, client, _):
    assert await client.samples() == samples(m)


@case
async def large_request(m, client, _):
    assert [await client.upload(pattern(size)) for size in SIZES] == SIZES


@case
async def large_response(m, client, _):
    assert [await client.download(size) == pattern(size) for size in SIZES] == [True] * 3


@case
async def large_stream_items(m, client, _):
    assert await collect(client.echo(map(pattern, SIZES))) == list(map(pattern, SIZES))


@case
async def request_too_large(m, client, _):
    await failure_of(client.upload(pattern(5 << 20)), ErrorKind.MESSAGE_TOO_LARGE, Executed.NO)
    assert await client.add(2, 3) == 5


@case
async def response_too_large(m, client, _):
    await failure_of(client.download(5 << 20), ErrorKind.MESSAGE_TOO_LARGE, Executed.YES)
    assert await client.add(2, 3) == 5


@case
async def deadline_sent(m, client, _):
    assert 560_000 <= await client.with_options(timeout=600).milliseconds_left() <= 600_000


@case
async def deadline_enforced(m, client, _):
    gate, impatient, start = await client.new_gate(), client.with_options(timeout=3), time.monotonic()

    async def times_out(step):
        await failure_of(step, ErrorKind.DEADLINE_EXCEEDED)
        assert time.monotonic() - start > 2.7

    items = impatient.pass_streaming(gate)
    assert await anext(items) == 1
    await asyncio.gather(times_out(impatient.pass_(gate, b"")), times_out(anext(items)))
    await client.stopped(gate, 2)


async def cancel(client, data):
    gate = await client.new_gate()
    call = asyncio.create_task(client.with_options(timeout=600).pass_(gate, data))
    await client.arrived(gate, 1)
    assert call.cancel()
    await client.stopped(gate, 1)


@case
async def cancel_unary(m, client, _):
    await cancel(client, b"")


@case
async def cancel_large_request(m, client, _):
    await cancel(client, pattern(100_000))


@case
async def cancel_stream(m, client, _):
    gate = await client.new_gate()
    async for item in client.pass_streaming(gate):
        assert item == 1
        break
    await client.stopped(gate, 1)


@case
async def go_away(m, control, target):
    port, gate = await control.start_server(), await control.new_gate()
    async with rpcnet.Client(target(port), CONFIG) as connection:
        client = m.ConformanceClient(connection)
        calls = asyncio.gather(collect(client.pass_streaming(gate)), client.pass_(gate, b"in flight"))
        await control.arrived(gate, 2)
        shutdown = asyncio.create_task(control.shut_down(port))
        await connection._reconnector.connection.retired.wait()
        await control.open(gate)
        assert await calls == [[1, 2], b"in flight"]
        await shutdown


async def test_schema_comparison(generate, server):
    port, target = server
    revised = generate("revised", CHECKOUT / "testing/conformance/revised.lock")
    async with rpcnet.Client(target(port), CONFIG) as connection:
        client = revised.ConformanceClient(connection)

        async def greet():
            call = client.greet(revised.Person("Ada", salutation="Dr."))
            assert "salutation" in str(await failure_of(call, ErrorKind.UNKNOWN_METHOD, Executed.NO))

        await asyncio.gather(greet(), greet())
        await greet()
        assert await client.add(1, 2) == 3


def test_cases_are_the_basic_ones():
    listed = subprocess.run([BINARIES / "conformance", "client", "--list"], capture_output=True, text=True, check=True)
    names = listed.stdout.split()
    assert list(CASES) == names[: names.index("go_away") + 1] and len(CASES) == 26


@pytest.mark.parametrize("name", CASES)
async def test_client(m, server, name):
    port, target = server
    async with rpcnet.Client(target(port), CONFIG) as client:
        await CASES[name](m, m.ConformanceClient(client), target)


@dataclass
class Gate:
    is_open: bool = False
    arrived: int = 0
    stopped: int = 0


@dataclass
class Handler:
    """Serves `Dialer` and `Conformance`."""

    m: object
    target: object
    clients: AsyncExitStack
    gates: list = field(default_factory=list)
    servers: list = field(default_factory=lambda: [[]])
    changed: asyncio.Event = field(default_factory=asyncio.Event)

    async def until(self, condition):
        while not condition():
            self.changed.clear()
            await self.changed.wait()

    def require(self, condition):
        if not condition:
            raise self.m.FailureException(self.m.FailureUnexpected("the values differ"))

    async def dial(self, port, server):
        client = rpcnet.Client(self.target(port), CONFIG, services=[self.m.ConformanceServer(self)])
        self.servers[server].append(await self.clients.enter_async_context(client))

    async def start_server(self):
        self.servers.append([])
        return len(self.servers) - 1

    async def shut_down(self, port):
        await asyncio.gather(*(client.close(30) for client in self.servers[port]))

    async def greet(self, person):
        return f"Hello, {person.title + ' ' if person.title else ''}{person.name}!"

    async def add(self, a, b):
        return a + b

    async def fail(self, failure):
        raise self.m.FailureException(failure)

    async def count(self, to, then):
        await self.metadata()
        for number in range(1, to + 1):
            yield number
        if then:
            await self.fail(then)

    async def sum(self, start, requests):
        async for number in requests:
            if number < 0:
                await self.fail(self.m.FailureNegative(number))
            start += number
        return start

    async def echo(self, requests):
        return requests

    async def download(self, size):
        return pattern(size)

    async def upload(self, data):
        self.require(data == pattern(len(data)))
        return len(data)

    async def samples(self):
        return samples(self.m)

    async def check_samples(self, received):
        self.require(received == samples(self.m))

    async def metadata(self):
        context = rpcnet.Context.current()
        context.response_metadata |= {f"re-{name}": value for name, value in context.metadata.items()}
        return context.metadata

    async def milliseconds_left(self):
        left = rpcnet.Context.current().time_left()
        return left and int(left * 1000)

    async def process_id(self):
        return os.getpid()

    async def message_bytes(self, port):
        await self.fail(self.m.FailureUnexpected("not a basic method"))

    async def new_gate(self):
        self.gates.append(Gate())
        return len(self.gates) - 1

    @contextmanager
    def at_gate(self, number):
        gate = self.gates[number]
        gate.arrived += 1
        self.changed.set()
        try:
            yield lambda: gate.is_open
        finally:
            gate.stopped += not gate.is_open
            self.changed.set()

    async def pass_(self, gate, data):
        with self.at_gate(gate) as is_open:
            await self.until(is_open)
        return data

    async def pass_streaming(self, gate):
        with self.at_gate(gate) as is_open:
            yield 1
            await self.until(is_open)
        yield 2

    async def open(self, gate):
        self.gates[gate].is_open = True
        self.changed.set()

    async def arrived(self, gate, calls):
        await self.until(lambda: self.gates[gate].arrived >= calls)

    async def stopped(self, gate, calls):
        await self.until(lambda: self.gates[gate].stopped >= calls)


@pytest.fixture(scope="module")
def dialer(generate):
    return generate("dialer", CHECKOUT / "testing/conformance/dialer.lock")


@pytest.mark.parametrize("carrier", CARRIERS)
async def test_server(m, dialer, directory, carrier):
    with conformance(carrier, directory, "host") as (process, port, target):
        async with AsyncExitStack() as clients:
            services = [dialer.DialerServer(Handler(m, target, clients))]
            await clients.enter_async_context(rpcnet.Client(target(port), CONFIG, services=services))
            output = await asyncio.to_thread(process.stdout.read)
    assert output.splitlines() == [*(f"pass {name}" for name in CASES), "26 passed, 0 failed"]
