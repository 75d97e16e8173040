"""No caller's timeout decides whether a worker is ready."""

import asyncio
import threading
from collections.abc import Iterator
from math import nan
from typing import Any

import pytest
from conftest import TEST_TIMEOUT, until
from test_handlers import UNARY, Director

import rpcnet
from rpcnet._host import Host

SLOTS = 4


class Clock:
    """The time of the search for stuck work, which the tests advance."""

    def __init__(self, host: Host, monkeypatch: pytest.MonkeyPatch) -> None:
        self._now = 0.0
        self._work = host.abandoned
        monkeypatch.setattr("rpcnet._stuck.monotonic", lambda: self._now)

    def advance(self, seconds: float) -> None:
        self._now += seconds
        self._work._check()


class Model:
    def __init__(self) -> None:
        self.has_started = False
        self.may_end = threading.Event()

    def plain(self) -> None:
        self.has_started = True
        self.may_end.wait(TEST_TIMEOUT)

    @rpcnet.batched(max_size=2, delay=TEST_TIMEOUT)
    def batch(self, inputs: Any = None) -> Any:
        self.plain()
        return inputs

    async def calls_batch(self) -> None:
        await self.batch(None)

    async def fills_batch(self) -> None:
        await asyncio.gather(self.batch(None), self.batch(None))


@pytest.fixture
def model() -> Iterator[Model]:
    model = Model()
    yield model
    model.may_end.set()


def worker_of(handler: Any, **settings: Any) -> rpcnet.Worker:
    return rpcnet.Worker("model", "unix:unused", [rpcnet.Service([(UNARY, handler)])], **settings)


async def give_up(director: Director, id: int) -> None:
    director.cancel(id)
    await director.response()


@pytest.mark.parametrize(("settings", "limit"), [({}, 30), ({"stuck_after": 2}, 2), ({"stuck_after": 600.0}, 600)])
async def test_work_is_stuck_after_the_time_that_the_worker_sets(
    model: Model,
    settings: dict[str, float],
    limit: int,
    monkeypatch: pytest.MonkeyPatch,
    caplog: pytest.LogCaptureFixture,
) -> None:
    worker = worker_of(model.plain, slots=1, **settings)
    clock = Clock(worker._host, monkeypatch)
    director = Director(worker._host, 0)
    director.call(0)
    await until(lambda: model.has_started)
    await give_up(director, 0)
    clock.advance(limit - 1)
    assert "slots" not in worker.readiness()
    clock.advance(1)
    assert "slots" in worker.readiness()
    assert f"it still runs {limit} s after" in caplog.text
    model.may_end.set()
    await until(lambda: "slots" not in worker.readiness())


@pytest.mark.parametrize("value", [0, -1, nan, True, "30"])
def test_invalid_stuck_after_is_refused(value: object) -> None:
    with pytest.raises(ValueError, match="invalid `stuck_after`"):
        worker_of(int, stuck_after=value)


@pytest.mark.parametrize("slots", [SLOTS, None])
@pytest.mark.parametrize("form", ["batch", "calls_batch"])
async def test_batch_is_stuck_only_when_the_work_of_all_its_calls_is(
    model: Model, form: str, slots: int | None, monkeypatch: pytest.MonkeyPatch
) -> None:
    worker = worker_of(getattr(model, form), slots=slots)
    clock = Clock(worker._host, monkeypatch)
    director = Director(worker._host, 0)
    director.call(0)
    director.call(1)
    await until(lambda: model.has_started)
    await give_up(director, 0)
    clock.advance(3600)
    assert "slots" not in worker.readiness()
    assert all(pool.stuck_count == 1 for pool in worker._host.pools)

    await give_up(director, 1)
    clock.advance(29)
    assert "slots" not in worker.readiness()
    clock.advance(1)
    assert "slots" in worker.readiness()
    assert all(pool.stuck_count == SLOTS for pool in worker._host.pools)
    model.may_end.set()
    await until(lambda: "slots" not in worker.readiness())


async def test_batch_with_several_inputs_of_one_call_is_stuck(model: Model, monkeypatch: pytest.MonkeyPatch) -> None:
    worker = worker_of(model.fills_batch, slots=SLOTS)
    clock = Clock(worker._host, monkeypatch)
    director = Director(worker._host, 0)
    director.call(0)
    await until(lambda: model.has_started)
    await give_up(director, 0)
    clock.advance(30)
    assert "slots" in worker.readiness()


async def test_batch_is_not_stuck_while_a_task_of_the_program_waits(
    model: Model, monkeypatch: pytest.MonkeyPatch
) -> None:
    worker = worker_of(model.batch, slots=SLOTS)
    clock = Clock(worker._host, monkeypatch)
    director = Director(worker._host, 0)
    own = asyncio.create_task(model.batch(None))
    director.call(0)
    await until(lambda: model.has_started)
    await give_up(director, 0)
    clock.advance(3600)
    assert "slots" not in worker.readiness()
    own.cancel()
    clock.advance(1)
    assert "slots" in worker.readiness()
