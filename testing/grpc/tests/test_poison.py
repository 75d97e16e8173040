"""Sends requests that crash their worker to ten workers behind two directors, from each kind of caller.

An idempotent call or a resumable stream must cost three workers, and another call one. 99% of the calls of 40 other
callers must succeed meanwhile. `testing/grpc/run -s -k poison` prints their numbers.
"""

import asyncio
import json
import os
import re
import shutil
import subprocess
import sys
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing
from functools import partial
from http.client import HTTPConnection
from importlib import import_module
from itertools import count
from pathlib import Path
from typing import Any

import grpc
import pytest
from programs import BINARIES, TESTS, TIMEOUT, generate, generate_proto, python_stubs, run, started

import rpcnet

WORKERS = 10
BYSTANDERS = 40
POISON = 1000  # See fragile_worker.py.
STOCK_ATTEMPTS = 3
ABANDONED = "keeps losing its server"


class Fleet:
    def __init__(self, stack: ExitStack, folder: Path) -> None:
        self.stack = stack
        self.folder = folder
        self.log = folder / "directors.log"
        self.directors = [self.start_director(), self.start_director()]
        self.targets = [f"tcp://{director['rpcnet']}" for director in self.directors]
        self.workers: dict[str, subprocess.Popen[str]] = {}
        self.names = (f"worker-{number}" for number in count())

    def start_director(self) -> Any:
        command = [BINARIES / "grpc-interop", "fleet", self.folder, "model/v1/model.proto"]
        with self.log.open("a") as log:
            process = self.stack.enter_context(started(*command, stderr=log, env=os.environ | {"NO_COLOR": "1"}))
        return json.loads(process.stdout.readline())

    def client(self, index: int) -> rpcnet.Client:
        return rpcnet.Client(self.targets[index], rpcnet.Config(development=True))

    def lost(self) -> list[str]:
        return [name for name, worker in self.workers.items() if worker.poll() is not None]

    async def refill(self, models: list[Any]) -> None:
        """Replaces the lost workers, and waits until each director uses all workers."""
        for name in self.lost():
            del self.workers[name]
        environment = os.environ | {"PYTHONPATH": os.pathsep.join(sys.path)}
        while len(self.workers) < WORKERS:
            name = next(self.names)
            command = [sys.executable, TESTS / "fragile_worker.py", name, *self.targets]
            self.workers[name] = self.stack.enter_context(started(*command, env=environment))
        for model in models:
            unseen = set(self.workers)
            while unseen := unseen - set(await asyncio.gather(*(model.identify() for _ in range(5 * WORKERS)))):
                await asyncio.sleep(0.1)


@pytest.fixture(scope="module")
def fleet(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Fleet]:
    folder = tmp_path_factory.mktemp("poison")
    python_stubs(folder, [generate_proto("director", "Model", folder)], folder)
    generate("python", "director", "Model", folder / "model_api.py")
    generate("typescript", "director", "Model", folder / "model.ts")
    shutil.copy(TESTS / "poison-caller.ts", folder)
    run("esbuild", "model.ts", "poison-caller.ts", "--outdir=.", cwd=folder)
    with ExitStack() as stack:
        yield Fleet(stack, folder)


async def call(model: Any, method: str, number: int) -> str:
    """Returns `ok`, or the error."""
    try:
        if method == "count":
            assert [item async for item in model.count(start=0, end=number)] == list(range(number))
        else:
            assert await getattr(model, method)(number) == number * number
    except rpcnet.RpcError as error:
        return str(error)
    return "ok"


def from_rust(fleet: Fleet, method: str, number: int) -> str:
    return run(BINARIES / "grpc-interop", "call", method, str(number), *fleet.targets, succeeds=False)


def from_python(fleet: Fleet, method: str, number: int) -> str:
    async def connect_and_call() -> str:
        async with fleet.client(0) as client:
            return await call(import_module("model_api").ModelClient(client), method, number)

    return asyncio.run(connect_and_call())


def from_typescript(fleet: Fleet, method: str, number: int) -> str:
    url = f"ws://{fleet.directors[0]['websocket']}"
    return run("node", fleet.folder / "poison-caller.js", url, method, str(number), succeeds=False)


