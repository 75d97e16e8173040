"""Runs both clients of each language in alternating rounds: `python compare.py RPCNET GRPC ROUNDS SECONDS`."""

import subprocess
import sys
from statistics import median

PROGRAMS = {"Python": [sys.executable, "calls.py"], "Node": ["node", "--no-warnings", "calls.js"]}


def compare(addresses: dict[str, str], rounds: int, seconds: str) -> None:
    rates: dict[tuple[str, str], list[float]] = {}
    for number in range(rounds):
        for language, program in PROGRAMS.items():
            for system in sorted(addresses, reverse=number % 2 == 1):
                rate = subprocess.check_output([*program, system, addresses[system], seconds])
                rates.setdefault((language, system), []).append(float(rate))
    print("| client | rpcnet, calls/s | gRPC, calls/s | ratio | lowest and highest round |\n|---|---|---|---|---|")
    for language in PROGRAMS:
        ours, theirs = rates[language, "rpcnet"], rates[language, "grpc"]
        ratios = [own / other for own, other in zip(ours, theirs, strict=True)]
        spread = f"{min(ratios):.1f}x, {max(ratios):.1f}x"
        print(f"| {language} | {median(ours):,.0f} | {median(theirs):,.0f} | {median(ratios):.1f}x | {spread} |")


if __name__ == "__main__":
    rpcnet, grpc, rounds, seconds = sys.argv[1:]
    compare({"rpcnet": rpcnet, "grpc": grpc}, int(rounds), seconds)
