"""Starts the Rust programs, generates modules from them, and runs asynchronous tests."""

import asyncio
import importlib
import inspect
import json
import os
import subprocess
import sys
from contextlib import contextmanager
from pathlib import Path

import pytest
from relay import Relay

import rpcnet

BINARIES = Path(os.environ["BINARIES"])
CHECKOUT = Path(__file__).parents[3]
# Tests wait for events, so this only ends those that hang.
TEST_TIMEOUT = 60

needs_unix = pytest.mark.skipif(sys.platform == "win32", reason="Windows has no forks, Unix sockets or SIGTERM")


def skip_unix_socket(*_):
    pytest.skip("Windows has no Unix sockets in asyncio")


if sys.platform == "win32":
    asyncio.start_unix_server = asyncio.open_unix_connection = skip_unix_socket


@pytest.hookimpl(tryfirst=True)
def pytest_pyfunc_call(pyfuncitem):
    if not inspect.iscoroutinefunction(pyfuncitem.obj):
        return None

    async def run():
        failures = []
        asyncio.get_running_loop().set_exception_handler(lambda _, context: failures.append(context))
        arguments = {name: pyfuncitem.funcargs[name] for name in inspect.signature(pyfuncitem.obj).parameters}
        async with asyncio.timeout(TEST_TIMEOUT):
            await pyfuncitem.obj(**arguments)
        return failures

    assert asyncio.run(run()) == []
    return True


async def collect(items):
    return [item async for item in items]


async def until(condition):
    while not condition():
        await asyncio.sleep(0.005)


async def failure_of(step, kind, executed=None):
    with pytest.raises(rpcnet.RpcError) as raised:
        await step
    assert raised.value.kind is kind, raised.value
    assert executed in (None, raised.value.executed), raised.value
    return raised.value


@contextmanager
def started(program, *arguments, **environment):
    """Runs a program, and yields it with its first line."""
    command, pipe = [BINARIES / program, *arguments], subprocess.PIPE
    with subprocess.Popen(command, stdin=pipe, stdout=pipe, text=True, env=os.environ | environment) as process:
        try:
            yield process, process.stdout.readline().strip()
        finally:
            process.kill()


def parse_targets(line):
    targets = json.loads(line)
    if sys.platform == "win32":
        # Most tests only need a transport without TLS.
        targets["unix"] = targets["ws"]
    return targets


@pytest.fixture(scope="session")
def directory(tmp_path_factory):
    path = tmp_path_factory.mktemp("generated")
    sys.path.insert(0, str(path))
    return path


@pytest.fixture(scope="session")
def generate(directory):
    """Generates a module, checks its types and imports it."""

    def generate(name, source, *options):
        path = directory / f"{name}.py"
        subprocess.run([BINARIES / "rpcnet", "gen", "python", "-i", source, "-o", path, *options], check=True)
        cache = Path(os.environ["WORK"]) / "python-mypy-generated"
        subprocess.run(
            [sys.executable, "-m", "mypy", "--strict", "--cache-dir", cache, path], check=True, cwd=directory
        )
        importlib.invalidate_caches()
        return importlib.import_module(name)

    return generate


@pytest.fixture(scope="session")
def targets(directory):
    """The targets of the program `languages`."""
    with started("languages", TMPDIR=str(directory)) as (_, line):
        yield parse_targets(line)


@pytest.fixture(scope="session")
def api(generate, targets):
    return generate("languages", targets["tcp"].removeprefix("tcp://"))


@pytest.fixture(scope="session")
def config(targets):
    return rpcnet.Config(ca_file=targets["ca"])


@pytest.fixture(scope="session")
def conformance_address():
    with started("conformance", "server", "127.0.0.1:0", CARRIER="tcp") as (_, address):
        yield address


@pytest.fixture(scope="session")
def stubs(generate, conformance_address):
    """The module of the conformance server."""
    return generate("conformance_stubs", conformance_address, "--service", "Conformance", "--timeout", "60s")


@pytest.fixture
def conformance_relay(conformance_address):
    """A relay to the conformance server, whose certificate is self-signed."""
    with Relay(f"tcp://{conformance_address}") as relay:
        yield relay
