"""A stand-in for the kubelet, which would change the settings and cgroups of the host.

Each pod has one process, with its own network namespace, root folder and user. It gets its variables, secrets, probes,
`preStop` sleep and signals as the manifest says. Resource limits, seccomp and network policies have no effect.
"""

import base64
import itertools
import re
import shutil
import subprocess
import threading
import time
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import Any
from urllib.error import HTTPError

from control_plane import NODE_IP, OPENER, api, shell

STEP_SECONDS = 0.25
SECRET_SYNC_SECONDS = 2


@dataclass
class Image:
    root: Path
    entrypoint: str

    @staticmethod
    def of(root: Path, programs: dict[str, Path]) -> "Image":
        """Collects programs and their libraries. The first program is the entrypoint."""
        for path, program in programs.items():
            (root / path.lstrip("/")).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(program, root / path.lstrip("/"))
            shell(f"ldd {program} | grep -o '/lib[^ ]*' | xargs cp --dereference --parents --target-directory {root}")
        return Image(root, next(iter(programs)))


class Pod:
    def __init__(self, manifest: Any, image: Image, number: int) -> None:
        self.manifest = manifest
        self.container = manifest["spec"]["containers"][0]
        self.name: str = manifest["metadata"]["name"]
        self.namespace: str = manifest["metadata"]["namespace"]
        self.path = f"namespaces/{self.namespace}/pods/{self.name}"
        self.image = image
        self.link = f"pod{number}"
        self.ip = f"10.244.1.{number}"
        self.root = Path("pods", self.name).resolve()
        self.log = Path(f"{self.name}.log").resolve()
        self.is_ready = False
        self.is_deleted = False  # It is gone from the API server.
        self.has_ended = False
        self.fails_readiness = False
        self.exits = 0  # The number of times that its process has ended by itself, or has failed its probes.
        self.secrets: dict[str, Any] = {}

    def run(self) -> None:
        self.connect()
        self.create_root()
        self.environment = self.read_environment()
        while not self.is_stopping():
            self.run_container()
        shell(f"ip link del {self.link}; ip netns del {self.link}")
        shutil.rmtree(self.root)
        self.report(is_ready=False, phase="Succeeded")
        with suppress(HTTPError):
            api(self.path, "DELETE", {"gracePeriodSeconds": 0})
        self.has_ended = True

    def is_stopping(self) -> bool:
        return self.is_deleted or "deletionTimestamp" in self.manifest["metadata"]

    def connect(self) -> None:
        shell(f"""ip netns add {self.link}; ip link add {self.link} up type veth peer name eth0 netns {self.link}
            ip addr add {NODE_IP}/32 dev {self.link}; ip route add {self.ip} dev {self.link}
            ip -n {self.link} addr add {self.ip} peer {NODE_IP} dev eth0
            ip -n {self.link} link set eth0 up; ip -n {self.link} link set lo up
            ip -n {self.link} route add default via {NODE_IP}""")

    def create_root(self) -> None:
        shell(f"mkdir -p pods; cp -al {self.image.root} {self.root}; mkdir -p {self.root}/etc")
        search = f"{self.namespace}.svc.cluster.local svc.cluster.local cluster.local"
        (self.root / "etc/resolv.conf").write_text(f"nameserver {NODE_IP}\nsearch {search}\noptions ndots:5\n")
        (self.root / "etc/hosts").write_text(f"127.0.0.1 localhost\n::1 localhost\n{self.ip} {self.name}\n")
        (self.root / "etc/nsswitch.conf").write_text("hosts: files dns\n")
        self.sync_secrets()

    def sync_secrets(self) -> None:
        """Replaces all files of a secret at once, through a link."""
        volumes = {volume["name"]: volume for volume in self.manifest["spec"].get("volumes", [])}
        for mount in self.container.get("volumeMounts", []):
            secret = volumes[mount["name"]]["secret"]
            data = api(f"namespaces/{self.namespace}/secrets/{secret['secretName']}")["data"]
            if self.secrets.get(mount["name"]) == data:
                continue
            self.secrets[mount["name"]] = data
            folder = self.root / mount["mountPath"].lstrip("/")
            version = folder / f"..{time.time()}"
            version.mkdir(parents=True)
            for name, value in data.items():
                (version / name).write_bytes(base64.b64decode(value))
                shutil.chown(version / name, group=self.manifest["spec"]["securityContext"]["fsGroup"])
                (version / name).chmod(secret["defaultMode"])
                if not (folder / name).is_symlink():
                    (folder / name).symlink_to(f"..data/{name}")
            (folder / "..next").symlink_to(version.name)
            (folder / "..next").replace(folder / "..data")

    def read_environment(self) -> dict[str, str]:
        variables: dict[str, str] = {}
        for source in self.container.get("envFrom", []):
            variables |= api(f"namespaces/{self.namespace}/configmaps/{source['configMapRef']['name']}")["data"]
        fields = {"status.podIP": self.ip, "metadata.name": self.name}
        for entry in self.container.get("env", []):
            if "valueFrom" in entry:
                variables[entry["name"]] = fields[entry["valueFrom"]["fieldRef"]["fieldPath"]]
            else:
                variables[entry["name"]] = re.sub(r"\$\((\w+)\)", lambda name: variables[name[1]], entry["value"])
        return variables

    def start(self, command: list[str], output: Any) -> "subprocess.Popen[bytes]":
        security = self.manifest["spec"]["securityContext"]
        user = f"--userspec={security['runAsUser']}:{security['fsGroup']}"
        wrapper = ["/usr/bin/nsenter", f"--net=/run/netns/{self.link}", "/usr/sbin/chroot", user, str(self.root)]
        return subprocess.Popen([*wrapper, *command], env=self.environment, stdout=output, stderr=output)

    def run_container(self) -> None:
        with self.log.open("a") as log:
            process = self.start([self.image.entrypoint, *self.container.get("args", [])], log)
        self.report(is_ready=False)
        self.watch(process)
        if self.is_stopping() and not self.is_deleted:
            self.terminate(process)
        self.exits += not self.is_stopping()
        process.kill()
        process.wait()
        self.report(is_ready=False)
        time.sleep(0 if self.is_stopping() else SECRET_SYNC_SECONDS)

    def watch(self, process: "subprocess.Popen[bytes]") -> None:
        """Runs the probes until the pod stops, or its process must be started again."""
        kinds = ["startupProbe", "livenessProbe", "readinessProbe"]
        due = dict.fromkeys([*kinds, "secrets"], 0.0)
        failures = dict.fromkeys(kinds, 0)
        is_started = "startupProbe" not in self.container
        while process.poll() is None and not self.is_stopping():
            time.sleep(STEP_SECONDS)
            if time.time() >= due["secrets"]:
                due["secrets"] = time.time() + SECRET_SYNC_SECONDS
                self.sync_secrets()
            for kind in kinds[1:] if is_started else kinds[:1]:
                probe = self.container.get(kind, {"periodSeconds": 1, "failureThreshold": 1})
                if time.time() < due[kind]:
                    continue
                due[kind] = time.time() + probe["periodSeconds"]
                has_passed = self.passes(probe) and not (kind == "readinessProbe" and self.fails_readiness)
                failures[kind] = 0 if has_passed else failures[kind] + 1
                has_failed = failures[kind] >= probe["failureThreshold"]
                is_started |= has_passed
                if kind != "readinessProbe" and has_failed:
                    return
                if kind == "readinessProbe" and (has_failed if self.is_ready else has_passed):
                    self.report(is_ready=has_passed)

    def passes(self, probe: Any) -> bool:
        if "exec" in probe:
            process = self.start(probe["exec"]["command"], subprocess.DEVNULL)
            with suppress(subprocess.TimeoutExpired):
                process.wait(probe["timeoutSeconds"])
            process.kill()
            return process.wait() == 0
        if "httpGet" in probe:
            ports = {port["name"]: port["containerPort"] for port in self.container["ports"]}
            url = f"http://{self.ip}:{ports[probe['httpGet']['port']]}{probe['httpGet']['path']}"
            try:
                OPENER.open(url, timeout=probe["timeoutSeconds"]).close()
            except OSError:
                return False
        return True

    def terminate(self, process: "subprocess.Popen[bytes]") -> None:
        deadline = time.time() + self.manifest["metadata"]["deletionGracePeriodSeconds"]
        time.sleep(self.container.get("lifecycle", {}).get("preStop", {}).get("sleep", {}).get("seconds", 0))
        process.terminate()
        try:
            self.exits += process.wait(deadline - time.time()) != 0
        except subprocess.TimeoutExpired:
            self.exits += 1

    def report(self, is_ready: bool, phase: str = "Running") -> None:
        self.is_ready = is_ready
        now = datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
        conditions = [{"type": "Ready", "status": str(is_ready), "lastTransitionTime": now}]
        status = {"phase": phase, "podIP": self.ip, "podIPs": [{"ip": self.ip}], "conditions": conditions}
        # The pod may have been deleted by force.
        with suppress(HTTPError):
            api(f"{self.path}/status", "PATCH", {"status": status})


