"""The errors for the statuses of responses."""

from rpcnet import ErrorKind, Executed
from rpcnet._errors import Status, from_status
from rpcnet._retry import Verdict, verdict_for


def test_a_stopped_server_counts_as_a_lost_connection():
    error = from_status(Status.STOPPED)
    assert (error.kind, error.executed) == (ErrorKind.CONNECTION, Executed.MAYBE)
    assert verdict_for(error, is_idempotent=True) is Verdict.RETRY
    assert verdict_for(error, is_idempotent=False) is Verdict.FAIL
    assert from_status(Status.DISCARDED).executed is Executed.YES
