"""Returns each gRPC message over TLS, until stdin closes: `python grpc_mirror.py CERTS`. Prints its port."""

import itertools
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc
import values_pb2 as pb

# The length of each stream.
ITEMS = 2_000


def echo(message: bytes, _: grpc.ServicerContext) -> bytes:
    return message


def repeat(message: bytes, _: grpc.ServicerContext) -> Iterator[bytes]:
    return itertools.repeat(message, ITEMS)


def join(messages: Iterator[bytes], _: grpc.ServicerContext) -> bytes:
    """Returns a `Blob` with one byte for each message."""
    return pb.Blob(value=bytes(sum(1 for _ in messages))).SerializeToString()


def serve(certs: Path) -> None:
    methods: dict[str, grpc.RpcMethodHandler[bytes, bytes]] = {
        "Echo": grpc.unary_unary_rpc_method_handler(echo),
        "Repeat": grpc.unary_stream_rpc_method_handler(repeat),
        "Join": grpc.stream_unary_rpc_method_handler(join),
    }
    service = grpc.method_handlers_generic_handler("Mirror", methods)
    server = grpc.server(ThreadPoolExecutor(1), [service])
    identity = (certs / "server-key.pem").read_bytes(), (certs / "server.pem").read_bytes()
    port = server.add_secure_port("127.0.0.1:0", grpc.ssl_server_credentials([identity]))
    server.start()
    print(port, flush=True)
    sys.stdin.read()
    server.stop(None).wait()


if __name__ == "__main__":
    serve(Path(sys.argv[1]))
