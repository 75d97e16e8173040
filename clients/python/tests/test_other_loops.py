"""Streams that are used on another event loop than the one that has started them."""

import asyncio
from typing import Any

from conftest import failure_of

import rpcnet


async def test_wait_for_an_item_fails_with_advice(api: Any, targets: dict[str, str]) -> None:
    async with rpcnet.Client(targets["unix"]) as client, api.BehaviourClient(client).numbers(9, 1, 0) as items:
        assert await anext(items) == 0
        error = await asyncio.to_thread(asyncio.run, failure_of(anext(items), rpcnet.ErrorKind.CONFIGURATION))
        assert "another event loop" in str(error)


async def test_closing_wakes_the_reader(api: Any, targets: dict[str, str]) -> None:
    # In this mode, the loop refuses operations of other threads that would not wake it.
    asyncio.get_running_loop().set_debug(True)
    async with rpcnet.Client(targets["unix"]) as client, api.BehaviourClient(client).numbers(9, 1, 0) as items:
        assert await anext(items) == 0
        reader = asyncio.create_task(failure_of(anext(items), rpcnet.ErrorKind.CANCELLED))
        await asyncio.sleep(0)
        await asyncio.to_thread(asyncio.run, items.aclose())
        await reader
