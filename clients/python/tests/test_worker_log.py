"""The lines that a worker logs about its directors."""

from types import SimpleNamespace

from conftest import until
from relay import Relay

import rpcnet
from rpcnet._director_log import DirectorLog


async def test_each_join_loss_and_drain_has_one_line(api, targets, config, caplog):
    def lines():
        return [line for line in caplog.messages if line.startswith("logger ")]

    caplog.set_level("INFO", "rpcnet")
    services = [api.CallbackServer(SimpleNamespace(shout=str.upper))]
    with Relay(targets["ws"]) as relay:
        target = f"ws://127.0.0.1:{relay.port}"
        async with rpcnet.Worker("logger", target, services, config) as worker:
            await worker.ready()
            # Otherwise, the cut could also fail a call of the worker.
            await until(lambda: len(worker._tasks) == 1)
            relay.cut()
            await until(lambda: lines()[-1].endswith(" again"))
    assert [line.partition(": ")[0] for line in lines() if "cannot register" not in line] == [
        f"logger is registered with the director {target}",
        f"logger has lost the director {target}",
        f"logger is registered with the director {target} again",
        "logger is draining, with 0 calls in flight",
    ]


async def test_flapping_director_causes_few_lines_and_the_last_is_true(caplog, monkeypatch):
    caplog.set_level("INFO", "rpcnet")
    monkeypatch.setattr("rpcnet._director_log._PERIOD", 0)
    log = DirectorLog("w", "d")
    for _ in range(100):
        log.registered()
        log.lost("reset")
    log.registered()
    assert len(caplog.messages) == 10
    await until(lambda: len(caplog.messages) > 10)
    log.lost("reset")
    assert caplog.messages[10:] == [
        "w is registered with the director d again (the latest of 191 lines that were held back)",
        "w has lost the director d: reset",
    ]
