"""Clients and workers in programs with forks, threads, several event loops and gevent."""

import asyncio
import gc
import inspect
import queue
import ssl
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest
from conftest import TEST_TIMEOUT, collect, needs_unix, until

import rpcnet
from rpcnet import _tls
from rpcnet._target import Target

PRELUDE = """
import asyncio, multiprocessing, os, signal, sys, threading, time, types
import languages as api, rpcnet
target, forking = sys.argv[1], multiprocessing.get_context("fork" if hasattr(os, "fork") else None)
def blocking():
    return api.BehaviourBlockingClient(rpcnet.BlockingClient(target))
"""


@pytest.fixture
def run(api, targets, directory):
    """Runs a program that must report nothing on stderr, and returns the words that it prints."""

    def run(body, first_line=""):
        source = first_line + PRELUDE + inspect.cleandoc(body)
        command = [sys.executable, "-u", "-W", "ignore::DeprecationWarning", "-c", source, targets["unix"]]
        result = subprocess.run(command, cwd=directory, capture_output=True, timeout=TEST_TIMEOUT, check=False)
        assert (result.stderr.decode(), result.returncode) == ("", 0)
        return result.stdout.decode().split()

    return run


@needs_unix
def test_clients_work_on_both_sides_of_a_fork(run):
    body = """
        used, unused, asynchronous = blocking(), blocking(), api.BehaviourClient(rpcnet.Client(target))
        items = used.items(3, False)
        next(items)
        def child():
            print(used.echo(b"a").decode(), unused.echo(b"b").decode(), asyncio.run(asynchronous.echo(b"c")).decode())
            try:
                next(items)
            except rpcnet.RpcError as error:
                print(error.kind.name)
            used._client.close()
        async def main():
            await asynchronous.echo(b"")
            process = forking.Process(target=child)
            process.start()
            process.join()
            print(*items, used.echo(b"d").decode(), (await asynchronous.echo(b"e")).decode())
        asyncio.run(main())
    """
    assert run(body) == ["a", "b", "c", "CONFIGURATION", "1", "2", "d", "e"]


@needs_unix
def test_child_does_not_keep_the_connection_of_its_parent_open(run):
    body = """
        client = blocking()
        client.echo(b"")
        file = client._client._client._reconnector.connection.socket.transport.get_extra_info("socket").fileno()
        inode = os.fstat(file).st_ino
        forking.Process(target=lambda: print(os.fstat(file).st_ino == inode)).start()
    """
    assert run(body) == ["False"]


@needs_unix
def test_terminating_a_child_ends_the_child_and_not_the_worker(run):
    body = """
        def shout(_):
            child = forking.Process(target=time.sleep, args=(30,))
            child.start()
            child.terminate()
            child.join()
            return str(child.exitcode)
        async def main():
            services = [api.CallbackServer(types.SimpleNamespace(shout=shout))]
            running = asyncio.create_task(rpcnet.Worker("parent", target, services, tags={"test": "child"}).run())
            for _ in range(2):
                print(await api.BehaviourClient(rpcnet.Client(target)).call_worker("test=child", ""))
            print(running.done())
        asyncio.run(main())
    """
    assert run(body) == ["-15", "-15", "False"]


def test_thread_makes_calls_after_the_main_thread_has_ended(run):
    body = "threading.Thread(target=lambda: threading.main_thread().join() or print(blocking().echo(b'a'))).start()"
    assert run(body) == ["b'a'"]


def test_greenlets_use_several_clients(run):
    body = """
        calls = [gevent.spawn(client.echo, b"a") for client in [blocking(), blocking()] * 2]
        print(*(call.get().decode() for call in calls))
    """
    assert run(body, "import gevent.monkey; gevent.monkey.patch_all()") == ["a"] * 4


def test_client_serves_several_loops_at_once_and_in_turn(api, targets, config):
    client = api.BehaviourClient(rpcnet.Client(targets["tcp"], config))
    sent = [b"%d" % number for number in range(9)]
    with ThreadPoolExecutor(3) as threads:
        assert list(threads.map(lambda data: asyncio.run(client.echo(data)), sent)) == sent
    assert asyncio.run(collect(client.items(2, False))) == [0, 1]
    # An open socket would cause a warning.
    gc.collect()


async def test_dropped_client_closes_after_its_stream(api, targets):
    items = api.BehaviourBlockingClient(rpcnet.BlockingClient(targets["unix"])).items(3, False)
    gc.collect()
    assert list(items) == [0, 1, 2]
    socket = items.stream._responses._reconnector.connection.socket
    del items
    await until(lambda: gc.collect() >= 0 and socket.closed.is_set())


async def test_blocking_source_of_requests_does_not_block_the_loop(api, targets):
    steps = queue.Queue()

    def chunks():
        loop.call_soon_threadsafe(steps.put, OSError("the loop has run"))
        raise steps.get(timeout=TEST_TIMEOUT)
        yield

    loop = asyncio.get_running_loop()
    async with rpcnet.Client(targets["unix"]) as client:
        with pytest.raises(OSError, match="the loop has run"):
            await api.BehaviourClient(client).ignore(chunks())


def test_pythons_verification_flags_are_kept(config):
    flags = _tls._context(Target("tcp://localhost:1"), config).verify_flags
    assert flags == ssl.create_default_context().verify_flags | ssl.VERIFY_X509_PARTIAL_CHAIN
