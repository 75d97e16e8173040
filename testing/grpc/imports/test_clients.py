"""The stock clients of OpenTelemetry and Triton, against imported types and default settings."""

import os
import queue
import socket
import subprocess
from contextlib import ExitStack, suppress
from pathlib import Path

import grpc
import numpy
import pytest
import tritonclient.grpc as triton
from opentelemetry.exporter.otlp.proto.common.trace_encoder import encode_spans
from opentelemetry.exporter.otlp.proto.grpc.trace_exporter import OTLPSpanExporter
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SpanExportResult
from tritonclient.grpc.service_pb2 import ModelInferRequest

TIMEOUT = 120
MIB = 1 << 20


@pytest.fixture
def without_kept_blocks(monkeypatch):
    """glibc keeps a varying amount of freed responses, which the budget does not count."""
    monkeypatch.setenv("MALLOC_MMAP_THRESHOLD_", str(MIB))


@pytest.fixture
def server(monkeypatch):
    monkeypatch.setenv("no_grpc_proxy", "127.0.0.1")
    with subprocess.Popen([os.environ["SERVER"]], stdout=subprocess.PIPE, text=True) as process:
        process.address = process.stdout.readline().strip()
        yield process
        process.kill()


def test_the_exporter_sends_a_batch_near_the_limit(server):
    span = TracerProvider().get_tracer("test").start_span("query", attributes={f"key{n}": n for n in range(10)})
    span.end()
    bytes_each = encode_spans([span] * 1000).ByteSize() / 1000
    spans = [span] * int(3_800_000 / bytes_each)
    exporter = OTLPSpanExporter(server.address, insecure=True, timeout=TIMEOUT)
    assert exporter.export(spans) is SpanExportResult.SUCCESS
    assert int(server.stdout.readline()) == len(spans)


def test_a_burst_of_slow_inferences_runs_at_once(server):
    tensor = triton.InferInput("image", [600_000], "UINT8")
    tensor.set_data_from_numpy(numpy.full(600_000, 200, numpy.uint8))
    client, results = triton.InferenceServerClient(server.address), queue.Queue()
    for _ in range(128):
        client.async_infer("model", [tensor], lambda result, error: results.put(error or result.get_response().id))
    assert [results.get(timeout=TIMEOUT) for _ in range(128)] == ["600000"] * 128


def post(server, length, body):
    """Starts an inference from an address that the other clients do not share."""
    host, port = server.address.split(":")
    head = (
        "POST /inference.GRPCInferenceService/ModelInfer HTTP/1.1\r\n"
        f"host: localhost\r\ncontent-type: application/proto\r\ncontent-length: {length}\r\n\r\n"
    )
    connection = socket.create_connection((host, int(port)), TIMEOUT, source_address=("127.0.0.2", 0))
    with suppress(ConnectionError):  # The gateway has refused it.
        connection.sendall(head.encode() + body)
    return connection


def assert_serves_others_within_the_budget(server):
    with grpc.insecure_channel(server.address) as channel:
        export = channel.unary_unary("/opentelemetry.proto.collector.trace.v1.TraceService/Export")
        assert export(b"", timeout=TIMEOUT) == b""
    status = Path(f"/proc/{server.pid}/status").read_text()
    peak = int(status.split("VmHWM:")[1].split()[0]) * 1024
    print(f"peak: {peak // MIB} MiB")
    assert peak < 512 * MIB


def test_stalled_uploads_stay_within_the_budget_and_others_are_served(server):
    with ExitStack() as uploads:
        for _ in range(200):
            uploads.enter_context(post(server, 4 * MIB, bytes(4 * MIB - 1)))
        assert_serves_others_within_the_budget(server)


@pytest.mark.usefixtures("without_kept_blocks")
def test_slow_readers_stay_within_the_budget_and_others_are_served(server):
    request = ModelInferRequest(model_name="large").SerializeToString()
    with ExitStack() as readers:
        statuses = []
        for _ in range(200):
            reader = readers.enter_context(post(server, len(request), request))
            statuses.append(reader.recv(len(b"HTTP/1.1 200"), socket.MSG_WAITALL))
        assert statuses[0] == b"HTTP/1.1 200"
        assert_serves_others_within_the_budget(server)
