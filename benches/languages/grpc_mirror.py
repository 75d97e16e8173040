"""Returns each gRPC message over TLS, until stdin closes: `python grpc_mirror.py CERTS`. Prints its port."""

import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc


def echo(message: bytes, _: grpc.ServicerContext) -> bytes:
    return message


def serve(certs: Path) -> None:
    service = grpc.method_handlers_generic_handler("Mirror", {"Echo": grpc.unary_unary_rpc_method_handler(echo)})
    server = grpc.server(ThreadPoolExecutor(1), [service])
    identity = (certs / "server-key.pem").read_bytes(), (certs / "server.pem").read_bytes()
    port = server.add_secure_port("127.0.0.1:0", grpc.ssl_server_credentials([identity]))
    server.start()
    print(port, flush=True)
    sys.stdin.read()
    server.stop(None).wait()


if __name__ == "__main__":
    serve(Path(sys.argv[1]))
