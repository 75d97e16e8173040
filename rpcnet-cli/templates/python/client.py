"""Calls the server. Usage: run client.py [HOST:PORT]"""

import asyncio
import os
import sys

from api import GreetingClient, GreetingErrorException, GreetRequest

import rpcnet


async def main(address: str) -> None:
    async with rpcnet.Client(f"tcp://{address}", config()) as connection:
        greeting = GreetingClient(connection)
        response = await greeting.greet(GreetRequest(name="Ada"))
        print(response.message)

        # The handler's error arrives with its own type.
        try:
            await greeting.greet(GreetRequest(name=""))
        except GreetingErrorException as failure:
            print(f"refused: {failure.error}")


def config() -> rpcnet.Config:
    """Uses development mode, unless the environment names an authority."""
    if "RPCNET_CLIENT_CA_CERT" not in os.environ:
        return rpcnet.Config(development=True)
    return rpcnet.Config(
        ca_file=os.environ["RPCNET_CLIENT_CA_CERT"],
        cert_file=os.environ.get("RPCNET_CLIENT_CERT"),
        key_file=os.environ.get("RPCNET_CLIENT_KEY"),
    )


if __name__ == "__main__":
    try:
        asyncio.run(main(sys.argv[1] if len(sys.argv) > 1 else "127.0.0.1:7443"))
    except rpcnet.RpcError as error:
        sys.exit(f"Error: {error}")
