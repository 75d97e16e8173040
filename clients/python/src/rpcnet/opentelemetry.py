"""Creates OpenTelemetry spans for calls and batches. Only this module needs the package `opentelemetry-api`."""

# A copy of the runtime also passes mypy without the package.
# mypy: disable-error-code="import-not-found"

from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial

from opentelemetry import context, propagate, trace

from ._batching import BATCH_TRACE, BatchTrace
from ._disclosure import text_without_values, traceback_without_values
from ._errors import ApplicationError, ErrorClass, ErrorKind, RpcError
from ._handler_chain import IncomingCall
from ._intercepted import Proceed, outcome_name
from ._interceptors import OutgoingCall
from ._propagation import Telemetry
from ._target import Target

__all__ = ["trace_calls"]
_tracer = trace.get_tracer("rpcnet")
_CALLER_FAULTS = (ErrorClass.INVALID, ErrorClass.NOT_FOUND, ErrorClass.CONFLICT, ErrorClass.DENIED)
_CALLER_KINDS = (
    ErrorKind.CANCELLED,
    ErrorKind.PERMISSION_DENIED,
    ErrorKind.RESOURCE_EXHAUSTED,
    ErrorKind.SERIALIZATION,
    ErrorKind.UNAUTHENTICATED,
)
_HEALTH_METHODS = "rpcnet.Health."


async def trace_calls(call: IncomingCall | OutgoingCall, proceed: Proceed) -> None:
    """An interceptor for clients and workers, which creates a span for each call and passes the trace on.

    A call's span lasts until the end of its stream, and is the parent of the handler's spans and calls. A batch has its
    own span, which belongs to the trace of its first sampled call, and links to all its calls.

    For your own instrumentation, use `propagate.extract(context.text_metadata)`. The values of `context.metadata` are
    bytes, which `extract` refuses.
    """
    if call.method.startswith(_HEALTH_METHODS):
        await proceed()
        return
    if isinstance(call, OutgoingCall):
        with _call_span(call, trace.SpanKind.CLIENT, context.get_current()):
            call.propagated.update(_entries())
            await proceed()
        return
    with _call_span(call, trace.SpanKind.SERVER, propagate.extract(call.context.text_metadata)) as span:
        entries = _entries()
        call.context.metadata.update(entries)
        call.context.propagated.update(entries)
        token = BATCH_TRACE.set(BatchTrace(span.get_span_context(), _batch_span))
        try:
            await proceed()
        finally:
            BATCH_TRACE.reset(token)


def _entries() -> dict[str, bytes]:
    """Returns the metadata that continues the current trace."""
    headers: dict[str, str] = {}
    propagate.inject(headers)
    return {name.lower(): Telemetry(value.encode()) for name, value in headers.items()}


@contextmanager
def _call_span(
    call: IncomingCall | OutgoingCall, kind: trace.SpanKind, parent: context.Context
) -> Iterator[trace.Span]:
    """The span is current in the block, and ends with the call."""
    attributes: dict[str, str | int] = {"rpc.system.name": "rpcnet", "rpc.method": call.method}
    if isinstance(call, OutgoingCall) and call._target:
        attributes |= _server_attributes(call._target)
    span = _tracer.start_span(call.method, parent, kind, attributes)
    unexpected: list[Exception] = []
    call.on_end(partial(_end, span, kind, unexpected))
    token = context.attach(trace.set_span_in_context(span, parent))
    try:
        yield span
    except Exception as error:
        if not isinstance(error, RpcError):
            _record(span, error)
            unexpected.append(error)
        raise
    finally:
        context.detach(token)


def _record(span: trace.Span, error: Exception) -> None:
    message = _description(error) if isinstance(error, RpcError) else text_without_values(error)
    # The traceback of a typed error ends with its fields.
    stack = "" if isinstance(error, ApplicationError) else traceback_without_values(error)
    span.record_exception(error, {"exception.message": message, "exception.stacktrace": stack})


def _server_attributes(target: Target) -> dict[str, str | int]:
    if target.is_unix:
        return {"server.address": target.url.path}
    return {"server.address": target.host, "server.port": target.port}


def _end(span: trace.Span, kind: trace.SpanKind, unexpected: list[Exception], error: BaseException | None) -> None:
    outcome = outcome_name(error)
    span.set_attribute("rpc.status_code", outcome)
    if error is not None:
        span.set_attribute("error.type", outcome)
        cause = _description(unexpected[0] if unexpected else error)
        # As for gRPC, every error fails the span of a client.
        if kind == trace.SpanKind.CLIENT or _is_server_fault(error):
            span.set_status(trace.StatusCode.ERROR, cause)
        else:
            span.set_attribute("error.cause", cause)
    span.end()


def _is_server_fault(error: BaseException) -> bool:
    if isinstance(error, ApplicationError):
        return error.error_class not in _CALLER_FAULTS
    return isinstance(error, RpcError) and error.kind not in _CALLER_KINDS


def _description(error: BaseException) -> str:
    """Leaves out the fields of a typed error, which may contain personal data."""
    if not isinstance(error, ApplicationError):
        text = text_without_values(error)
        return text if isinstance(error, RpcError) else f"{type(error).__name__}: {text}"
    name = type(error.error).__name__
    if name == "HandlerError":
        return str(getattr(error.error, "message", name))
    return error.error if isinstance(error.error, str) else name


@contextmanager
def _batch_span(name: str, size: int, calls: list[trace.SpanContext]) -> Iterator[None]:
    """A span has one parent, so the batch joins the trace of its first sampled call, and links to all its calls."""
    first = next((call for call in calls if call.trace_flags.sampled), calls[0])
    parent = trace.set_span_in_context(trace.NonRecordingSpan(first))
    links = [trace.Link(call) for call in calls]
    span = _tracer.start_span(f"batch {name}", parent, attributes={"rpcnet.batch.size": size}, links=links)
    with trace.use_span(span, end_on_exit=True, record_exception=False, set_status_on_exception=False):
        try:
            yield
        except Exception as error:
            _record(span, error)
            span.set_status(trace.StatusCode.ERROR, _description(error))
            raise
