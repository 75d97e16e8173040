"""Hosts in network namespaces, with a name for their seeds. Needs root, `ip`, `nft` and `openssl`."""

import os
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from pathlib import Path

SETUP = """
mount --make-rprivate /; mount -t tmpfs run /run; ip link set lo up
touch /run/hosts; echo 'hosts: files' > /run/nss
mount --bind /run/hosts /etc/hosts; mount --bind /run/nss /etc/nsswitch.conf
ip link add lan type bridge; ip link set lan up
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout /run/key.pem -out /run/cert.pem \
  -subj /CN=shards.test -addext subjectAltName=DNS:shards.test -addext basicConstraints=CA:FALSE 2> /dev/null
"""
ETHERNET_HEADER_BYTES = 14


def shell(script: str) -> str:
    return subprocess.run(["sh", "-ec", script], check=True, stdout=subprocess.PIPE, text=True).stdout


def isolate() -> None:
    """Continues this program in namespaces of its own. Its children end with it."""
    if os.getpid() != 1:
        namespaces = ["--net", "--mount", "--pid", "--fork", "--kill-child"]
        os.execvp("unshare", ["unshare", *namespaces, sys.executable, *sys.argv])
    shell(SETUP)


def wait_until(what: str, condition: Callable[[], object], seconds: float = 60) -> None:
    deadline = time.time() + seconds
    while not condition():
        assert time.time() < deadline, f"timed out waiting until {what}"
        time.sleep(0.02)


@dataclass
class Line:
    time: float
    kind: str
    words: list[str]


class Host:
    """A program on a new host with a new address."""

    count = 0
    running: list["Host"] = []  # noqa: RUF012

    def __init__(self, program: Path, kind: str, name: str, *arguments: str) -> None:
        Host.count += 1
        self.name = name
        self.namespace = f"host{Host.count}"
        self.ip = f"10.9.0.{Host.count}"
        self.lines: list[Line] = []
        shell(f"""ip netns add {self.namespace}
            ip link add {self.namespace} master lan up type veth peer name eth0 netns {self.namespace}""")
        self.shell(f"ip addr add {self.ip}/24 dev eth0; ip link set eth0 up; ip link set lo up")
        command = ["nsenter", f"--net=/run/netns/{self.namespace}", str(program), kind, name, self.ip, *arguments]
        self.process = subprocess.Popen(command, stdout=subprocess.PIPE, text=True)
        threading.Thread(target=self.read, daemon=True).start()
        Host.running.append(self)

    def read(self) -> None:
        for line in self.process.stdout or []:
            at, kind, *words = line.split()
            self.lines.append(Line(float(at), kind, words))

    def shell(self, script: str) -> str:
        return shell(f"nsenter --net=/run/netns/{self.namespace} sh -ec '{script}'")

    def said(self, kind: str, since: float = 0) -> list[Line]:
        return [line for line in self.lines if line.kind == kind and line.time >= since]

    def members(self) -> int:
        states = self.said("state")
        return int(states[-1].words[0]) if states else 0

    def sent_bytes(self) -> int:
        """Returns the size of the IP packets that the host has sent."""
        size, packets = self.shell("ip -s link show eth0 | tail -1").split()[:2]
        return int(size) - ETHERNET_HEADER_BYTES * int(packets)

    def stop(self) -> None:
        self.process.send_signal(signal.SIGTERM)
        self.process.wait()

    def lose_power(self) -> None:
        shell(f"ip link set {self.namespace} nomaster")
        self.process.kill()
        self.process.wait()


def publish(seeds: Iterable[Host]) -> float:
    """Gives the name of the seeds these addresses, and returns the time."""
    Path("/run/hosts").write_text("".join(f"{seed.ip} seeds.test\n" for seed in seeds))
    return time.time()
