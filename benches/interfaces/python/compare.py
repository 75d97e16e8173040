"""Runs the selected parts, and prints their tables. `times.json` gets the median CPU times in microseconds."""

import argparse
import json
from pathlib import Path

from bench import Bench, print_table
from inputs import GROUPS, NAMES
from part_gateways import gateways
from part_programs import node, rust, start, throughput, tools
from part_python import python, to_json, worker

PARTS = {part.__name__: part for part in (python, to_json, worker, node, gateways, rust, start, tools, throughput)}
# The rows of the table: an interface of rpcnet, and its peer.
RATIOS = [
    ("Python, asyncio", "grpcio, asyncio"),
    ("Python, blocking", "grpcio, blocking"),
    ("Python, blocking", "msgspec alone"),
    ("Python worker", "grpcio server"),
    ("Python, to_json and from_json", "msgspec.json"),
    ("Node", "grpc-js"),
    ("Node", "msgpackr alone"),
    ("Node", "JSON alone"),
    ("HTTP gateway", "axum"),
    ("HTTP gateway, base64", "axum"),
    ("gRPC gateway", "tonic"),
    *((path, "direct") for path in ("in process", "cluster client", "director", "observed")),
    ("start of Python", "start with grpcio"),
    ("start of Node", "start with grpc-js"),
]


def print_ratios(bench: Bench) -> None:
    measured = {name for name, _ in bench.times}
    names = [name for name in NAMES if name in measured]
    rows = []
    for systems in RATIOS:
        ratios = [bench.ratio(name, *systems) for name in names]
        if any(ratios):
            rows.append([*systems, *(f"{ratio:.2f}" if ratio else "" for ratio in ratios)])
    if rows:
        print("CPU time of rpcnet over that of the peer, as the median of the rounds. Below 1 favours rpcnet.\n")
        print_table(["rpcnet", "peer", *names], rows)


def main() -> None:
    parser = argparse.ArgumentParser(prog="run", usage="%(prog)s [ROUNDS [PART | INPUT]...]")
    for path in ("--root", "--binaries", "--server"):
        parser.add_argument(path, type=Path, required=True)
    parser.add_argument("--server-pid", type=int, required=True)
    parser.add_argument("--ports", type=json.loads, required=True)
    parser.add_argument("rounds", type=int, nargs="?", default=7)
    parser.add_argument("words", nargs="*")
    settings = vars(parser.parse_args())
    words = settings.pop("words")
    known = [*PARTS, *GROUPS, *NAMES]
    if unknown := [word for word in words if word not in known]:
        parser.error(f"`{unknown[0]}` is no part and no input: choose from {', '.join(known)}")
    if settings["rounds"] < 1:
        parser.error("the number of rounds must be at least 1")

    inputs = {name for word in words for name in GROUPS.get(word, [word])}
    bench = Bench(**settings, names=[name for name in NAMES if name in inputs] or NAMES)
    for part in [part for part in PARTS if part in words] or PARTS:
        PARTS[part](bench)
    print_ratios(bench)
    medians = {" / ".join(key): round(bench.median(*key) * 1e6) for key in bench.times}
    Path("times.json").write_text(json.dumps(medians, indent=0))


if __name__ == "__main__":
    main()
