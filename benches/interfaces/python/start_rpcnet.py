"""Makes one call with rpcnet: `start_rpcnet.py ADDRESS CA`."""

import sys

import echo_api

import rpcnet

address, ca = sys.argv[1:]
with rpcnet.BlockingClient(f"tcp://{address}", rpcnet.Config(ca_file=ca)) as client:
    echo_api.EchoBlockingClient(client).text("a")
