"""Serves the model as a worker: `serve_rpcnet.py DIRECTOR`."""

import asyncio
import os
import sys
from types import SimpleNamespace

from embedder import EmbedderServer
from workload import BATCH_SIZE, load

import rpcnet

service = EmbedderServer(SimpleNamespace(embed=rpcnet.batched(max_size=BATCH_SIZE)(load())))
config = rpcnet.Config(development=True)
asyncio.run(rpcnet.Worker(f"worker-{os.getpid()}", sys.argv[1], [service], config, slots=2 * BATCH_SIZE).run())
