"""Receives the spans of a caller, the director and a worker with OTLP, and checks that they form one trace."""

import asyncio
import os
import threading
from collections.abc import Iterator
from contextlib import AsyncExitStack
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import telemetry
from embedder import EmbedderClient
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest
from opentelemetry.proto.trace.v1.trace_pb2 import Span
from programs import CONFIG, TIMEOUT, start_director, start_worker
from rpcnet.opentelemetry import trace_calls

import rpcnet

EXPECTED = """\
caller INTERNAL search
  caller CLIENT Embedder.embed
    director SERVER Embedder.embed
      director CLIENT Embedder.embed
        worker SERVER Embedder.embed
          worker INTERNAL batch embed
            worker INTERNAL model
  caller CLIENT Embedder.embed_lines
    director SERVER Embedder.embed_lines
      director CLIENT Embedder.embed_lines
        worker SERVER Embedder.embed_lines
          worker INTERNAL model
          worker INTERNAL model"""
spans: list[tuple[str, Span]] = []


class Receiver(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        request = ExportTraceServiceRequest.FromString(self.rfile.read(int(self.headers["Content-Length"])))
        for group in request.resource_spans:
            [program] = [it.value.string_value for it in group.resource.attributes if it.key == "service.name"]
            spans.extend([(program, span) for scope in group.scope_spans for span in scope.spans])
        self.send_response_only(HTTPStatus.OK)
        self.end_headers()


def lines_below(parent: bytes, indent: str = "") -> Iterator[str]:
    for program, span in sorted(spans, key=lambda it: it[1].start_time_unix_nano):
        if span.parent_span_id == parent:
            yield f"{indent}{program} {Span.SpanKind.Name(span.kind).removeprefix('SPAN_KIND_')} {span.name}"
            yield from lines_below(span.span_id, indent + "  ")


async def make_calls() -> None:
    async with AsyncExitStack() as cleanup, asyncio.timeout(TIMEOUT):
        director = await start_director(cleanup)
        worker = await start_worker("worker", director, cleanup)
        async with rpcnet.Client(director.target, CONFIG, interceptors=[trace_calls]) as client:
            embedder = EmbedderClient(client)
            with telemetry.tracer.start_as_current_span("search"):
                await embedder.embed("bread")
                assert len([vector async for vector in embedder.embed_lines("bread\nbutter")]) == 2
        # Each exports its last spans before it ends.
        for process in (worker, director.process):
            process.terminate()
            assert await process.wait() == 0


def main() -> None:
    with ThreadingHTTPServer(("127.0.0.1", 0), Receiver) as receiver:
        threading.Thread(target=receiver.serve_forever, daemon=True).start()
        os.environ["OTEL_EXPORTER_OTLP_ENDPOINT"] = f"http://127.0.0.1:{receiver.server_port}"
        os.environ["no_proxy"] = f"127.0.0.1,{os.environ.get('no_proxy', '')}"
        provider = telemetry.start("caller")
        asyncio.run(make_calls())
        provider.shutdown()
        receiver.shutdown()
    tree = list(lines_below(b""))
    print(*tree, sep="\n")
    assert len(tree) == len(spans), f"the parent of a span was not exported: {spans}"
    assert tree == EXPECTED.splitlines()
    assert len({span.trace_id for _, span in spans}) == 1
    assert not any(span.status.code for _, span in spans), f"a span has failed: {spans}"
    print(f"ok: {len(spans)} spans of three processes form one trace")


main()
