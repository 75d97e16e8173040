"""Calls the server. Usage: run client.py [HOST:PORT | URL]"""

import asyncio
import os
import sys
import tomllib
from pathlib import Path

from api import GreetingClient, GreetingErrorException, GreetRequest

import rpcnet


async def main(address: str) -> None:
    target = address if "://" in address else f"tcp://{address}"
    async with rpcnet.Client(target, config()) as connection:
        greeting = GreetingClient(connection)
        response = await greeting.greet(GreetRequest(name="Ada"))
        print(response.message)

        # The handler's error arrives with its own type.
        try:
            await greeting.greet(GreetRequest(name=""))
        except GreetingErrorException as failure:
            print(f"refused: {failure.error}")


def config() -> rpcnet.Config:
    """Uses development mode, unless the environment names a settings file or certificates."""
    authority, cert, key = (certificate_path(name) for name in ("ca_cert", "cert", "key"))
    if (authority, cert, key) == (None, None, None) and "RPCNET_CONFIG" not in os.environ:
        return rpcnet.Config(development=True)
    return rpcnet.Config(ca_file=authority, cert_file=cert, key_file=key)


def certificate_path(name: str) -> str | None:
    """Reads a path from its variable, or from a settings file as `rpcnet cert` writes it."""
    variable = os.environ.get(f"RPCNET_CLIENT_{name.upper()}")
    if variable is not None or "RPCNET_CONFIG" not in os.environ:
        return variable
    file = Path(os.environ["RPCNET_CONFIG"])
    match tomllib.loads(file.read_text("utf-8-sig")).get("client", {}).get(name):
        case None:
            return None
        case str(path) | [str(path)]:
            return str(file.parent / path)
        case _:
            sys.exit(f"Error: `{name}` in {file} must be the path of one file")


if __name__ == "__main__":
    try:
        asyncio.run(main(sys.argv[1] if len(sys.argv) > 1 else "127.0.0.1:7443"))
    except (rpcnet.RpcError, OSError, tomllib.TOMLDecodeError) as error:
        sys.exit(f"Error: {error}")
