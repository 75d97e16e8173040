"""Makes the attempts of a call, as the retry table decides."""

import asyncio
from collections.abc import Callable
from typing import Any, TypeVar

from . import _schemas
from ._attempts import Attempt
from ._call import Call
from ._connection import Connection, before_deadline
from ._errors import BudgetFull, ErrorKind, Executed, LostWorker, RpcError
from ._owner import wrong_user
from ._reconnect import Reconnector
from ._retry import Verdict, verdict_for

A = TypeVar("A", bound=Attempt)


async def perform(
    reconnector: Reconnector,
    call: Call,
    new_attempt: Callable[[Connection, Call], A],
    may_hedge: bool = True,
    sent: A | None = None,
) -> A:
    """Returns the attempt that has succeeded, which the caller must close. Raises the error of the whole call.

    `sent` is a first attempt whose request was already sent.
    """
    while True:
        attempt = sent or new_attempt(reconnector.usable() or await _wait_for_connection(reconnector, call), call)
        try:
            if not sent:
                if not call.owner.admit(attempt.connection.login):
                    raise wrong_user(attempt.connection.login)
                if schema := attempt.connection.differing_schema(call):
                    await _schemas.check(attempt.connection, call, schema)
                await attempt.send()
            sent = None
            call.owner.on_sent()
            is_hedged = may_hedge and call.method.idempotent and attempt.can_repeat
            if is_hedged and await attempt.is_overtaken() and call.count_attempt(Executed.MAYBE):
                break
            attempt.message = await attempt.response()
            return attempt
        except RpcError as error:
            attempt.close()
            if not _repeats(reconnector, attempt, error):
                raise call.failure(error) from error.__cause__
        except BaseException:
            attempt.close()
            raise
    second = asyncio.create_task(perform(reconnector, call, new_attempt, may_hedge=False))
    return await _first_response(attempt, second)


async def _wait_for_connection(reconnector: Reconnector, call: Call) -> Connection:
    try:
        return await before_deadline(call, reconnector.ready(), f"there is no connection to {reconnector.target.name}")
    except RpcError as error:
        raise call.failure(error) from reconnector.failure


def _repeats(reconnector: Reconnector, attempt: Attempt, error: RpcError) -> bool:
    if reconnector.closed.is_set():
        return False
    if _try_renew(attempt, error):
        return attempt.can_repeat
    if not attempt.can_repeat:
        return False
    if isinstance(error, BudgetFull) and attempt.connection.lets_wait_for_memory(attempt.call):
        attempt.call.waits_for_memory = True
        return True
    if isinstance(error, LostWorker):
        return attempt.call.permits_repeat(error)
    if error.kind in (ErrorKind.CONNECTION, ErrorKind.DRAINING):
        # The status of a response can precede the go-away.
        attempt.connection.retire(error)
    # Otherwise, a call is never repeated on the connection that has failed it.
    return attempt.connection.refusal is not None and attempt.call.permits_repeat(error)


def _try_renew(attempt: Attempt, error: RpcError) -> bool:
    """Drains the connection and returns true if the call needs a login that a new connection may have."""
    connection = attempt.connection
    call = attempt.call
    if call.may_have_run or not connection.lacks_login(error) or not call.owner.try_renew(connection.attempted_at):
        return False
    connection.renew()
    return True


async def _first_response(first: A, second: asyncio.Task[A]) -> A:
    """Races an attempt on a silent connection against further ones. If one side fails, the other one decides."""
    response = asyncio.ensure_future(first.response())
    winner = None
    try:
        both: list[asyncio.Future[Any]] = [response, second]
        await asyncio.wait(both, return_when=asyncio.FIRST_COMPLETED)
        first_decides = _is_response(response) if response.done() else not _is_response(second)
        if first_decides:
            first.message = await response
            winner = first
        else:
            winner = await second
        return winner
    except RpcError as error:
        raise first.call.failure(error) from error.__cause__
    finally:
        if winner is not first:
            first.close()
        if winner is None or winner is first:
            second.cancel()
            second.add_done_callback(_close_result)


def _is_response(outcome: asyncio.Future[Any]) -> bool:
    error = outcome.exception()
    if not isinstance(error, RpcError):
        return True
    return error.executed is Executed.YES and verdict_for(error, is_idempotent=True) is Verdict.FAIL


def _close_result(task: asyncio.Task[A]) -> None:
    if not task.cancelled() and not task.exception():
        task.result().close()
