"""Starts servers, and runs generators and other tools."""

import importlib
import json
import os
import subprocess
import sys
from contextlib import contextmanager
from pathlib import Path

import grpc

TESTS = Path(__file__).parent
CERTS = TESTS.parents[2] / "certs"
BINARIES = Path(os.environ["BINARIES"])
# Seconds after which a call or a program counts as hung.
TIMEOUT = 120


def run(*command, succeeds=True, **options):
    """Returns the output of a command. If it is expected to fail, the output includes its errors."""
    result = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT, check=False, **options)
    assert (result.returncode == 0) == succeeds, result.stdout + result.stderr
    return result.stdout if succeeds else result.stdout + result.stderr


@contextmanager
def started(*command, **options):
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, **options) as process:
        try:
            yield process
        finally:
            process.kill()


@contextmanager
def serve(*arguments, **environment):
    """Starts `grpc-interop`, and yields its addresses."""
    with started(BINARIES / "grpc-interop", *arguments, cwd=CERTS, env=os.environ | environment) as process:
        line = process.stdout.readline()
        assert line, "the server did not start"
        yield json.loads(line)


def generate(language, mode, service, output, *options):
    output.parent.mkdir(parents=True, exist_ok=True)
    with serve(mode) as addresses:
        source = ["--input", addresses["rpcnet"], "--service", service]
        run(BINARIES / "rpcnet", "gen", language, *source, "--output", output, *options)


def generate_proto(mode, service, folder):
    """Writes or updates a file where buf expects its package, and returns its path in `folder`."""
    name = service.lower()
    file = f"{name}/v1/{name}.proto"
    generate("proto", mode, service, folder / file, "--package", f"{name}.v1")
    return file


def python_stubs(include, files, output):
    outputs = [f"--python_out={output}", f"--grpc_python_out={output}"]
    run(sys.executable, "-m", "grpc_tools.protoc", f"-I{include}", *outputs, *files)
    sys.path.append(str(output))
    importlib.invalidate_caches()


def connect(address, *, tls=False):
    # Without a pool of its own, a new channel would share the connection of an open one.
    options = [("grpc.use_local_subchannel_pool", 1), ("grpc.enable_http_proxy", 0), ("grpc.enable_retries", 0)]
    if tls:
        return grpc.secure_channel(address, grpc.ssl_channel_credentials((CERTS / "ca.pem").read_bytes()), options)
    return grpc.insecure_channel(address, options)
