"""Serves `Forecast` until its standard input is closed: `worker.py DIRECTOR`."""

import asyncio
import sys

from forecast import ForecastServer
from opentelemetry import baggage, trace
from opentelemetry.exporter.otlp.proto.http.trace_exporter import OTLPSpanExporter
from opentelemetry.sdk.resources import Resource
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import BatchSpanProcessor
from rpcnet.opentelemetry import trace_calls

import rpcnet


class Forecast:
    def days(self, item: str) -> int:
        attributes = {"tenant": str(baggage.get_baggage("tenant"))}
        with trace.get_tracer("shop").start_as_current_span("model", attributes=attributes):
            return len(item)


async def serve(director: str) -> None:
    services = [ForecastServer(Forecast())]
    config = rpcnet.Config(development=True)
    worker = rpcnet.Worker("forecast-1", f"tcp://{director}", services, config, interceptors=[trace_calls])
    serving = asyncio.create_task(worker.run())
    print(director, flush=True)
    await asyncio.to_thread(sys.stdin.read)
    serving.cancel()


provider = TracerProvider(resource=Resource.create({"service.name": "forecast"}))
provider.add_span_processor(BatchSpanProcessor(OTLPSpanExporter()))
trace.set_tracer_provider(provider)
asyncio.run(serve(sys.argv[1]))
