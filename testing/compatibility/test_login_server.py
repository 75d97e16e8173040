"""Logins at the server of `languages login`. The script `languages` adds this file to the tests of a release."""

import pytest
from conftest import failure_of, started

import rpcnet

# Milliseconds since 1970, in the year 2100.
EXPIRY = 4_102_444_800_000


@pytest.fixture(scope="module")
def url():
    with started("languages", "login") as (_, port):
        yield f"ws://127.0.0.1:{port}"


@pytest.fixture(scope="module")
def mail(generate, url):
    return generate("mail", url, "--service", "Mail", "--timeout", "60s")


async def test_refused_client_logs_in_with_a_cookie(mail, url):
    headers = {}
    async with rpcnet.Client(url, rpcnet.Config(websocket_headers=headers)) as client:
        stub = mail.MailClient(client)
        await failure_of(stub.check(owner="ada"), rpcnet.ErrorKind.UNAUTHENTICATED, rpcnet.Executed.NO)
        assert (client.user, client.is_unauthenticated) == (None, True)
        headers["Cookie"] = f"session=ada.{EXPIRY}"
        assert await stub.check(owner="ada") == "ada"
        assert (client.user, client.is_unauthenticated) == ("ada", False)


async def test_stream_runs_as_the_user_of_its_connection(mail, url):
    config = rpcnet.Config(websocket_headers={"Cookie": f"session=bob.{EXPIRY}"})
    async with rpcnet.Client(url, config) as client, mail.MailClient(client).inbox("bob", 0) as items:
        assert await anext(items) == "bob"
