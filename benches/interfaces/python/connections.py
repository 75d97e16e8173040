"""Connects to the servers of both systems, and finds the method for an input."""

from collections.abc import Callable
from typing import Any

import echo_api
import echo_pb2_grpc
import extra_api
import extra_pb2_grpc
import grpc
from bench import Bench, Call
from cases import CASES, message_class
from inputs import INPUTS, SIGNATURE, service_of

import rpcnet

GRPC_OPTIONS = [("grpc.enable_http_proxy", 0)]
# Long enough for a debug build of the server.
TIMEOUT_SECONDS = 300


def our_settings(bench: Bench, listener: str) -> tuple[str, rpcnet.Config]:
    return f"tcp://{bench.address(listener)}", rpcnet.Config(ca_file=bench.ca, timeout=TIMEOUT_SECONDS)


def their_settings(bench: Bench, address: str) -> tuple[str, grpc.ChannelCredentials, list[tuple[str, int]]]:
    return address, grpc.ssl_channel_credentials(bench.ca.read_bytes()), GRPC_OPTIONS


def our_method(client: rpcnet.Client | rpcnet.BlockingClient, name: str) -> Callable[[Any], Any]:
    stubs: dict[str, object]
    if isinstance(client, rpcnet.BlockingClient):
        stubs = {"Echo": echo_api.EchoBlockingClient(client), "Extra": extra_api.ExtraBlockingClient(client)}
    else:
        stubs = {"Echo": echo_api.EchoClient(client), "Extra": extra_api.ExtraClient(client)}
    method: Callable[[Any], Any] = getattr(stubs[service_of(name)], name)
    return method


def their_method(channel: grpc.Channel | grpc.aio.Channel, name: str) -> Callable[[Any], Any]:
    stub = echo_pb2_grpc.EchoStub if service_of(name) == "Echo" else extra_pb2_grpc.ExtraStub
    method: Callable[[Any], Any] = getattr(stub(channel), name.title())
    return method


def raw_grpc_call(channel: grpc.Channel, name: str) -> Call:
    """Returns a call that neither encodes nor decodes, to load a server."""
    service = service_of(name)
    path = f"/{service.lower()}.{service}/{name.title()}"
    if name == "ticks":
        count = message_class(name)(value=INPUTS[name]).SerializeToString()
        return lambda: list(channel.unary_stream(path)(count))
    case, fields = (CASES["records"], {"signature": SIGNATURE}) if name == "signed" else (CASES[name], {})
    request = message_class(name)(value=case.theirs.build(case.value), **fields).SerializeToString()
    return lambda: channel.unary_unary(path)(request)
