"""Makes the attempts of a call, as the retry table decides."""

import asyncio
from collections.abc import Callable
from time import monotonic
from typing import Any, Generic, TypeVar

from . import _schemas
from ._attempts import Attempt, ignore_error
from ._call import Call
from ._connection import Connection, before_deadline
from ._connection_source import ConnectionSource
from ._errors import BudgetFull, ErrorKind, LostWorker, RpcError
from ._owner import wrong_user
from ._retry import Next
from ._watch import Health

A = TypeVar("A", bound=Attempt)
# The connections that have failed a call, but have continued to take other calls.
Avoided = tuple[Connection, ...]


async def perform(
    reconnector: ConnectionSource, call: Call, new_attempt: Callable[[Connection, Call], A], sent: A | None = None
) -> A:
    """Returns the attempt that has succeeded, which the caller must close. Raises the error of the whole call.

    `sent` is a first attempt whose request was already sent.
    """
    attempts = call.attempts
    race: _Race[A] | None = None  # An attempt needs no task until it is overtaken.
    avoided: Avoided = ()
    try:
        while True:
            outcome = None
            if race and race.running:
                attempt, outcome = await race.next_finished(avoided)
            else:
                attempt = sent or new_attempt(
                    reconnector.usable(avoided) or await _next_connection(reconnector, call), call
                )
                attempts.on_sent()
            try:
                if outcome:
                    attempt.message = outcome.result()
                    return attempt
                if not sent:
                    await _send(attempt)
                sent = None
                call.owner.on_sent()
                if attempts.may_start_another() and attempt.can_repeat and await attempt.is_overtaken():
                    race = _Race(reconnector, new_attempt, attempt)
                    continue
                attempt.message = await attempt.response()
                return attempt
            except RpcError as error:
                attempt.close()
                is_open = not reconnector.closed.is_set()
                is_remedied = is_open and (_try_renew(attempt, error) or _try_wait_for_memory(attempt, error))
                if is_open and not is_remedied and _must_avoid(attempt, error):
                    avoided += (attempt.connection,)
                step = attempts.on_failed(
                    error,
                    has_connection=is_open and attempt.can_repeat and _has_other_connection(reconnector, avoided),
                    is_remedied=is_remedied,
                    is_late=monotonic() >= call.start_deadline,
                )
                if step is Next.END:
                    raise attempts.failure(error) from error.__cause__
            except BaseException:
                attempt.close()
                raise
    finally:
        attempts.on_stopped()
        if race:
            race.cancel()


class _Race(Generic[A]):
    """The attempts of a call that run at the same time, because the earlier ones have been silent."""

    def __init__(self, reconnector: ConnectionSource, new_attempt: Callable[[Connection, Call], A], first: A) -> None:
        self.running: dict[A, asyncio.Future[bytes]] = {first: asyncio.ensure_future(first.response())}
        self._reconnector = reconnector
        self._new_attempt = new_attempt
        self._call = first.call

    async def next_finished(self, avoided: Avoided) -> tuple[A, asyncio.Future[bytes]]:
        """Removes and returns the next attempt that has an outcome. Meanwhile, starts others when they are due."""
        attempts = self._call.attempts
        while True:
            for attempt, outcome in self.running.items():
                if outcome.done():
                    return attempt, self.running.pop(attempt)
            if not attempts.may_start_another():
                await asyncio.wait(self.running.values(), return_when=asyncio.FIRST_COMPLETED)
            elif connection := self._alternative(avoided):
                attempt = self._new_attempt(connection, self._call)
                attempts.on_sent()
                self.running[attempt] = asyncio.create_task(_exchange(attempt))
            else:
                await self._wait_for_outcome_or_alternative(avoided)

    def cancel(self) -> None:
        for attempt, outcome in self.running.items():
            outcome.cancel()
            outcome.add_done_callback(ignore_error)
            attempt.close()

    def _alternative(self, avoided: Avoided) -> Connection | None:
        """Returns the connection for a further attempt, if all running ones are overdue."""
        is_due = all(attempt.connection.watch.health is Health.OVERDUE for attempt in self.running)
        return self._reconnector.usable(avoided) if is_due else None

    async def _wait_for_outcome_or_alternative(self, avoided: Avoided) -> None:
        alternative = asyncio.create_task(self._reconnector.until(lambda: self._alternative(avoided)))
        events: list[asyncio.Future[Any]] = [alternative, *self.running.values()]
        try:
            await asyncio.wait(events, return_when=asyncio.FIRST_COMPLETED)
        finally:
            alternative.cancel()


def _has_other_connection(reconnector: ConnectionSource, avoided: Avoided) -> bool:
    """Returns whether a further attempt has a connection, or can wait for one that replaces the avoided ones."""
    return all(connection.refusal for connection in avoided) or reconnector.usable(avoided) is not None


async def _next_connection(reconnector: ConnectionSource, call: Call) -> Connection:
    server = reconnector.target.name if reconnector.target else "a director that has accepted the worker"
    try:
        return await before_deadline(call, reconnector.ready(), f"there is no connection to {server}")
    except RpcError as error:
        raise call.attempts.failure(error) from reconnector.failure


async def _send(attempt: Attempt) -> None:
    connection = attempt.connection
    call = attempt.call
    if not call.owner.admit(connection.login):
        raise wrong_user(connection.login)
    if schema := connection.differing_schema(call):
        await _schemas.check(connection, call, schema)
    await attempt.send()


async def _exchange(attempt: Attempt) -> bytes:
    await _send(attempt)
    return await attempt.response()


def _try_renew(attempt: Attempt, error: RpcError) -> bool:
    """Drains the connection and returns true if the call needs a login that a new connection may have."""
    connection = attempt.connection
    call = attempt.call
    if call.attempts.may_have_run or not connection.lacks_login(error):
        return False
    if not call.owner.try_renew(connection.attempted_at):
        return False
    connection.renew()
    return True


def _try_wait_for_memory(attempt: Attempt, error: RpcError) -> bool:
    """Makes further attempts wait for the server's memory and returns true, if the call lacks it and may wait."""
    if not isinstance(error, BudgetFull) or not attempt.connection.lets_wait_for_memory(attempt.call):
        return False
    attempt.call.waits_for_memory = True
    return True


def _must_avoid(attempt: Attempt, error: RpcError) -> bool:
    """Returns whether the connection has failed the call, but takes other calls. Retires it if the error says so."""
    if isinstance(error, LostWorker):
        return False
    if attempt.can_repeat and error.kind in (ErrorKind.CONNECTION, ErrorKind.DRAINING):
        # The status of a response can precede the go-away.
        attempt.connection.retire(error)
    return attempt.connection.refusal is None
