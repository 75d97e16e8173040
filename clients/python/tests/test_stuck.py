"""Handlers that outlive their calls, and the readiness of workers."""

import asyncio
import logging
import sys
import threading
from collections.abc import AsyncIterator, Iterator
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from conftest import TEST_TIMEOUT, needs_unix, until
from test_handlers import CONTROL, ITEMS, TRANSFER, UNARY, directors

import rpcnet
from rpcnet import _frames as wire


@pytest.fixture(autouse=True)
def frequent_checks(monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture) -> None:
    monkeypatch.setattr("rpcnet._stuck.CHECK_INTERVAL", 0.01)
    caplog.set_level(logging.INFO)


class Model:
    def __init__(self) -> None:
        self.has_started = False
        self.may_end = threading.Event()

    def plain(self) -> None:
        self.has_started = True
        self.may_end.wait(TEST_TIMEOUT)

    def generator(self) -> Iterator[None]:
        yield None
        self.plain()

    async def to_thread(self) -> None:
        await asyncio.to_thread(self.plain)

    async def gives_up(self) -> None:
        asyncio.get_running_loop().run_in_executor(None, self.plain)

    async def waiting(self) -> None:
        self.has_started = True
        await until(self.may_end.is_set)

    async def ignores_cancellation(self) -> AsyncIterator[None]:
        with suppress(asyncio.CancelledError):
            await self.waiting()
        await self.waiting()
        yield None

    @rpcnet.batched(max_size=1)
    def batch(self, inputs: Any = None) -> Any:
        self.plain()
        return inputs

    async def calls_batch(self) -> None:
        await self.batch(None)


FORMS = [
    *((name, UNARY) for name in ("plain", "to_thread", "gives_up", "batch", "calls_batch")),
    ("waiting", replace(UNARY, no_cancel=True)),
    ("generator", ITEMS),
    ("generator", replace(ITEMS, resume="at")),
    ("ignores_cancellation", ITEMS),
]


@pytest.mark.parametrize(("form", "method"), FORMS)
async def test_stuck_handler_is_logged_and_reported_until_it_ends(
    form: str, method: rpcnet.Method[Any], caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("rpcnet._stuck.STUCK_AFTER", 0.05)
    model = Model()
    async with directors([(method, getattr(model, form))], 3, wire.SLOTS) as (caller, other):
        await other.read(CONTROL, wire.HELLO)
        await other.read(CONTROL, wire.POOLS)
        if method.streams_responses:
            await caller.open(method)
            await until(lambda: model.has_started)
            caller.stop_stream()
        else:
            caller.call(0)
            await until(lambda: model.has_started)
            caller.cancel(0)
        assert (await other.read(CONTROL, wire.OFFER))[TRANSFER.size :] == wire.U32.pack(3 if "batch" in form else 1)
        assert f"{method.name} is stuck" in caplog.text and "self.may_end" in caplog.text
        model.may_end.set()
        assert len(await other.read(CONTROL, wire.OFFER)) == TRANSFER.size
        await until(lambda: "has ended" in caplog.text)


async def test_probe_reads_the_checks_and_the_stuck_slots(targets: dict[str, str]) -> None:
    async def get(path: str) -> str:
        assert worker._probes
        reader, writer = await asyncio.open_connection(*worker._probes.sockets[0].getsockname())
        writer.write(f"GET {path} HTTP/1.1\r\n\r\n".encode())
        response = (await reader.read()).decode()
        writer.close()
        return response.split()[1] + " " + response.partition("\r\n\r\n")[2]

    state: dict[str, bool] = {}
    services = [rpcnet.Service([(UNARY, int)])]
    config = rpcnet.Config(send_error_texts=True)
    worker = rpcnet.Worker("probed", targets["unix"], services, config, slots=1, probe_address=("127.0.0.1", 0))
    worker.add_readiness_check("model", lambda: state["loaded"])
    async with worker:
        assert "directors" in worker.readiness()
        await worker.ready()
        assert await get("/readyz") == "503 model: its check has raised KeyError: 'loaded'\n"
        state["loaded"] = False
        assert await get("/readyz") == "503 model: the check has failed\n"
        state["loaded"] = True
        assert await get("/readyz") == "200 ok\n"
        worker._host.pools[0].request("director").set_stuck(is_in_batch=False)
        assert await get("/readyz") == "503 slots: all slots of a pool are stuck\n"
        assert await get("/livez") == "200 ok\n"
        assert (await get("")).startswith("404")
    assert "worker" in worker.readiness()


WORKER = """
import asyncio, ctypes, sys, types, languages, rpcnet, rpcnet._stuck
target, name = sys.argv[1:]
form, slots, end = name.split("-")
def plain(_):
    if end == "limit":
        rpcnet._stuck.STUCK_AFTER = 0.1
        rpcnet.Context.current().deadline = None
    print("started", flush=True)
    while True:
        ctypes.CDLL(None).pause()
async def thread(text):
    await asyncio.to_thread(plain, text)
async def loop(text):
    plain(text)
rpcnet._stuck.CHECK_INTERVAL = 0.05
services = [languages.CallbackServer(types.SimpleNamespace(shout=globals()[form]))]
worker = rpcnet.Worker(name, target, services, tags={"test": name}, slots=int(slots) or None, shutdown_timeout=0.1)
async def with_cleanup():
    await asyncio.gather(worker.run())
    # Outlasts the grace before a forced exit.
    await asyncio.sleep(2.5)
    print("saved", file=sys.stderr)
limit = 0.1 if end == "limit" else None
asyncio.run(with_cleanup() if end == "cleanup_after_signal" else worker.run(exit_when_stuck_for=limit))
"""


@needs_unix
async def test_stuck_worker_exits_after_sigterm_or_its_limit(
    api: Any, targets: dict[str, str], directory: Path
) -> None:
    async def check(name: str, status: int, logged: str) -> None:
        pipe = asyncio.subprocess.PIPE
        command = (sys.executable, "-c", WORKER, targets["unix"], name)
        process = await asyncio.create_subprocess_exec(*command, stdout=pipe, stderr=pipe, cwd=directory)
        try:
            call = asyncio.ensure_future(api.BehaviourClient(client).call_worker(f"test={name}", ""))
            assert process.stdout and await process.stdout.readline() == b"started\n"
            call.cancel()
            if name.endswith("signal"):
                process.terminate()
            log = (await process.communicate())[1].decode()
            assert process.returncode == status and logged in log, (name, log)
        finally:
            if process.returncode is None:
                process.kill()

    async with rpcnet.Client(targets["unix"]) as client:
        await asyncio.gather(
            check("plain-1-signal", 0, ""),
            check("plain-1-cleanup_after_signal", 0, "saved"),
            check("thread-1-signal", 1, "by force"),
            check("thread-0-signal", 1, "by force"),
            check("loop-1-signal", 1, "by force"),
            check("plain-1-limit", 1, "has been stuck"),
            check("loop-1-limit", 1, "in plain"),
        )
