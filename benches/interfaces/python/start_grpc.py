"""Makes one call with grpcio: `start_grpc.py ADDRESS CA`."""

import sys

import echo_pb2
import echo_pb2_grpc
import grpc

address, ca = sys.argv[1:]
with open(ca, "rb") as file:
    credentials = grpc.ssl_channel_credentials(file.read())
with grpc.secure_channel(address, credentials, [("grpc.enable_http_proxy", 0)]) as channel:
    echo_pb2_grpc.EchoStub(channel).Text(echo_pb2.TextValue(value="a"))
