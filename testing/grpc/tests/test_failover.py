"""Kills a Python worker under a grpcio client that never retries.

The gateway calls either a director that forwards, or a `ClusterClient`. Each idempotent call succeeds, and each
resumable stream has each item once. The other calls and streams end with `UNAVAILABLE`.
"""

import os
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from importlib import import_module
from itertools import islice

import grpc
import pytest
from programs import TESTS, TIMEOUT, connect, generate, generate_proto, python_stubs, serve, started

CALLS, STREAMS, ITEMS = 16, 4, 200


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    folder = tmp_path_factory.mktemp("failover")
    python_stubs(folder, [generate_proto("director", "Model", folder)], folder)
    generate("python", "director", "Model", folder / "model_api.py")
    return folder


@pytest.mark.parametrize("mode", ["director", "cluster"])
def test_idempotent_calls_and_resumable_streams_outlive_their_worker(mode, folder):
    messages = import_module("model.v1.model_pb2")
    with ExitStack() as stack:
        threads = stack.enter_context(ThreadPoolExecutor())
        addresses = stack.enter_context(serve(mode, folder, "model/v1/model.proto"))
        channel = stack.enter_context(connect(addresses["plaintext"]))
        stub = import_module("model.v1.model_pb2_grpc").ModelServiceStub(channel)

        def start_worker(name):
            command = [sys.executable, TESTS / "worker.py", name, f"tcp://{addresses['rpcnet']}"]
            worker = stack.enter_context(started(*command, env=os.environ | {"PYTHONPATH": str(folder)}))
            deadline = time.monotonic() + TIMEOUT
            while stub.Identify(messages.IdentifyRequest(), timeout=TIMEOUT).value != name:
                assert time.monotonic() < deadline, f"{name} receives no calls"
                time.sleep(0.01)
            return worker

        def start_calls():
            return [stub.Square.future(messages.SquareRequest(number=n), timeout=TIMEOUT) for n in range(CALLS)]

        victim = start_worker("victim")
        held = start_calls()
        streams = [stub.Count(messages.CountRequest(end=ITEMS), timeout=TIMEOUT) for _ in range(STREAMS)]
        single_call = stub.SquareOnce.future(messages.SquareOnceRequest(number=1), timeout=TIMEOUT)
        single_stream = stub.CountOnce(messages.CountOnceRequest(end=ITEMS), timeout=TIMEOUT)
        for _ in [*held, *streams, single_call, single_stream]:
            assert threads.submit(victim.stdout.readline).result(TIMEOUT) == "holding\n"
        # Further items are on their way when the worker dies.
        beginnings = [list(islice(stream, ITEMS // 4)) for stream in streams]

        start_worker("survivor")
        racing = start_calls()
        victim.kill()
        later = start_calls()

        for calls in [held, racing, later]:
            assert [call.result().value for call in calls] == [n * n for n in range(CALLS)]
        for beginning, stream in zip(beginnings, streams, strict=True):
            assert [item.value for item in [*beginning, *stream]] == list(range(ITEMS))
        assert single_call.code() == grpc.StatusCode.UNAVAILABLE
        with pytest.raises(grpc.RpcError):
            list(single_stream)
        assert single_stream.code() == grpc.StatusCode.UNAVAILABLE