class Kubelet:
    def __init__(self, images: dict[str, Image]) -> None:
        self.images = images
        self.pods: dict[str, Pod] = {}
        self.known_until = 0.0  # `pods` has all changes of the API server before this time.
        threading.Thread(target=self.follow, daemon=True).start()

    def follow(self) -> None:
        numbers = itertools.count(2)
        while True:
            asked_at = time.time()
            listed = {pod["metadata"]["uid"]: pod for pod in api("pods?fieldSelector=spec.nodeName=node")["items"]}
            for uid, manifest in listed.items():
                if uid not in self.pods:
                    image = self.images[manifest["spec"]["containers"][0]["image"]]
                    self.pods[uid] = Pod(manifest, image, next(numbers))
                    threading.Thread(target=self.pods[uid].run, daemon=True).start()
                self.pods[uid].manifest = manifest
            for uid, pod in self.pods.items():
                pod.is_deleted = uid not in listed
            self.known_until = asked_at
            time.sleep(STEP_SECONDS)

    def pods_of(self, namespace: str, deployment: str) -> list[Pod]:
        """Returns the pods of a deployment that have not ended, the oldest first."""
        pods = [pod for pod in list(self.pods.values()) if pod.namespace == namespace and not pod.has_ended]
        return [pod for pod in pods if pod.name.startswith(f"{deployment}-")]
