"""A clock that jumps to the next timer whenever the event loop is idle."""

import asyncio
import sys
import time
from contextlib import contextmanager
from math import ceil

import pytest

# Each iteration of the loop takes this time, so that rounding cannot keep a timer from becoming due.
_TICK = 1e-6


@contextmanager
def virtual_time():
    """Replaces the clock of the running loop and of the package. It waits for no thread and no other process."""
    loop = asyncio.get_running_loop()
    select = loop._selector.select
    now = ceil(time.monotonic())

    def select_or_jump(timeout):
        nonlocal now
        events = select(0)
        now += _TICK + (0 if events else timeout)
        return events

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(loop._selector, "select", select_or_jump)
        patch.setattr(loop, "time", lambda: now)
        for name, module in list(sys.modules.items()):
            if name.startswith("rpcnet.") and hasattr(module, "monotonic"):
                patch.setattr(module, "monotonic", loop.time)
        yield
