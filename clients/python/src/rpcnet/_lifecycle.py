"""The states of a client, and its pauses between attempts to connect, as docs/FAILURES.md defines them. Does no IO.

All times are in seconds.
"""

from dataclasses import dataclass
from enum import Enum, auto

BACKOFF_MIN = 0.02
BACKOFF_MAX = 10.0
# While a call waits, the pause is at most `BACKOFF_MIN` plus this share of the outage, and at most this time.
_WANTED_SHARE = 1 / 60
_WANTED_MAX = 0.5
# The pauses between the calls of a resumable stream, and between a worker's attempts to register.
REPEAT_MIN = 0.05
REPEAT_MAX = 2.0


class State(Enum):
    CONNECTING = auto()
    READY = auto()
    UNAUTHENTICATED = auto()  # Replaces `READY` if the server has refused the login.
    SILENT = auto()
    DOWN = auto()
    CLOSED = auto()


USABLE_STATES = (State.READY, State.UNAUTHENTICATED)


class Event(Enum):
    CONNECTED = auto()  # An attempt has succeeded.
    UNAUTHENTICATED = auto()  # An attempt has opened a connection whose login the server has refused.
    REFUSED = auto()  # An attempt has failed as it does while a server restarts.
    FAILED = auto()  # An attempt has failed in another way.
    SILENT = auto()
    HEARD = auto()
    LOST = auto()
    DRAINING = auto()
    CLOSE = auto()


class Action(Enum):
    """The treatment of a new call."""

    SEND = auto()
    WAIT = auto()
    TRY = auto()  # The call waits for one attempt to connect.
    FAIL = auto()


def action_for(state: State, wait_for_ready: bool) -> Action:
    match state:
        case State.READY | State.UNAUTHENTICATED:
            return Action.SEND
        case State.CONNECTING | State.SILENT:
            return Action.WAIT
        case State.DOWN:
            return Action.WAIT if wait_for_ready else Action.TRY
        case State.CLOSED:
            return Action.FAIL


class Backoff:
    """Pauses that start at zero, and then double from `shortest` to `longest`."""

    def __init__(self, shortest: float, longest: float) -> None:
        self._shortest = shortest
        self._longest = longest
        self._next = 0.0

    def next_pause(self) -> float:
        pause = self._next
        self._next = min(max(2 * pause, self._shortest), self._longest)
        return pause

    def reset(self) -> None:
        self._next = 0.0

    def on_ended(self, lifetime: float) -> None:
        """Resets the pauses if a connection or a call has outlasted the next one."""
        if lifetime >= self._next:
            self.reset()


@dataclass(frozen=True)
class Pause:
    """The time before the next attempt to connect, without its random part."""

    wanted: float  # While a call waits.
    idle: float


class Lifecycle:
    """The state machine of a client."""

    def __init__(self, now: float, connect_timeout: float) -> None:
        self.state = State.CONNECTING
        self._answering_state = State.READY  # The state to which a silent connection returns.
        self._entered_at = now
        self._outage_started_at = now
        self._connect_timeout = connect_timeout
        self._backoff = Backoff(BACKOFF_MIN, BACKOFF_MAX)

    def on(self, event: Event, now: float) -> None:
        state = self._state_after(event, now)
        if state is self.state:
            return
        if state in USABLE_STATES:
            self._answering_state = state
        if self.state in USABLE_STATES:
            self._backoff.on_ended(now - self._entered_at)
            self._outage_started_at = now
        if state is State.CONNECTING:
            self._outage_started_at = now
        self.state = state
        self._entered_at = now

    def _state_after(self, event: Event, now: float) -> State:
        match self.state, event:
            case (State.CLOSED, _) | (_, Event.CLOSE):
                return State.CLOSED
            case _, Event.CONNECTED:
                return State.READY
            case _, Event.UNAUTHENTICATED:
                return State.UNAUTHENTICATED
            case State.SILENT, Event.HEARD:
                return self._answering_state
            case State.READY | State.UNAUTHENTICATED, Event.SILENT:
                return State.SILENT
            case State.READY | State.UNAUTHENTICATED | State.SILENT, Event.LOST | Event.DRAINING:
                return State.CONNECTING
            case State.CONNECTING, Event.REFUSED:
                may_be_restarting = now < self._outage_started_at + self._connect_timeout
                return State.CONNECTING if may_be_restarting else State.DOWN
            case State.CONNECTING, Event.FAILED:
                return State.DOWN
            case _:
                return self.state

    def next_pause(self, now: float) -> Pause:
        idle = self._backoff.next_pause()
        outage = now - self._outage_started_at
        return Pause(wanted=min(idle, BACKOFF_MIN + outage * _WANTED_SHARE, _WANTED_MAX), idle=idle)
