"""The frames with which a worker lends its slots to one connection."""

import asyncio
from collections.abc import Hashable
from struct import Struct
from time import monotonic

from . import _frames as wire
from ._errors import Violation
from ._ledger import Claim
from ._mux import Stream
from ._slots import Pool

_POOL = Struct("<IIH")  # The size, the granted slots and the number of methods.
_METHOD_ID = Struct("<Q")
_LOOKUP = Struct(f"<Q{wire.TICKET_BYTES}s")
# An offer or a demand: the pool, the granted or returned slots, and the calls, priority and wait of a claim.
_TRANSFER = Struct("<BIIhI")


class Lending:
    """Announces the pools on a control stream, and sends their offers until `end`."""

    def __init__(self, pools: list[Pool], holder: Hashable, control: Stream) -> None:
        self._pools = pools
        self._holder = holder
        self._control = control
        self._offer_due = asyncio.Event()
        self._stuck = [0] * len(pools)  # As in the last offer of each pool.
        payload = b""
        for pool in pools:
            granted = pool.join(holder, self._offer_due.set)
            payload += _POOL.pack(pool.size, granted, len(pool.method_ids))
            payload += b"".join(map(_METHOD_ID.pack, pool.method_ids))
        control.write(wire.frame(wire.POOLS, payload))
        self._sending = asyncio.create_task(self._send_offers())

    def on_demand(self, payload: bytes) -> None:
        """Raises `Violation` for an invalid frame."""
        number, returned, calls, priority, waited_ms = wire.unpack(_TRANSFER, payload)
        if number >= len(self._pools):
            raise Violation("demand for an unknown pool")
        claim = Claim(calls, priority, monotonic() - waited_ms / 1000) if calls else None
        self._pools[number].on_demand(self._holder, returned, claim)

    def on_lookup(self, payload: bytes) -> None:
        """Answers whether a stream has a slot here. Raises `Violation` for an invalid frame."""
        method_id, ticket = wire.unpack(_LOOKUP, payload)
        calls = (pool.streams.get((method_id, ticket)) for pool in self._pools)
        is_found = any(call and not call.is_stuck() for call in calls)
        self._control.write(wire.frame(wire.LOOKUP, bytes([is_found])))

    def end(self) -> None:
        """Takes the connection's slots back."""
        self._sending.cancel()
        for pool in self._pools:
            pool.leave(self._holder)

    async def _send_offers(self) -> None:
        """Offers coalesce in the ledger, so a peer that does not read cannot make them accumulate."""
        while await self._control.drain():
            await self._offer_due.wait()
            self._offer_due.clear()
            for number, pool in enumerate(self._pools):
                self._send_offer_if_due(number, pool)

    def _send_offer_if_due(self, number: int, pool: Pool) -> None:
        offer = pool.ledger.take_offer(self._holder)
        stuck = pool.stuck_count
        if offer or stuck != self._stuck[number]:
            self._stuck[number] = stuck
            granted, rivals = offer or (0, pool.ledger.rivals_of(self._holder))
            payload = _offer(number, granted, rivals) + (wire.U32.pack(stuck) if stuck else b"")
            self._control.write(wire.frame(wire.OFFER, payload))


def _offer(pool: int, granted: int, rivals: Claim | None) -> bytes:
    if not rivals:
        return _TRANSFER.pack(pool, granted, 0, 0, 0)
    waited_ms = int(max(monotonic() - rivals.since, 0) * 1000)
    return _TRANSFER.pack(pool, granted, min(rivals.calls, wire.U32_MAX), rivals.priority, min(waited_ms, wire.U32_MAX))