def from_http(fleet: Fleet, method: str, number: int) -> str:
    """Retries an idempotent call like a proxy, and reconnects a stream like an `EventSource`."""
    arguments = {"start": 0, "end": number} if method == "count" else {"number": number}
    headers = {"content-type": "application/json"}
    text = ""
    for attempt in range(1 if method == "square_once" else STOCK_ATTEMPTS):
        with closing(HTTPConnection(fleet.directors[attempt % 2]["http"], timeout=TIMEOUT)) as connection:
            connection.request("POST", f"/Model.{method}", json.dumps(arguments), headers)
            response = connection.getresponse()
            text += response.read().decode()
        if ids := re.findall("^id: (.*)", text, re.MULTILINE):
            headers["last-event-id"] = ids[-1]
        if response.status not in (200, 502, 503, 504):
            break
    return text


def from_grpc(fleet: Fleet, method: str, number: int) -> str:
    """Calls with the usual retry policy for idempotent methods."""
    backoff = {"initialBackoff": "0.1s", "maxBackoff": "1s", "backoffMultiplier": 2}
    policy = {"maxAttempts": STOCK_ATTEMPTS, "retryableStatusCodes": ["UNAVAILABLE"], **backoff}
    names = [{"service": "model.v1.ModelService", "method": name} for name in ("Square", "Count")]
    config = json.dumps({"methodConfig": [{"name": names, "retryPolicy": policy}]})
    options = [("grpc.enable_http_proxy", 0), ("grpc.service_config", config)]
    messages = import_module("model.v1.model_pb2")
    with grpc.insecure_channel(fleet.directors[0]["grpc"], options) as channel:
        stub = import_module("model.v1.model_pb2_grpc").ModelServiceStub(channel)
        calls = {
            "square": lambda: stub.Square(messages.SquareRequest(number=number), timeout=TIMEOUT),
            "square_once": lambda: stub.SquareOnce(messages.SquareOnceRequest(number=number), timeout=TIMEOUT),
            "count": lambda: list(stub.Count(messages.CountRequest(end=number), timeout=TIMEOUT)),
        }
        with pytest.raises(grpc.RpcError) as failure:
            calls[method]()
    return str(failure.value)


async def among_bystanders(fleet: Fleet, poison: Callable[[], str]) -> tuple[str, list[str]]:
    """Returns the error of `poison`, and the outcomes of other calls and streams in that time."""
    outcomes = []

    async def repeat(model: Any, method: str) -> None:
        while not error.done():
            outcomes.append(await call(model, method, 10))

    async with asyncio.timeout(TIMEOUT), fleet.client(0) as first, fleet.client(1) as second:
        models = [import_module("model_api").ModelClient(client) for client in (first, second)]
        await fleet.refill(models)
        error = asyncio.create_task(asyncio.to_thread(poison))
        kinds = [(model, method) for model in models for method in ("square", "count")]
        await asyncio.gather(*(repeat(*kind) for kind in kinds * (BYSTANDERS // len(kinds))))
        return await error, outcomes


@pytest.mark.parametrize("caller", [from_rust, from_python, from_typescript, from_http, from_grpc])
def test_request_that_crashes_workers_costs_at_most_three(fleet: Fleet, caller: Callable[..., str]) -> None:
    others: Counter[str] = Counter()
    for method, number in [("square", POISON), ("count", POISON), ("count", POISON + 3), ("square_once", POISON)]:
        error, outcomes = asyncio.run(among_bystanders(fleet, partial(caller, fleet, method, number)))
        others.update(outcomes)
        expected = (1, False) if method == "square_once" else (3, True)
        assert (len(fleet.lost()), ABANDONED in error) == expected, f"{method}({number}): {error}"
    print(f"{caller.__name__}: {others['ok']} of {others.total()} other calls succeeded")
    assert others["ok"] >= 0.99 * others.total(), others
    assert re.search(r'call abandoned.* method="Model\.\w+" trace_id="\w{32}"', fleet.log.read_text())
