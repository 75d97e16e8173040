"""Decides which connections hold the slots of a pool, as docs/WIRE.md defines it. Does no IO."""

from collections.abc import Hashable
from dataclasses import dataclass, replace
from enum import Enum, auto
from math import inf

# How often the holders of idle slots are checked while others wait, in seconds.
CHECK_INTERVAL = 0.5
# The priority with which surplus slots are recalled. It precedes every call.
RECALL_PRIORITY = 32767


@dataclass(frozen=True)
class Claim:
    """Waiting calls: their number, and the priority and the arrival of the first one."""

    calls: int
    priority: int
    since: float

    def rank(self) -> tuple[int, float]:
        """Returns a key by which the most urgent claim sorts first."""
        return -self.priority, self.since


class _Activity(Enum):
    ACTIVE = auto()
    IDLE = auto()  # The connection had an idle slot at the last check, and has done nothing since.
    SILENT = auto()  # It has not returned that slot. Its slots do not count as held.


@dataclass(slots=True)
class _Account:
    held: int = 0
    running: int = 0
    claim: Claim | None = None
    activity: _Activity = _Activity.ACTIVE
    granted: int = 0  # Since the last offer.
    rivals: Claim | None = None  # The claims of the other connections, as in the last or the next offer.
    is_offer_due: bool = False

    def counted_held(self) -> int:
        return 0 if self.activity is _Activity.SILENT else self.held


class Ledger:
    """The holders of a pool's slots, and the claims to them. `settle` must follow each change."""

    def __init__(self, size: int) -> None:
        self._size = size
        self._accounts: dict[Hashable, _Account] = {}
        self._lingering = 0  # The slots whose work has outlived its call.

    def resize(self, size: int) -> None:
        """Sets the number of slots to lend. Surplus ones are recalled."""
        self._size = size

    def join(self, holder: Hashable) -> int:
        """Grants the free slots to a new connection, and returns their number."""
        free = self._free()
        self._active(holder).held = free
        return free

    def leave(self, holder: Hashable) -> None:
        """Ends the slots and the claim of a connection. Its running calls still count."""
        self._accounts[holder] = _Account(running=self._active(holder).running)

    def on_demand(self, holder: Hashable, returned: int, claim: Claim | None) -> None:
        """Takes slots back, and replaces the claim of a connection."""
        account = self._active(holder) if returned else self._accounts.setdefault(holder, _Account())
        # A client cannot return slots of which it has not been told.
        account.held = max(account.held - returned, account.granted)
        account.claim = claim
        account.is_offer_due |= returned > 0 and account.held > 0

    def start_call(self, holder: Hashable) -> None:
        self._active(holder).running += 1

    def end_call(self, holder: Hashable) -> None:
        self._active(holder).running -= 1

    def linger(self, holder: Hashable) -> None:
        """Ends a call whose work continues until `end_lingering`."""
        self.end_call(holder)
        self._lingering += 1

    def end_lingering(self) -> None:
        self._lingering -= 1

    def has_claims(self) -> bool:
        return any(account.claim for account in self._accounts.values())

    def check(self) -> None:
        """Finds the silent holders. Is due after each `CHECK_INTERVAL` while there are claims."""
        for account in self._accounts.values():
            if account.held > account.running:
                account.activity = _Activity.IDLE if account.activity is _Activity.ACTIVE else _Activity.SILENT

    def settle(self) -> list[Hashable]:
        """Grants the free slots, and returns the connections for which an offer is due."""
        if self._is_uncontested():
            return []
        self._accounts = {holder: it for holder, it in self._accounts.items() if it.held or it.running or it.claim}
        claims = [(account, claim) for account in self._accounts.values() if (claim := account.claim)]
        claims.sort(key=lambda entry: entry[1].rank())
        served = self._grant(claims)
        self._update_rivals(claims[served:])
        return [holder for holder, account in self._accounts.items() if account.is_offer_due]

    def take_offer(self, holder: Hashable) -> tuple[int, Claim | None] | None:
        """Returns the granted slots and the rivals of a connection, if an offer is due."""
        account = self._accounts.get(holder)
        if not account or not account.is_offer_due:
            return None
        offer = (account.granted, account.rivals)
        account.granted = 0
        account.is_offer_due = False
        return offer

    def rivals_of(self, holder: Hashable) -> Claim | None:
        """Returns the rivals of a connection, as in its last offer."""
        account = self._accounts.get(holder)
        return account.rivals if account else None

    def _is_uncontested(self) -> bool:
        """Returns whether one connection holds the whole pool, and nothing is due. This spares most calls the rest."""
        if len(self._accounts) != 1 or self._lingering:
            return False
        [account] = self._accounts.values()
        return account.held == self._size and not (account.claim or account.rivals or account.is_offer_due)

    def _grant(self, claims: list[tuple[_Account, Claim]]) -> int:
        """Grants the free slots to the first claims, and returns how many claims got some."""
        free = self._free()
        for index, (account, claim) in enumerate(claims):
            if not free:
                return index
            granted = free if index + 1 == len(claims) else min(free, claim.calls)
            free -= granted
            account.held += granted
            account.granted += granted
            account.claim = None
            account.activity = _Activity.ACTIVE
            account.is_offer_due = True
        return len(claims)

    def _update_rivals(self, claims: list[tuple[_Account, Claim]]) -> None:
        surplus = self._lingering + sum(account.counted_held() for account in self._accounts.values()) - self._size
        for account in self._accounts.values():
            if account.held:
                others = [claim for claimant, claim in claims if claimant is not account]
                rivals = Claim(surplus, RECALL_PRIORITY, since=inf) if surplus > 0 else _combined(others)
                account.is_offer_due |= account.rivals != rivals
                account.rivals = rivals

    def _free(self) -> int:
        used = sum(max(account.counted_held(), account.running) for account in self._accounts.values())
        return max(self._size - self._lingering - used, 0)

    def _active(self, holder: Hashable) -> _Account:
        account = self._accounts.get(holder) or self._accounts.setdefault(holder, _Account())
        account.activity = _Activity.ACTIVE
        return account


def _combined(ranked: list[Claim]) -> Claim | None:
    return replace(ranked[0], calls=sum(claim.calls for claim in ranked)) if ranked else None
