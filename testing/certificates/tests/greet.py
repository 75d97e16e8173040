"""Makes one call. Usage: greet.py HOST:PORT CA [CERT KEY]"""

import asyncio
import ssl
import sys

from api import GreetingClient, GreetRequest

import rpcnet


async def main(address: str, ca: str, cert: str | None = None, key: str | None = None) -> None:
    # The runtime starts from the default context.
    assert ssl.create_default_context().verify_flags & ssl.VERIFY_X509_STRICT, "this Python is not strict"
    config = rpcnet.Config(ca_file=ca, cert_file=cert, key_file=key)
    async with rpcnet.Client(f"tcp://{address}", config) as connection:
        response = await GreetingClient(connection).greet(GreetRequest(name="Python"))
        print(response.message)


asyncio.run(main(*sys.argv[1:]))
