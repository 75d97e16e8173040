"""The application's code around outgoing calls."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from math import inf
from time import monotonic
from typing import Generic, TypeVar

from ._attempts import Attempt
from ._call import Call
from ._errors import ErrorKind, Executed, RpcError, expired
from ._intercepted import InterceptedCall, Proceed
from ._target import Target

A = TypeVar("A", bound=Attempt)


class OutgoingCall(InterceptedCall):
    """A call, as an interceptor sees it. Entries that are added to `metadata` replace those of the stub.

    `method` is the method's name. Entries in `metadata` reach the server, and a director also passes the entries in
    `propagated` on to its workers.

    An interceptor is an `async def` that takes this object and `proceed`. It runs once around a call with all its
    retries, and again around each resumption of a stream. `await proceed()` returns when the response has arrived or
    the stream has started. After a failure, awaiting it again sends the call again, within the same deadline. For a
    call with a stream of requests, it raises the same error instead.
    """

    def __init__(self, method: str, target: Target | None = None) -> None:
        super().__init__(method)
        self._target = target
        self.metadata: dict[str, str | bytes] = {}
        self.propagated: dict[str, str | bytes] = {}  # Directors pass these on. They replace only inherited entries.


Interceptor = Callable[[OutgoingCall, Proceed], Awaitable[None]]


class Chain(Generic[A]):
    """Runs `send` inside interceptors, for one call or resumption."""

    def __init__(
        self, interceptors: Sequence[Interceptor], call: Call, target: Target | None, send: Callable[[], Awaitable[A]]
    ) -> None:
        self.outgoing = OutgoingCall(call.method.name, target)
        self._interceptors = interceptors
        self._call = call
        self._send = send
        self._attempt: A | None = None
        self._failure: Exception | None = None
        self._turn = asyncio.Lock()
        self._timeout = asyncio.timeout(None)  # It runs between the attempts, which have their own timers.

    async def run(self) -> A:
        """Returns the attempt that has succeeded. The caller must close it, and end `outgoing`."""
        try:
            await self._run_in_time()
            if self._attempt:
                return self._attempt
            message = "an interceptor has returned without sending the call: await `proceed()`, or raise an error"
            raise self._failure or RpcError(ErrorKind.CONFIGURATION, self._executed(), message)
        except BaseException as error:
            if self._attempt:
                self._attempt.close()
            self.outgoing._end(error)
            raise

    async def _run_in_time(self) -> None:
        try:
            async with self._timeout:
                self._expire_at(self._call.start_deadline)
                await self._proceed(0)
        except TimeoutError:
            if not self._timeout.expired():
                raise
            raise expired(self._executed(), "an interceptor has not returned") from None

    async def _proceed(self, index: int) -> None:
        if index < len(self._interceptors):
            await self._interceptors[index](self.outgoing, partial(self._proceed, index + 1))
            return
        async with self._turn:
            if not self._attempt:
                await self._send_once()

    async def _send_once(self) -> None:
        call = self._call
        if self._failure and call.method.requests:
            # Requests that were taken from their source cannot be sent again.
            raise self._failure
        if monotonic() >= call.start_deadline:
            raise expired(self._executed(), "the request was not sent")
        if self._failure or self.outgoing.metadata or self.outgoing.propagated:
            call.inherit(self.outgoing.propagated)
            call.renew_metadata(self.outgoing.metadata)
        self._expire_at(inf)
        try:
            self._attempt = await self._send()
        except asyncio.CancelledError:
            self._note_failure(RpcError(ErrorKind.CANCELLED, Executed.MAYBE, "an interceptor has cancelled the call"))
            raise
        except Exception as error:
            self._note_failure(error)
            raise
        finally:
            self._expire_at(call.deadline if call.method.requests else call.start_deadline)

    def _note_failure(self, error: Exception) -> None:
        self._failure = error
        self._call.attempts.may_have_run |= not isinstance(error, RpcError) or error.executed is not Executed.NO

    def _expire_at(self, deadline: float) -> None:
        loop_time = asyncio.get_running_loop().time() + deadline - monotonic()
        self._timeout.reschedule(loop_time if deadline < inf else None)

    def _executed(self) -> Executed:
        if self._attempt:
            return Executed.YES
        return Executed.MAYBE if self._call.attempts.may_have_run else Executed.NO
