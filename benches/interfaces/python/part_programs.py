"""The parts that run other programs: `node`, `rust`, `start`, `tools` and `throughput`."""

import json
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from functools import partial
from pathlib import Path
from statistics import median

from bench import Bench, clock_of_children, print_table
from inputs import INPUTS

Command = list[str | Path]

# The length of a measurement of the throughput, in seconds.
RATE_SECONDS = 2


def write_inputs(bench: Bench) -> list[Path]:
    """Writes each selected input to a file with its name."""
    files = [Path(f"{name}.json") for name in bench.selected(INPUTS)]
    for file in files:
        file.write_text(json.dumps(INPUTS[file.stem]))
    return files


def node(bench: Bench) -> None:
    addresses = bench.address("rpcnet"), bench.address("grpc_tls")
    bench.collect("node", "calls.js", *addresses, bench.ca, str(bench.rounds), *write_inputs(bench))


def rust(bench: Bench) -> None:
    bench.collect(bench.server, bench.certs, str(bench.rounds), *write_inputs(bench))


def start(bench: Bench) -> None:
    """Times a new process that makes one call."""
    ours, theirs = bench.address("rpcnet"), bench.address("grpc_tls")
    commands = {
        "start of Python": [sys.executable, "start_rpcnet.py", ours],
        "start with grpcio": [sys.executable, "start_grpc.py", theirs],
        "start of Node": ["node", "start-rpcnet.js", ours],
        "start with grpc-js": ["node", "start-grpc.js", theirs],
    }
    systems = {name: partial(subprocess.check_call, [*command, str(bench.ca)]) for name, command in commands.items()}
    bench.compare("small", systems, dict.fromkeys(systems, clock_of_children))


def tool_commands(bench: Bench) -> dict[str, Command]:
    cli, lock, address = bench.binaries / "rpcnet", Path("schema.lock").resolve(), bench.address("rpcnet")
    arguments = json.dumps({"value": INPUTS["small"]})
    source = bench.root / "examples/committed/src/shop.rpc.rs"
    ours, theirs = bench.server.with_name("start-rpcnet"), bench.server.with_name("start-tonic")
    return {
        "`rpcnet call`": [cli, "call", "--ca", bench.ca, address, "Echo.small", arguments],
        "`rpcnet describe`": [cli, "describe", "--ca", bench.ca, address],
        "`rpcnet gen python`": [cli, "gen", "python", "--input", lock, "--output", "api.py"],
        "`rpcnet gen typescript`": [cli, "gen", "typescript", "--input", lock, "--output", "api.ts"],
        "`rpcnet gen proto`": [cli, "gen", "proto", "--input", lock, "--output", "api.proto"],
        "`rpcnet schema check`": [cli, "schema", "check", "--against", lock, lock],
        "`rpcnet cert`": [cli, "cert", "--server", "localhost", "--client", "ada"],
        "`rpcnet-gen`": [bench.binaries / "rpcnet-gen", "--input", source, "--output", "generated"],
        "Rust program with one call, QUIC": [ours, address, bench.ca],
        "Rust program with one call, TCP": [ours, f"tcp://{address}", bench.ca],
        "Rust program with one call, tonic": [theirs, f"https://{bench.address('grpc_tls')}", bench.ca],
    }


def time_command(command: Command) -> tuple[float, float]:
    """Runs a command in an empty folder. Returns its CPU time and the elapsed time."""
    with tempfile.TemporaryDirectory() as folder:
        cpu, wall = clock_of_children(), time.perf_counter()
        result = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
        seconds = clock_of_children() - cpu, time.perf_counter() - wall
    if result.returncode:
        sys.exit(f"error: `{' '.join(map(str, command))}` has failed:\n{result.stdout}{result.stderr}")
    return seconds


def tools(bench: Bench) -> None:
    commands = tool_commands(bench)
    _warm_up, *rounds = [
        {name: time_command(command) for name, command in commands.items()} for _ in range(bench.rounds + 1)
    ]
    rows = []
    for name in commands:
        cpu, wall = zip(*(times[name] for times in rounds), strict=True)
        rows.append([name, f"{median(cpu) * 1e3:.1f}", f"{median(wall) * 1e3:.1f}"])
    print_table(["command", "CPU time, ms", "elapsed time, ms"], rows)


def throughput(bench: Bench) -> None:
    programs = {"Python": [sys.executable, "rate.py"], "Node": ["node", "rate.js"]}
    addresses = {"rpcnet": bench.address("rpcnet"), "grpc": bench.address("tonic")}
    rates: dict[tuple[str, str], list[float]] = defaultdict(list)
    for number in range(bench.rounds):
        for language, program in programs.items():
            for system in sorted(addresses, reverse=number % 2 == 1):
                rate = subprocess.check_output([*program, system, addresses[system], bench.ca, str(RATE_SECONDS)])
                rates[language, system].append(float(rate))
    rows = []
    for language in programs:
        ours, theirs = rates[language, "rpcnet"], rates[language, "grpc"]
        ratios = [own / other for own, other in zip(ours, theirs, strict=True)]
        spread = f"{min(ratios):.1f}x, {max(ratios):.1f}x"
        rows.append([language, f"{median(ours):,.0f}", f"{median(theirs):,.0f}", f"{median(ratios):.1f}x", spread])
    print_table(["client", "rpcnet, calls/s", "gRPC, calls/s", "ratio", "lowest and highest round"], rows)
