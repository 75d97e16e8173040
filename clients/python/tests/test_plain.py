"""Methods without an error type, against testing/languages."""


import pytest
from conftest import parse_targets, started

import rpcnet


@pytest.fixture(scope="module")
def server(directory):
    with started("languages", "plain", TMPDIR=str(directory)) as (_, line):
        yield parse_targets(line)


@pytest.fixture(scope="module")
def lamp(generate, server):
    return generate("lamp", server["tcp"].removeprefix("tcp://"), "--service", "Lamp")


@pytest.fixture
def stub(lamp, server):
    with rpcnet.BlockingClient(server["tcp"], rpcnet.Config(ca_file=server["ca"])) as client:
        yield lamp.LampBlockingClient(client)


def test_plain_values_arrive(stub):
    assert stub.toggle() is None
    assert stub.brightness() == 7
    assert list(stub.fade(3)) == [2, 1, 0]


def test_unexpected_error_has_a_class_and_no_internal_text(lamp, stub):
    assert [name for name in dir(lamp) if name.endswith("Exception")] == ["HandlerErrorException"]
    with pytest.raises(lamp.HandlerErrorException) as raised:
        stub.dim("secret")
    assert raised.value.error_class is rpcnet.ErrorClass.INTERNAL
    assert raised.value.error.message == "the handler failed: see the log of the server"
