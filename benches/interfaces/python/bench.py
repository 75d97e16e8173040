"""The settings of a run, its interleaved rounds, and their times."""

import json
import resource
import subprocess
import sys
import time
from collections import defaultdict
from collections.abc import Callable, Container, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from statistics import median

Call = Callable[[], object]
Clock = Callable[[], float]

# A turn ends after this CPU time, or after this elapsed time.
TURN_SECONDS, MAX_TURN_SECONDS = 0.03, 1


def clock_of(pid: int) -> Clock:
    """Returns the CPU time of another process, with the clock that Linux's `clock_getcpuclockid` returns."""
    return lambda: time.clock_gettime(~pid << 3 | 2)


def clock_of_children() -> float:
    """Returns the CPU time of all child processes that have ended."""
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def turn(call: Call, clock: Clock) -> float:
    """Repeats a call for one turn, and returns its mean time."""
    start, calls, end = clock(), 0, time.monotonic() + MAX_TURN_SECONDS
    while not calls or (clock() - start < TURN_SECONDS and time.monotonic() < end):
        call()
        calls += 1
    return (clock() - start) / calls


@dataclass
class Bench:
    root: Path
    binaries: Path
    server: Path
    server_pid: int
    ports: dict[str, int]
    rounds: int
    names: list[str]
    # For each input and system, the seconds of a call in each round. The first round only warms up.
    times: dict[tuple[str, str], list[float]] = field(default_factory=lambda: defaultdict(list))

    @property
    def certs(self) -> Path:
        return self.root / "certs"

    @property
    def ca(self) -> Path:
        return self.certs / "ca.pem"

    def address(self, listener: str) -> str:
        return f"127.0.0.1:{self.ports[listener]}"

    def selected(self, names: Container[str]) -> list[str]:
        return [name for name in self.names if name in names]

    def compare(self, name: str, systems: Mapping[str, Call], clocks: Mapping[str, Clock] | None = None) -> None:
        """Lets the systems take turns. By default, the CPU time of this process counts."""
        for _ in range(self.rounds + 1):
            for system, call in systems.items():
                self.times[name, system].append(turn(call, clocks[system] if clocks else time.process_time))
        print(name, {system: f"{self.median(name, system) * 1e3:.3f} ms" for system in systems}, file=sys.stderr)

    def collect(self, *command: str | Path) -> None:
        """Runs a program that prints the input, the system and the seconds of each turn."""
        for line in subprocess.check_output(command).splitlines():
            name, system, seconds = json.loads(line)
            self.times[name, system].append(seconds)

    def median(self, name: str, system: str) -> float:
        return median(self.times[name, system][1:])

    def ratio(self, name: str, ours: str, theirs: str) -> float | None:
        """Returns the median of the rounds' ratios, if both systems have had the input."""
        if (name, ours) not in self.times or (name, theirs) not in self.times:
            return None
        rounds = zip(self.times[name, ours][1:], self.times[name, theirs][1:], strict=True)
        return median(own / other for own, other in rounds)


def print_table(head: list[str], rows: list[list[str]]) -> None:
    lines = [f"| {' | '.join(cells)} |" for cells in (head, *rows)]
    print(lines[0], "|" + "---|" * len(head), *lines[1:], "", sep="\n")
