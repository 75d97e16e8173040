"""Reads how much memory this process may use."""

import os
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path, PurePosixPath

# The folder and the file of the limit, by the controllers of a hierarchy. Version 2 of control groups names none.
_LIMIT_FILES = {"": ("", "memory.max"), "memory": ("memory", "memory.limit_in_bytes")}


def usable_memory(root: Path = Path("/")) -> int | None:
    """Returns the memory of the machine or the limit of the control group in bytes, whichever is lower."""
    return min([*_machine_memory(), *_group_limits(root)], default=None)


def _machine_memory() -> Iterator[int]:
    # Windows has no `sysconf`.
    with suppress(AttributeError, ValueError, OSError):
        if (pages := os.sysconf("SC_PHYS_PAGES")) > 0:
            yield pages * os.sysconf("SC_PAGE_SIZE")


def _group_limits(root: Path) -> Iterator[int]:
    """Yields the limits of this process's groups and their ancestors. A container may see only the topmost one."""
    with suppress(OSError, ValueError):
        for line in (root / "proc/self/cgroup").read_text(encoding="utf-8").splitlines():
            _, controllers, path = line.split(":", 2)
            if controllers not in _LIMIT_FILES:
                continue
            mount, file = _LIMIT_FILES[controllers]
            own = PurePosixPath(path.lstrip("/"))
            for group in (own, *own.parents):
                # A group without a limit has the text `max`.
                with suppress(OSError, ValueError):
                    yield int((root / "sys/fs/cgroup" / mount / group / file).read_bytes())
