"""Workers whose directors are behind a host name. Each relay is an address of the director of testing/languages."""

import asyncio
import logging
import socket
from types import SimpleNamespace

import pytest
from conftest import until
from relay import Relay

import rpcnet


class Dns:
    """Resolves `localhost` to the `relays`, and fails if there is none."""

    def __init__(self):
        self.relays = []
        self.lookups = 0
        self._resolve = socket.getaddrinfo

    def __call__(self, host, port, *arguments, **options):
        if host != "localhost":
            return self._resolve(host, port, *arguments, **options)
        self.lookups += 1
        if not (relays := self.relays):
            raise socket.gaierror("the name service is down")
        return [(socket.AF_INET, socket.SOCK_STREAM, 0, "", ("127.0.0.1", relay.port)) for relay in relays]

    async def answer(self, *relays):
        self.relays = relays
        applied = self.lookups + 3
        await until(lambda: self.lookups >= applied)


@pytest.fixture
def dns(monkeypatch):
    monkeypatch.setattr(socket, "getaddrinfo", Dns())
    monkeypatch.setattr("rpcnet._worker._LOOKUP_INTERVAL", 0.02)
    monkeypatch.setattr("rpcnet._worker._LOOKUP_INTERVAL_MIN", 0.01)
    return socket.getaddrinfo


def named_worker(api, config, name, scheme="tcp", shout=str.upper):
    services = [api.CallbackServer(SimpleNamespace(shout=shout))]
    return rpcnet.Worker(name, f"{scheme}://localhost:1", services, config, tags={"test": name}, slots=1)


def registrations(worker):
    return sum(1 for it in worker._directors if it.lease and it.lease.is_valid())


def warnings(caplog):
    return [record.getMessage() for record in caplog.records if record.levelno >= logging.WARNING]


@pytest.mark.parametrize("scheme", ["tcp", "ws"])
async def test_worker_joins_all_addresses_and_keeps_them_during_an_outage(api, targets, config, dns, caplog, scheme):
    with Relay(targets[scheme]) as one, Relay(targets[scheme]) as two:
        dns.relays = [one, two, two]
        async with named_worker(api, config, f"all-{scheme}", scheme) as worker:
            await until(lambda: registrations(worker) == 2)
            await dns.answer()
            assert registrations(worker) == len(worker._directors) == 2
            assert ["the name service is down" in line for line in warnings(caplog)] == [True]
            async with rpcnet.Client(targets["unix"]) as client:
                assert await api.BehaviourClient(client).call_worker(f"test=all-{scheme}", "a") == "A"
        assert all(b"localhost" in relay.links[0].sent for relay in (one, two))


async def test_worker_leaves_a_removed_address_after_its_calls(api, targets, config, dns):
    runs = []

    async def move(text):
        runs.append(text)
        await dns.answer(new)
        await worker.ready()
        return text

    with Relay(targets["tcp"]) as old, Relay(targets["tcp"]) as new:
        dns.relays = [old]
        async with named_worker(api, config, "moved", shout=move) as worker, rpcnet.Client(targets["unix"]) as client:
            await worker.ready()
            assert await api.BehaviourClient(client).call_worker("test=moved", "a") == "a"
            await until(lambda: len(worker._directors) == 1 and old.links[0].ended.is_set())
            assert await api.BehaviourClient(client).call_worker("test=moved", "b") == "b"
    assert runs == ["a", "b"]


async def test_unused_address_is_reported_only_if_all_fail(api, targets, config, dns, caplog):
    with Relay(targets["tcp"]) as unused, Relay(targets["tcp"]) as used:
        await asyncio.to_thread(unused.stop)
        dns.relays = [unused, used]
        async with named_worker(api, config, "quiet") as worker:
            await worker.ready()
            await until(lambda: worker._directors[0].reconnector.failure)
            await dns.answer(unused, used)
            assert warnings(caplog) == []
            await dns.answer(unused)
            await until(lambda: "cannot register" in caplog.text)
            unused.start()
            await worker.ready()
