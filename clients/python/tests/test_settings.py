"""Settings of TLS that cannot be meant as typed."""

import pytest

from rpcnet import Config, ErrorKind, RpcError
from rpcnet._target import Target
from rpcnet._tls import Tls

TARGET = Target("tcp://localhost:7443")


@pytest.mark.parametrize(
    ("config", "expected"),
    [
        (Config(ca_file="file:///missing/ca.pem"), "`ca_file` is a URL"),
        (Config(cert_file="https://ada:hunter2@vault.example/a"), "`cert_file` is a URL"),
        (Config(ca_file="~/ca.pem"), "write the full path"),
        (Config(server_name="https://api.example"), "without a scheme"),
        (Config(server_name="api.example:7443"), "without a scheme"),
    ],
)
def test_the_error_names_the_cause(config, expected):
    with pytest.raises(RpcError, match=expected) as failure:
        Tls(TARGET, config)
    assert failure.value.kind is ErrorKind.CONFIGURATION
    assert "hunter2" not in str(failure.value)


def test_addresses_and_unverified_names_are_accepted():
    Tls(TARGET, Config(server_name="2001:db8::7"))
    Tls(TARGET, Config(server_name="localhost:7443", development=True))
