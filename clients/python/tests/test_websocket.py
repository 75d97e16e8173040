"""WebSocket through ordinary infrastructure: gateways, HTTP proxies, and proxies that end TLS."""

import asyncio
import base64
import importlib.metadata
import socket
import ssl
from contextlib import suppress
from dataclasses import replace
from urllib.parse import urlsplit

import pytest
import trustme
from conftest import failure_of, until
from relay import Relay

import rpcnet
from rpcnet import ErrorKind, Executed
from rpcnet._proxy import proxy_for
from rpcnet._target import Target


@pytest.fixture(autouse=True)
def environment(monkeypatch):
    for name in ("http_proxy", "https_proxy", "all_proxy", "no_proxy"):
        monkeypatch.delenv(name, raising=False)
        monkeypatch.delenv(name.upper(), raising=False)
    return monkeypatch


def answering(status, requests):
    """Returns a prelude that answers one HTTP request. It forwards the connection after the status 200."""

    def prelude(client):
        request = b""
        while not request.endswith(b"\r\n\r\n") and (part := client.recv(4096)):
            request += part
        requests.append(request)
        client.sendall(b"HTTP/1.1 %d Status\r\nContent-Length: 0\r\n\r\n" % status)
        return status == 200

    return prelude


async def test_upgrade_has_a_user_agent_and_own_headers(targets):
    agent = f"rpcnet-python/{importlib.metadata.version('rpcnet')}"
    for headers, lines in [
        ({"x-api-key": "secret"}, ["x-api-key: secret", f"User-Agent: {agent}"]),
        ({"user-agent": "shop"}, ["user-agent: shop"]),
    ]:
        config = rpcnet.Config(websocket_headers=headers)
        with Relay(targets["ws"]) as relay:
            async with rpcnet.Client(relay.target, config):
                request = bytes(relay.links[0].sent).split(b"\r\n\r\n")[0].decode()
        assert set(lines) <= set(request.split("\r\n"))
        assert request.lower().count("user-agent") == 1
        assert "secret" not in repr(config)


@pytest.mark.parametrize("status", [404, 502, 503])
async def test_calls_wait_while_a_gateway_answers_for_a_restarting_server(api, targets, status):
    requests = []
    with Relay(targets["ws"]) as relay:
        async with rpcnet.Client(relay.target) as connection:
            relay.prelude = answering(status, requests)
            relay.cut()
            await until(lambda: not connection.is_connected)
            call = asyncio.create_task(api.BehaviourClient(connection).echo(b"a"))
            await until(lambda: len(requests) > 3)
            relay.prelude = lambda client: True
            assert await call == b"a"


async def test_calls_do_not_wait_for_a_gateway_that_denies_access(api, targets):
    with Relay(targets["ws"]) as relay:
        async with rpcnet.Client(relay.target, rpcnet.Config(connect_timeout=600)) as connection:
            relay.prelude = answering(403, [])
            relay.cut()
            await until(lambda: not connection.is_connected)
            error = await failure_of(api.BehaviourClient(connection).echo(b""), ErrorKind.PROTOCOL, Executed.NO)
            assert "HTTP 403" in str(error)


async def test_proxy_of_the_environment_tunnels_and_resolves_the_name(api, targets, config, environment):
    resolve = socket.getaddrinfo

    def resolve_only_loopback(host, *rest, **named):
        assert host == "127.0.0.1"
        return resolve(host, *rest, **named)

    environment.setattr(socket, "getaddrinfo", resolve_only_loopback)
    requests = []
    config = replace(config, server_name="localhost")
    with Relay(targets["wss"]) as proxy:
        environment.setenv("HTTPS_PROXY", f"http://ada:s%40cret@127.0.0.1:{proxy.port}")
        proxy.prelude = answering(200, requests)
        async with rpcnet.Client("wss://server.test/rpc", config) as connection:
            assert await api.BehaviourClient(connection).echo(b"a") == b"a"
        proxy.prelude = answering(407, requests)
        error = await failure_of(rpcnet.Client("wss://server.test", config).__aenter__(), ErrorKind.PROTOCOL)
    assert requests[0].startswith(b"CONNECT server.test:443 HTTP/1.1\r\n")
    assert b"Proxy-Authorization: Basic " + base64.b64encode(b"ada:s@cret") in requests[0]
    assert "HTTP 407" in str(error)
    assert "cret" not in str(error)


def test_proxy_of_the_environment_has_exceptions(environment, caplog):
    environment.setenv("HTTPS_PROXY", "proxy.test:3128")
    environment.setenv("NO_PROXY", "inner.test")
    assert proxy_for(Target("wss://server.test"), None).port == 3128
    assert proxy_for(Target("wss://server.test"), "http://other.test:8080").port == 8080
    assert proxy_for(Target("wss://server.test"), "") is None
    for target in ("wss://a.inner.test", "wss://localhost", "wss://[::1]", "ws://server.test", "tcp://server.test:1"):
        assert proxy_for(Target(target), None) is None
    environment.setenv("HTTPS_PROXY", "socks5://ada:secret@proxy.test")
    assert proxy_for(Target("wss://server.test"), None) is None
    assert "ignored" in caplog.text
    assert "secret" not in caplog.text


async def test_tls_12_is_accepted_only_on_request_and_only_for_websocket(api, targets):
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    trustme.CA().issue_cert("localhost").configure_cert(context)
    context.maximum_version = ssl.TLSVersion.TLSv1_2
    forwarded = asyncio.Event()

    async def copy(reader, writer):
        with suppress(OSError):
            while data := await reader.read(1 << 16):
                writer.write(data)
        writer.transport.abort()

    async def forward(reader, writer):
        server_reader, server_writer = await asyncio.open_connection("127.0.0.1", urlsplit(targets["ws"]).port)
        await asyncio.gather(copy(reader, server_writer), copy(server_reader, writer))
        forwarded.set()

    strict = rpcnet.Config(development=True)
    lenient = replace(strict, websocket_tls12=True)
    async with await asyncio.start_server(forward, "127.0.0.1", 0, ssl=context) as proxy:
        address = f"127.0.0.1:{proxy.sockets[0].getsockname()[1]}"
        for client in (rpcnet.Client(f"wss://{address}", strict), rpcnet.Client(f"tcp://{address}", lenient)):
            with pytest.raises(rpcnet.RpcError, match="cannot connect"):
                await client.__aenter__()
        async with rpcnet.Client(f"wss://{address}", lenient) as connection:
            assert await api.BehaviourClient(connection).echo(b"a") == b"a"
        await forwarded.wait()
