"""Compares the tree's API with the listings. The script `api` runs this in the root of the repository."""

import argparse
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import python_api
import rust_api

LISTINGS = Path("testing/compatibility/listing")
REPLACED = Path("testing/compatibility/replaced.txt")
SETTINGS = Path("book/src/reference.md")
# Only the two gateways use this crate.
INTERNAL_CRATES = {"rpcnet-gateway"}


def documented_defaults() -> Iterator[str]:
    """Yields each setting of the reference with its section and default."""
    section = ""
    header: list[str] = []
    for line in SETTINGS.read_text().splitlines():
        cells = [cell.strip() for cell in line.split("|")[1:]] if line.startswith("|") else []
        header = (header or cells) if cells else []
        if line.startswith("## "):
            section = line.removeprefix("## ")
        elif header[1:2] == ["default"] and cells[0].startswith("`") and cells[1]:
            yield f"{section}: {cells[0]} = {cells[1]}"


def current_listings(documentation: Path) -> dict[Path, set[str]]:
    listings = {"defaults": documented_defaults(), "python": python_api.lines(Path("clients/python/src/rpcnet"))}
    for crate in {file.parts[0] for file in Path().glob("rpcnet*/src/lib.rs")} - INTERNAL_CRATES:
        listings[crate] = rust_api.lines(Path(crate), documentation)
    return {LISTINGS / f"{name}.txt": set(lines) for name, lines in listings.items()}


def read(file: Path) -> set[str]:
    return set(file.read_text().splitlines()) if file.exists() else set()


def ever_listed() -> set[str]:
    """Returns the lines of all versions of the listings, so that deleting a line hides no loss."""
    command = ["git", "log", "--patch", "--format=", "--no-color", "--output-indicator-new=>", "--", str(LISTINGS)]
    history = subprocess.check_output(command, text=True).splitlines()
    return {line[1:] for line in history if line.startswith(">")}.union(*map(read, LISTINGS.glob("*.txt")))


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("documentation", type=Path)
    parser.add_argument("--update", action="store_true")
    arguments = parser.parse_args()

    current = current_listings(arguments.documentation)
    lost = ever_listed().difference(read(REPLACED), *current.values())
    outdated = {file: lines for file, lines in current.items() if lines != read(file)}
    for file, lines in outdated.items():
        sys.stdout.writelines(f"new:  {line}\n" for line in sorted(lines - read(file)))
    sys.stdout.writelines(f"lost: {line}\n" for line in sorted(lost))
    if lost:
        sys.exit(f"error: released API is lost: restore it, or say in {REPLACED} why its users keep working")
    if outdated and not arguments.update:
        sys.exit("error: the listings are outdated: run `testing/compatibility/api --update`, and commit them")
    for file, lines in outdated.items():
        file.write_text("".join(f"{line}\n" for line in sorted(lines)))
    print(f"the tree has all {sum(map(len, current.values()))} lines of the listings")


if __name__ == "__main__":
    main()
