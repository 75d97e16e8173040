"""The state that all connections of a worker share: its handlers, its pools of slots, its load and its memory."""

import asyncio
import logging
from collections.abc import Callable, Iterable, Mapping
from typing import Any

from ._batching import batch_size_of, submitter_of
from ._budget import Budget
from ._call import Method, Service
from ._config import DEFAULT_MAX_CALLS, Config
from ._handler_chain import WorkerInterceptor
from ._order import Estimate
from ._places import place_of
from ._slots import Pool
from ._stuck import AbandonedWork

log = logging.getLogger("rpcnet")
# A key is a name or a tuple of names. Key types are invariant, so that union would refuse a `dict[str, int]`.
Slots = int | Mapping[Any, int]
_THREADS_MAX = 64
_SLOTS_MAX = 1 << 20
# These limits keep the list of the pools within one frame.
_POOLS_MAX = 256
_POOLED_METHODS_MAX = 1024
_PUBLIC_SERVICES = ("rpcnet.Health", "rpcnet.Schema")


class Handler:
    """The function of a method, with its place and its slots."""

    def __init__(self, method: Method[Any], function: Callable[..., Any]) -> None:
        self.method = method
        self.function = function
        self.service = method.name.rpartition(".")[0]
        self.is_public = self.service in _PUBLIC_SERVICES
        self.has_logged_refusal = False  # Whether the log has a caller that `allow` does not list.
        self.place = place_of(function, method.streams_responses)
        self.submit = submitter_of(function)
        self.pool: Pool | None = None
        # Limits a plain function without a `pool`. It is never lent.
        self.threads = Pool(_THREADS_MAX)
        self.estimate = Estimate()  # The time for which a call needs its slot or thread.


class Host:
    """The services of a worker or client. Raises `ValueError` if `slots` or `Config.public` does not fit them."""

    def __init__(
        self, services: Iterable[Service], config: Config, slots: Slots | None = None, stuck_after: float | None = None
    ) -> None:
        self.handlers: dict[int, Handler] = {}
        self.interceptors: list[WorkerInterceptor] = []
        self.pools: list[Pool] = []
        self.unanswered = 0
        self.budget = Budget(config)
        self.abandoned = AbandonedWork(stuck_after)
        # The handler of a `no_cancel` method can outlast its connection.
        self.tasks: set[asyncio.Task[None]] = set()
        for service in services:
            for method, function in service.handlers:
                if method.id in self.handlers:
                    raise ValueError("a method has two handlers: add each service once")
                self.handlers[method.id] = Handler(method, function)

        # A client without services can share its settings with a worker.
        if self.handlers and config.public:
            self._make_public(config)

        if isinstance(slots, Mapping):
            for names, size in slots.items():
                self._add_pool(size, self._select("slots", [names] if isinstance(names, str) else names))
        elif slots is not None:
            self._add_pool(slots, list(self.handlers.values()))
        others = [handler for handler in self.handlers.values() if not handler.pool]
        if others and config.max_calls < DEFAULT_MAX_CALLS:
            self._add_pool(config.max_calls, others)
        if len(self.pools) > _POOLS_MAX or sum(len(pool.method_ids) for pool in self.pools) > _POOLED_METHODS_MAX:
            raise ValueError(f"invalid `slots`: the limits are {_POOLS_MAX} pools and {_POOLED_METHODS_MAX} methods")

    def has_stuck_pool(self) -> bool:
        pools = (handler.pool or handler.threads for handler in self.handlers.values())
        return self.abandoned.has_stuck_batch() or any(pool.stuck_count == pool.size for pool in pools)

    def _make_public(self, config: Config) -> None:
        for handler in self._select("public", config.public):
            handler.is_public = True
        if not config.trusted_directors:
            raise ValueError("`public` is set, but the other methods are not protected: set `trusted_directors`")

    def _select(self, setting: str, names: Iterable[str]) -> list[Handler]:
        selected = []
        for name in names:
            found = [it for it in self.handlers.values() if name in (it.method.name, it.service)]
            if not found:
                known = ", ".join(handler.method.name for handler in self.handlers.values())
                reason = f"no service or method is named {name!r}; the methods are {known}"
                raise ValueError(f"invalid `{setting}`: {reason}")
            selected += found
        return selected

    def _add_pool(self, size: int, handlers: list[Handler]) -> None:
        if not isinstance(size, int) or not 0 < size <= _SLOTS_MAX or not handlers:
            raise ValueError(f"invalid `slots`: a pool needs a method, and a whole number from 1 to {_SLOTS_MAX}")
        pool = Pool(size, [handler.method.id for handler in handlers])
        self.pools.append(pool)
        for handler in handlers:
            name = handler.method.name
            if handler.pool:
                raise ValueError(f"invalid `slots`: {name} is named twice; a method has one pool")
            handler.pool = pool
            if size < (batch_size := batch_size_of(handler.function)):
                log.warning("the batches of %s never fill: raise its %d slots to at least %d", name, size, batch_size)
