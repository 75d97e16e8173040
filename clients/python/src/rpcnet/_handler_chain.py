"""The application's code around handlers."""

from collections.abc import Awaitable, Callable, Sequence
from enum import Enum, auto
from functools import partial

from ._call import Context
from ._errors import ErrorKind, Failed, RpcError, Status
from ._frames import write_fields
from ._intercepted import InterceptedCall, Proceed

_REFUSALS = {
    ErrorKind.UNAUTHENTICATED: Status.UNAUTHENTICATED,
    ErrorKind.PERMISSION_DENIED: Status.PERMISSION_DENIED,
    ErrorKind.RESOURCE_EXHAUSTED: Status.RESOURCE_EXHAUSTED,
    ErrorKind.OVERLOADED: Status.OVERLOADED,
    ErrorKind.NO_WORKER: Status.OVERLOADED,
}


class IncomingCall(InterceptedCall):
    """A call, as a worker's interceptor sees it. The handler gets the same `context`.

    An interceptor is an `async def` that takes this object and `proceed`. It runs on the event loop, also for a plain
    or batched handler, after the worker has checked the user and `allow`.

    - Await `proceed()` once. It returns when the handler and its stream have ended, or raises their exception. Catching
      that exception does not make the call succeed.
    - To refuse the call, raise an `RpcError` before `proceed()`, with the kind `UNAUTHENTICATED`, `PERMISSION_DENIED`,
      `RESOURCE_EXHAUSTED` or `OVERLOADED`. `NO_WORKER` refuses the call as `OVERLOADED`. Any other exception counts as
      an exception of the handler.
    - Context variables that an interceptor sets reach the handler, also on a thread, but do not reach a batch.

    To test an interceptor, pass it `IncomingCall("Greeter.greet", context)`, with a context from `Context.for_test`.
    """

    def __init__(self, method: str, context: Context) -> None:
        super().__init__(method)
        self.context = context


WorkerInterceptor = Callable[[IncomingCall, Proceed], Awaitable[None]]


def propagate_metadata(*names: str) -> WorkerInterceptor:
    """Returns an interceptor with which the calls of handlers inherit these entries, marked by the caller or not.

    Callers choose the values, so do not list an entry that other services trust. Raises `ValueError` for a name that
    metadata cannot have.
    """
    for name in names:
        write_fields({name: b""})

    async def propagate(call: IncomingCall, proceed: Proceed) -> None:
        metadata = call.context.metadata
        call.context.propagated.update({name: metadata[name] for name in names if name in metadata})
        await proceed()

    return propagate


class _Stage(Enum):
    ADMITTING = auto()
    PROCEEDED = auto()
    ENDED = auto()


class HandlerChain:
    """Runs `serve` at most once, inside interceptors."""

    def __init__(
        self, interceptors: Sequence[WorkerInterceptor], call: IncomingCall, serve: Callable[[], Awaitable[bytes]]
    ) -> None:
        self._interceptors = interceptors
        self._call = call
        self._serve = serve
        self._stage = _Stage.ADMITTING
        self._outcome: bytes | BaseException | None = None
        self._shown: RpcError | None = None  # Stands for a `Failed` outcome in the interceptors.

    async def run(self) -> bytes:
        """Returns the message of the response. A failure stands even if an interceptor has caught it."""
        try:
            await self._proceed(0)
        except RpcError as error:
            # These statuses promise that the handler has not run.
            if self._stage is _Stage.ADMITTING and error.kind in _REFUSALS:
                raise Failed.because_of(_REFUSALS[error.kind], error) from None
            if error is not self._shown:
                raise
        finally:
            self._stage = _Stage.ENDED
        if self._outcome is None:
            raise RuntimeError("an interceptor has returned without a response: await `proceed()`, or raise an error")
        if isinstance(self._outcome, BaseException):
            raise self._outcome
        return self._outcome

    async def _proceed(self, index: int) -> None:
        if self._stage is not _Stage.ADMITTING:
            raise RuntimeError("cannot run the handler: await `proceed()` once, before the interceptor returns")
        if index < len(self._interceptors):
            await self._interceptors[index](self._call, partial(self._proceed, index + 1))
            return
        self._stage = _Stage.PROCEEDED
        try:
            self._outcome = await self._serve()
        except Failed as failure:
            self._outcome = failure
            self._shown = failure.to_error()
            raise self._shown from None
        except BaseException as error:
            self._outcome = error
            raise
