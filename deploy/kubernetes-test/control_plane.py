"""Starts Kubernetes' own components for one node, in namespaces without a route to other hosts."""

import json
import os
import secrets
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any
from urllib.request import ProxyHandler, Request, build_opener

NODE_IP = "10.244.0.1"
PROXY_PORT = 8001
OPENER = build_opener(ProxyHandler({}))

NETWORK = f"""
mount --make-rprivate /; mount -t tmpfs run /run; ip link set lo up
ip link add node type bridge; ip addr add {NODE_IP}/32 dev node; ip link set node up
ip route add default dev node; echo 1 > /proc/sys/net/ipv4/ip_forward
openssl req -x509 -newkey rsa:2048 -nodes -keyout key.pem -out cert.pem -subj /CN=kubernetes \
  -addext subjectAltName=IP:{NODE_IP} 2> /dev/null
"""

# The slowest cache that clusters have by default.
COREFILE = f""".:53 {{
    bind {NODE_IP}
    kubernetes cluster.local {{
        endpoint http://127.0.0.1:{PROXY_PORT}
        ttl 30
    }}
    cache 30
}}
"""

COMPONENTS = [
    (
        "kube-controller-manager --kubeconfig=admin.conf --secure-port=0 --leader-elect=false --root-ca-file=cert.pem"
        " --service-account-private-key-file=key.pem --controllers=*,-node-lifecycle-controller"
        " --flex-volume-plugin-dir=plugins"
    ),
    "kube-scheduler --kubeconfig=admin.conf --secure-port=0 --leader-elect=false",
    # Zero leaves the kernel's settings unchanged.
    (
        "kube-proxy --kubeconfig=admin.conf --hostname-override=node --proxy-mode=nftables --cluster-cidr=10.244.0.0/16"
        " --conntrack-max-per-core=0 --conntrack-tcp-timeout-established=0 --conntrack-tcp-timeout-close-wait=0"
        " --oom-score-adj=0"
    ),
    "coredns -conf Corefile",
]


def isolate() -> None:
    """Continues this program in namespaces of its own. Its children end with it."""
    if os.getpid() != 1:
        namespaces = ["--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]
        os.execvp("unshare", ["unshare", *namespaces, sys.executable, *sys.argv])


def shell(script: str) -> str:
    return subprocess.run(["sh", "-ec", script], check=True, stdout=subprocess.PIPE, text=True).stdout


def wait_until(what: str, condition: Callable[[], object], seconds: float = 120) -> None:
    deadline = time.time() + seconds
    while not condition():
        assert time.time() < deadline, f"timed out waiting until {what}"
        time.sleep(0.5)


def api(path: str, method: str = "GET", body: object = None) -> Any:
    kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
    data = None if body is None else json.dumps(body).encode()
    request = Request(f"http://127.0.0.1:{PROXY_PORT}/api/v1/{path}", data, {"Content-Type": kind}, method=method)
    with OPENER.open(request, timeout=60) as response:
        return json.load(response)


def is_serving() -> bool:
    try:
        return bool(api("namespaces/default"))
    except OSError:
        return False


def start_program(command: str) -> None:
    words = command.split()
    with Path(f"{words[0]}.log").open("w") as log:
        subprocess.Popen(words, stdout=log, stderr=log)


def start() -> None:
    """Starts the components, with their files and logs in the current folder."""
    shell(NETWORK)
    token = secrets.token_hex()
    Path("tokens.csv").write_text(f"{token},admin,1,system:masters\n")
    Path("Corefile").write_text(COREFILE)
    cluster = {"server": f"https://{NODE_IP}:6443", "certificate-authority": "cert.pem"}
    config = {
        "clusters": [{"name": "test", "cluster": cluster}],
        "users": [{"name": "admin", "user": {"token": token}}],
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": "admin"}}],
        "current-context": "test",
    }
    Path("admin.conf").write_text(json.dumps(config))
    os.environ |= {"KUBECONFIG": str(Path("admin.conf").resolve()), "KUBECACHEDIR": "cache", "NO_PROXY": "*"}
    start_program("etcd --data-dir /run/etcd")
    start_program(
        f"kube-apiserver --etcd-servers=http://127.0.0.1:2379 --bind-address={NODE_IP} --advertise-address={NODE_IP}"
        " --tls-cert-file=cert.pem --tls-private-key-file=key.pem --token-auth-file=tokens.csv"
        " --authorization-mode=RBAC --service-account-issuer=https://kubernetes --service-account-key-file=cert.pem"
        " --service-account-signing-key-file=key.pem --service-cluster-ip-range=10.96.0.0/16"
        " --disable-admission-plugins=TaintNodesByCondition"
    )
    start_program(f"kubectl proxy --port={PROXY_PORT}")
    wait_until("the API server runs", is_serving)
    resources = {"cpu": "64", "memory": "64Gi", "pods": "100"}
    status = {
        "addresses": [{"type": "InternalIP", "address": NODE_IP}],
        "allocatable": resources,
        "capacity": resources,
        "conditions": [{"type": "Ready", "status": "True"}],
    }
    api("nodes", "POST", {"metadata": {"name": "node", "labels": {"kubernetes.io/hostname": "node"}}})
    api("nodes/node/status", "PATCH", {"status": status})
    for component in COMPONENTS:
        start_program(component)
