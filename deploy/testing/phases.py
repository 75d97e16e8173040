"""The faults, with the alerts that each of them must trigger."""

import json
import os
import socket

from .cluster import NODES, WORKERS, changed, compose, container, in_network_of, is_ready, separate, write_changes
from .images import KIT
from .metrics import Observation, number, wait_for_alerts, wait_until_calm
from .shell import check, run, wait

SECRETS = KIT / "secrets"


def update(folder):
    """Replaces all containers, one after the other. Not even calls that must not be repeated may fail."""
    with Observation(expected=[], methods=".*"):
        for node in NODES:
            compose("up", "--detach", "--no-deps", "--force-recreate", node)
            wait(f"{node} is ready", lambda: is_ready(node), 30)


def kill(folder):
    """Kills a worker and a director."""
    interrupt(["worker-1", "director-1"], "kill", "start")


def pause(folder):
    """Suspends a worker and a director, which then continue with the state from before."""
    interrupt(["worker-2", "director-2"], "pause", "unpause")


def partition(folder):
    """Divides the cluster into halves. The load generator is in the first one."""
    halves = ["director-1", "worker-1", "worker-2", "load"], ["director-2", "worker-3", "worker-4"]
    with Observation(expected=["RpcnetClusterIsDivided", "RpcnetNodeFailed"]):
        separate(*halves)
        wait_for_alerts("RpcnetClusterIsDivided", "RpcnetNodeFailed")
        for node in halves[0] + halves[1]:
            in_network_of(node, "iptables", "--wait", "--flush")
        wait_until_calm()


def overload(folder):
    """Limits two workers to one call at a time. Clients send refused calls to the others."""
    slow = {"LOOKUP_MS": "200"}
    limited = {**slow, "RPCNET_SERVER_MAX_CONCURRENT_CALLS": "1"}
    services = {**dict(zip(WORKERS, [limited, limited, slow, slow])), "load": {"CALLS_PER_SECOND": "50"}}
    changes = write_changes(folder, {name: {"environment": variables} for name, variables in services.items()})
    alerts = ["RpcnetCallsAreRetried", "RpcnetServerRefuses"]
    with changed(services, changes), Observation(expected=alerts, methods="none"):
        wait_for_alerts(*alerts)


def certificate(folder):
    """Gives the load generator a certificate that expires in a day, and does not permit orders."""
    create_certificate(folder / "certificate", "reports.internal", days=1)
    files = {"RPCNET_CLIENT_CERT": "/certificate/cert.pem", "RPCNET_CLIENT_KEY": "/certificate/key.pem"}
    load = {"environment": files, "volumes": [f"{folder}/certificate:/certificate:ro"]}
    alerts = ["RpcnetCallersAreDenied", "RpcnetCertificateExpires"]
    with changed(["load"], write_changes(folder, {"load": load})), Observation(expected=alerts):
        wait_for_alerts(*alerts)


def stall(folder):
    """Makes all calls of the workers take longer than their timeout, as if a database had stalled."""
    changes = write_changes(folder, {worker: {"environment": {"LOOKUP_MS": "15000"}} for worker in WORKERS})
    alerts = ["RpcnetCallsAreSlow", "RpcnetCallsFail", "RpcnetWorkerEjected"]
    with changed(WORKERS, changes), Observation(expected=alerts, methods="none"):
        wait_for_alerts(*alerts)


def outage(folder):
    """Stops all workers."""
    alerts = ["RpcnetNoWorkers", "RpcnetProcessDown"]
    with Observation(expected=alerts, methods="none"):
        compose("stop", *WORKERS)
        wait_for_alerts(*alerts)
        compose("start", *WORKERS)


def regions(folder):
    """Kills all workers of one region. The director of this region then uses the other one."""
    western = 'sum(rate(rpc_server_call_duration_seconds_count{instance=~"worker-[34]"}[5s]))'
    with changed(NODES, KIT / "regions.yaml"):
        wait_until_calm()
        with Observation(expected=["RpcnetNodeFailed", "RpcnetProcessDown"]):
            compose("stop", "director-2")
            wait("calls stay in the eastern region", lambda: number(western) == 0, 30)
            run("docker", "kill", container("worker-1"), container("worker-2"))
            wait("calls move to the western region", lambda: number(western) > 50, 30)
            wait_for_alerts("RpcnetNodeFailed", "RpcnetProcessDown")
            compose("start", "director-2", "worker-1", "worker-2")
            wait_until_calm()


def logs(folder):
    """Ships the logs of a worker to a collector."""
    with socket.create_server(("127.0.0.1", 0)) as collector:
        collector.settimeout(30)
        os.environ["LOG_COLLECTOR"] = f"tcp://127.0.0.1:{collector.getsockname()[1]}"
        with changed(["worker-1"], KIT / "logs.yaml"):
            connection, _ = collector.accept()
            connection.settimeout(30)
            line = connection.makefile().readline()
        check(json.loads(line[line.index("{"):])["message"] == "started", f"unexpected line: {line}")


def interrupt(nodes, stop, start):
    """Stops nodes with one command of Docker, and starts them with another one."""
    containers = [container(node) for node in nodes]
    with Observation(expected=["RpcnetNodeFailed", "RpcnetProcessDown"]):
        run("docker", stop, *containers)
        wait_for_alerts("RpcnetNodeFailed", "RpcnetProcessDown")
        run("docker", start, *containers)
        wait_until_calm()


def create_certificate(folder, name, days):
    """Creates a client certificate, issued by the CA of the cluster."""
    folder.mkdir(mode=0o755)
    key, request = folder / "key.pem", folder / "request.pem"
    run("openssl", "req", "-new", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes",
        "-subj", f"/CN={name}", "-addext", f"subjectAltName=DNS:{name}", "-addext", "extendedKeyUsage=clientAuth",
        "-keyout", str(key), "-out", str(request))
    run("openssl", "x509", "-req", "-in", str(request), "-CA", str(SECRETS / "ca.pem"),
        "-CAkey", str(SECRETS / "ca-key.pem"), "-days", str(days), "-copy_extensions", "copy",
        "-out", str(folder / "cert.pem"))
    # The containers run as another user.
    key.chmod(0o644)


ALL = [update, kill, pause, partition, overload, certificate, stall, outage, regions, logs]
PHASES = {phase.__name__: phase for phase in ALL}
# The phases of the short test.
QUICK = ["update", "kill", "pause", "partition"]
