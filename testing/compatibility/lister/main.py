"""Compares the tree's API with the listings. The script `api` runs this in the root of the repository."""

import argparse
import json
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import python_api
import rust_api

LISTINGS = Path("testing/compatibility/listing")
# Only the two gateways use this crate.
INTERNAL_CRATES = {"rpcnet-gateway"}


def published_libraries() -> Iterator[dict[str, Any]]:
    metadata = subprocess.check_output(["cargo", "metadata", "--no-deps", "--format-version=1"])
    for package in json.loads(metadata)["packages"]:
        is_library = any(target["kind"] in (["lib"], ["proc-macro"]) for target in package["targets"])
        if is_library and package["publish"] != [] and package["name"] not in INTERNAL_CRATES:
            yield package


def current_listings(documentation: Path) -> dict[Path, set[str]]:
    listings = {"defaults": set(), "python": set(python_api.lines(Path("clients/python/src/rpcnet")))}
    for package in published_libraries():
        crate = package["name"]
        listings[crate] = set(rust_api.lines(crate, Path(package["manifest_path"]), documentation))
        listings["defaults"].update(rust_api.documented_defaults(crate, documentation))
    return {LISTINGS / f"{name}.txt": lines for name, lines in listings.items()}


def read(file: Path) -> set[str]:
    return set(file.read_text().splitlines()) if file.exists() else set()


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("documentation", type=Path)
    parser.add_argument("--update", action="store_true")
    arguments = parser.parse_args()

    # The listing of a removed crate becomes empty.
    current: dict[Path, set[str]] = {file: set() for file in LISTINGS.glob("*.txt")}
    current |= current_listings(arguments.documentation)
    outdated = {file: lines for file, lines in sorted(current.items()) if lines != read(file)}
    for file, lines in outdated.items():
        sys.stdout.writelines(f"- {line}\n" for line in sorted(read(file) - lines))
        sys.stdout.writelines(f"+ {line}\n" for line in sorted(lines - read(file)))
    if outdated and not arguments.update:
        sys.exit("error: the listings are outdated: run `testing/compatibility/api --update`, and commit them")
    for file, lines in outdated.items():
        if lines:
            file.write_text("".join(f"{line}\n" for line in sorted(lines)))
        else:
            file.unlink()
    print(f"the listings have all {sum(map(len, current.values()))} lines of the tree's API")


if __name__ == "__main__":
    main()
