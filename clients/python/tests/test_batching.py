"""The decorator `batched`."""

import asyncio
import gc
import threading
import weakref

import pytest
from conftest import until

import rpcnet
from rpcnet._call import CURRENT


class Model:
    def __init__(self):
        self.batches = []
        self.may_end = threading.Event()

    @rpcnet.batched(max_size=3)
    def double(self, numbers):
        self.batches.append(numbers)
        self.may_end.wait()
        return [2 * number for number in numbers]


async def test_next_batch_has_the_calls_that_gathered_and_were_not_cancelled():
    model = Model()
    first = asyncio.create_task(model.double(0))
    await until(lambda: model.batches)
    calls = [asyncio.create_task(model.double(number)) for number in range(1, 6)]
    await asyncio.sleep(0)
    first.cancel()
    calls.pop(1).cancel()
    model.may_end.set()
    assert await asyncio.gather(*calls) == [2, 6, 8, 10]
    assert model.batches == [[0], [1, 3, 4], [5]]


def test_each_object_has_its_own_batches_on_any_loop_and_is_freed():
    async def call(model):
        model.may_end.set()
        await model.double(1)

    async def call_all():
        await asyncio.gather(*map(call, models * 2))

    models = [Model(), Model()]
    asyncio.run(call_all())
    asyncio.run(call_all())
    assert [model.batches for model in models] == [[[1, 1], [1, 1]]] * 2
    dropped = weakref.ref(models.pop())
    asyncio.run(asyncio.wait_for(until(lambda: gc.collect() >= 0 and not dropped()), 30))


async def test_delay_ends_when_the_batch_is_full_or_the_time_has_passed():
    async def add(left, right=10):
        return [(a + b, len(left)) for a, b in zip(left, right, strict=True)]

    patient = rpcnet.batched(max_size=2, delay=3600)(add)
    first = asyncio.create_task(patient(1))
    await asyncio.sleep(0.01)
    assert [await patient(right=2, left=3), await first] == [(5, 2), (11, 2)]
    assert await rpcnet.batched(max_size=2, delay=0.01)(add)(1) == (11, 1)


def raising(error):
    raise error


@pytest.mark.parametrize(
    ("fault", "error"),
    [
        (lambda: [1], ValueError),
        (lambda: iter(int, 1), ValueError),
        (lambda: None, TypeError),
        (lambda: "ab", TypeError),
        (lambda: raising(KeyError()), KeyError),
        (lambda: raising(StopIteration()), RuntimeError),
        (lambda: raising(asyncio.CancelledError()), RuntimeError),
    ],
)
async def test_failure_ends_only_its_batch(fault, error):
    echo = rpcnet.batched(max_size=2)(lambda numbers: fault() if 0 in numbers else numbers)
    results = await asyncio.gather(*map(echo, range(4)), return_exceptions=True)
    assert [*map(type, results[:2]), *results[2:]] == [error, error, 2, 3]


async def test_exception_among_the_results_fails_only_its_call():
    echo = rpcnet.batched(max_size=2)(lambda values: values)
    good, bad = [asyncio.create_task(echo(value)) for value in (1, KeyError())]
    with pytest.raises(KeyError):
        await bad
    assert await good == 1


async def test_batch_has_no_callers_context():
    CURRENT.set(rpcnet.Context({"user": b"a"}, {}, None))
    with pytest.raises(LookupError):
        await rpcnet.batched(max_size=1)(lambda _: [rpcnet.Context.current()])(1)


def test_invalid_settings_are_refused():
    for settings in ({"max_size": 0}, {"max_size": 1.5}, {"max_size": 1, "delay": float("nan")}):
        with pytest.raises(ValueError, match="invalid"):
            rpcnet.batched(**settings)
    for function in (lambda: [1], lambda self: [], lambda *inputs: []):
        with pytest.raises(TypeError, match="cannot batch"):
            rpcnet.batched(max_size=1)(function)


async def test_weight_limits_a_batch_and_a_heavier_call_runs_alone():
    sizes = rpcnet.batched(max_size=3, max_weight=10, weight=abs)(lambda inputs: [len(inputs)] * len(inputs))
    assert await asyncio.gather(*map(sizes, [4, 6, 1, 99, 99, 0, 1, 2, 3])) == [2, 2, 1, 1, 1, 3, 3, 3, 1]


async def test_weight_of_the_waiting_calls_ends_the_delay():
    join = rpcnet.batched(max_size=9, delay=3600, max_weight=4, weight=len)(lambda it: ["".join(it)] * len(it))
    cancelled = asyncio.create_task(join("xxx"))
    await asyncio.sleep(0)
    cancelled.cancel()
    first = asyncio.create_task(join("ab"))
    await asyncio.sleep(0.01)
    assert [await join("cd"), await first] == ["abcd"] * 2


async def test_invalid_weight_fails_only_its_call():
    echo = rpcnet.batched(max_size=9, max_weight=9, weight=lambda it: it)(lambda inputs: inputs)
    results = await asyncio.gather(*map(echo, [1, -1, float("nan"), 2]), return_exceptions=True)
    assert [*map(type, results)] == [int, ValueError, TypeError, int]
    for settings in ({"max_weight": 1}, {"weight": len}, {"max_weight": 0, "weight": len}):
        with pytest.raises(ValueError, match="invalid"):
            rpcnet.batched(max_size=1, **settings)
