"""The semaphore that limits the calls on a connection."""

import asyncio

import pytest

from rpcnet._permits import Permits


async def waiters_for(permits, count):
    tasks = [asyncio.create_task(permits.acquire()) for _ in range(count)]
    await asyncio.sleep(0)
    return tasks


async def test_permits_go_to_waiters_in_order_before_new_calls():
    permits = Permits(1)
    assert permits.try_acquire()
    first, second = await waiters_for(permits, 2)
    permits.release()
    assert not permits.try_acquire()
    await first
    assert not second.done()
    permits.release()
    await second


@pytest.mark.parametrize("order", ["cancel wait release", "cancel release", "release cancel"])
async def test_cancelled_waiter_neither_loses_nor_adds_a_permit(order):
    permits = Permits(0)
    cancelled, waiting = await waiters_for(permits, 2)
    for step in order.split():
        if step == "cancel":
            cancelled.cancel()
        elif step == "release":
            permits.release()
        else:
            await asyncio.wait([cancelled])
    await waiting
    assert cancelled.cancelled()
    assert not permits.try_acquire()
    permits.release()
    assert permits.try_acquire()
