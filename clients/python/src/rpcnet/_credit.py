"""The credit of the streaming calls in one direction of a connection, as docs/WIRE.md defines it.

This package obeys credit, and grants none: its connections have no window that unread streams could fill.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from struct import Struct

from . import _frames as wire
from ._mux import QUEUED_BYTES, UNLIMITED, Stream

# The limit of a stream of requests before its first grant.
FIRST_LIMIT = 16 << 10
# A larger request follows a size frame, because the server grants it only as a whole.
UNANNOUNCED_BYTES_MAX = 8 << 10
_GRANT = Struct("<QQB")  # The stream's id, its limit and the flags.
_AWAITED = 0x01


class Credits:
    """Applies the credit frames of a control stream, and sends reports on it."""

    def __init__(self, control: Stream) -> None:
        self._control = control
        self._senders: dict[int, tuple[Stream, Callable[[], None]]] = {}
        self._allowance = 0
        self._borrower: Stream | None = None  # The stream that uses the allowance.

    @contextmanager
    def obeyed_by(
        self, stream: Stream, first_limit: int | None, on_grant: Callable[[], None] = lambda: None
    ) -> Iterator[None]:
        """Applies the grants for a stream that has sent nothing yet. Without `first_limit`, it needs no credit."""
        stream.granted = UNLIMITED if first_limit is None else first_limit
        self._senders[stream.id] = (stream, on_grant)
        try:
            yield
        finally:
            del self._senders[stream.id]
            if self._borrower is stream:
                self._borrower = None

    def on_grant(self, payload: bytes) -> None:
        """Raises `Violation` for an invalid frame. Ignores a stream whose call has ended."""
        stream_id, limit, _ = wire.unpack(_GRANT, payload)
        if stream_id not in self._senders:
            return
        stream, on_grant = self._senders[stream_id]
        if self._borrower is stream and limit >= self._allowance:
            self._borrower = None
        stream.grant(limit)
        on_grant()

    def on_allowance(self, payload: bytes) -> None:
        """Raises `Violation` for an invalid frame."""
        self._allowance = wire.unpack(wire.U32, payload)[0]

    def borrow_allowance(self, stream: Stream) -> None:
        """Lends the allowance to a stream whose data exceeds its limit, unless another stream uses it."""
        if stream.granted < self._allowance and not self._borrower:
            self._borrower = stream
            stream.grant(self._allowance)

    def answer_probe(self, stream: Stream) -> None:
        """Tells the server that the application awaits the next response."""
        self._report(stream, _AWAITED)

    def report_progress(self, stream: Stream) -> None:
        """Tells the caller that the handler still reads the requests."""
        self._report(stream, 0)

    def _report(self, stream: Stream, flags: int) -> None:
        # A peer that does not read must not make reports accumulate. One for each stream is far below this size.
        if len(self._control.outbox) <= QUEUED_BYTES:
            self._control.write(wire.frame(wire.CREDIT, _GRANT.pack(stream.id, 0, flags)))
