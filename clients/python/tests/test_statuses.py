"""The errors for the statuses of responses."""

from rpcnet import ErrorKind, Executed
from rpcnet._errors import Status, from_status
from rpcnet._retry import Verdict, resumes_after, verdict_for


def test_a_stopped_server_counts_as_a_lost_connection():
    error = from_status(Status.STOPPED)
    assert (error.kind, error.executed) == (ErrorKind.CONNECTION, Executed.MAYBE)
    assert verdict_for(error, is_idempotent=True) is Verdict.RETRY
    assert verdict_for(error, is_idempotent=False) is Verdict.FAIL
    assert from_status(Status.DISCARDED).executed is Executed.YES


def test_absent_worker_has_its_own_kind_and_is_retried_like_an_overload():
    error = from_status(Status.OVERLOADED, b"web-1 is offline", forwarded=b"\x09")
    assert (error.kind, error.executed) == (ErrorKind.NO_WORKER, Executed.NO)
    assert str(error) == "the director has no worker for the call (web-1 is offline)"
    assert verdict_for(error, is_idempotent=False) is Verdict.RETRY
    assert resumes_after(error)


def test_absent_worker_needs_both_the_status_and_the_flag():
    assert from_status(Status.OVERLOADED, forwarded=b"\x01").kind is ErrorKind.OVERLOADED
    assert from_status(Status.PERMISSION_DENIED, forwarded=b"\x09").kind is ErrorKind.PERMISSION_DENIED
