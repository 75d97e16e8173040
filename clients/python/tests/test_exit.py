"""Calls while the interpreter exits."""

import inspect
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

# A program that hangs is ended after this time.
PATIENCE = 15
PROGRAM = """
import asyncio, atexit, sys, threading
def report(action):
    try:
        action()
        print("completed")
    except rpcnet.RpcError as error:
        print("refused" if "the interpreter is exiting" in error.message else error)
class Finalizer:
    def __init__(self, action):
        self.action = action
    def __del__(self):
        report(self.action)
{before_import}
import languages as api, rpcnet
config = rpcnet.Config(development=True)
client = rpcnet.BlockingClient(sys.argv[1], config)
calls = api.BehaviourBlockingClient(client)
"""
Run = Callable[..., list[str]]


@pytest.fixture
def run(api: Any, targets: Any, directory: Path) -> Run:
    def run(body: str, before_import: str = "") -> list[str]:
        source = PROGRAM.format(before_import=before_import) + inspect.cleandoc(body)
        command = [sys.executable, "-u", "-c", source, targets["tcp"]]
        result = subprocess.run(command, cwd=directory, capture_output=True, text=True, timeout=PATIENCE, check=False)
        assert (result.stderr, result.returncode) == ("", 0)
        return result.stdout.splitlines()

    return run


@pytest.mark.parametrize(
    ("earlier", "action"),
    [
        ("calls.echo(b'')", "calls.echo(b'')"),
        ("", "calls.echo(b'')"),
        ("", "list(calls.items(1, False))"),
        ("calls.echo(b'')", "client.reconnect()"),
        ("calls.echo(b'')", "client.__enter__()"),
        ("items = calls.items(3, False); next(items)", "next(items)"),
        # Windows cannot create its default loop while the interpreter exits.
        (
            "other = rpcnet.Client(sys.argv[1], config); asyncio.run(asyncio.sleep(0))",
            "asyncio.SelectorEventLoop().run_until_complete(other.reconnect())",
        ),
    ],
    ids=["connected", "unused", "new_stream", "reconnect", "enter", "open_stream", "asynchronous"],
)
def test_call_in_a_finalizer_is_refused(run: Run, earlier: str, action: str) -> None:
    assert run(f"{earlier}\nfinalizer = Finalizer(lambda: {action})") == ["refused"]


def test_closing_in_a_finalizer_succeeds(run: Run) -> None:
    body = """
        items = calls.items(3, False)
        next(items)
        finalizer = Finalizer(lambda: (items.__exit__(), client.close()))
    """
    assert run(body) == ["completed"]


@pytest.mark.parametrize("is_connected", [True, False])
def test_call_in_an_exit_handler_completes(run: Run, is_connected: bool) -> None:
    register = "atexit.register(report, lambda: (calls.echo(b''), list(calls.items(3, False))))"
    outcomes = run(register + ("\ncalls.echo(b'')" if is_connected else ""), before_import=register)
    # These versions start no threads for exit handlers.
    lacks_threads = (3, 12) <= sys.version_info < (3, 12, 3) and not is_connected
    assert outcomes == ["refused" if lacks_threads else "completed"] * 2


def test_calls_of_daemon_threads_do_not_delay_the_exit(run: Run) -> None:
    body = """
        import collections, itertools
        stalled = calls.numbers(10, 1, 0)
        next(stalled)
        for endless in (stalled, map(calls.echo, itertools.repeat(b""))):
            threading.Thread(target=collections.deque, args=(endless, 0), daemon=True).start()
        calls.echo(b"")
        finalizer = Finalizer(lambda: calls.echo(b""))
    """
    assert run(body) == ["refused"]


@pytest.mark.parametrize("call", ["calls.ignore(chunks())", "intercepted.echo(b'')"], ids=["source", "interceptor"])
def test_exit_inside_a_blocking_call_reaches_its_caller(run: Run, call: str) -> None:
    body = f"""
        def chunks():
            yield sys.exit()
        async def leave(call, proceed):
            sys.exit()
        intercepted = api.BehaviourBlockingClient(rpcnet.BlockingClient(sys.argv[1], interceptors=[leave]))
        atexit.register(report, lambda: calls.echo(b""))
        calls.echo(b"")
        {call}
        print("the program has continued")
    """
    assert run(body) == ["completed"]
