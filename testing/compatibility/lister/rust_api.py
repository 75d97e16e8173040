"""Lists a crate's API with one fact on each line. cargo-public-api writes the signatures."""

import json
import re
import subprocess
import tempfile
import tomllib
from collections.abc import Iterator
from pathlib import Path
from typing import Any

Item = dict[str, Any]

INTERNAL_FEATURES = {"default", "fuzzing", "gateway"}
STANDARD_CRATES = {"alloc", "core", "std"}
UNSTABLE_TRAITS = {"Freeze", "StructuralPartialEq", "TrivialClone", "UnsafeUnpin"}


def lines(crate: str, manifest: Path, documentation: Path) -> Iterator[str]:
    features = tomllib.loads(manifest.read_text()).get("features", {})
    yield from (f"feature {crate}/{name}" for name in features.keys() - INTERNAL_FEATURES)
    yield from (f"default feature {crate}/{name}" for name in features.get("default", []))

    document = read_document(crate, documentation)
    index: dict[str, Item] = document["index"]
    for item in index.values():
        remove_internal_members(item, index)
    shorten_paths(document["paths"])
    for item in exported(index[str(document["root"])], index):
        yield from (f"{crate}: {item['name']} {fact}" for fact in closed_sets(item, index))

    with tempfile.NamedTemporaryFile("w", suffix=".json") as file:
        json.dump(document, file)
        file.flush()
        command = ["cargo-public-api", "--omit", "blanket-impls", "--rustdoc-json", file.name]
        output = subprocess.check_output(command, text=True)
    # A negative impl promises nothing.
    yield from (line for line in output.splitlines() if not (line.startswith("impl") and " !" in line))


def documented_defaults(crate: str, documentation: Path) -> Iterator[str]:
    """Yields each `with_` method whose documentation has `(default: …)`, as book/tests/pages.rs requires."""
    index: dict[str, Item] = read_document(crate, documentation)["index"]
    for item in index.values():
        match item["inner"]:
            case {"impl": {"trait": None, "for": {"resolved_path": {"path": path}}, "items": members}}:
                for method in (index[str(member)] for member in members if str(member) in index):
                    # Apart from links and `()`, the first closing parenthesis ends the default.
                    text = re.sub(r"\[([^]]*)]\([^)]*\)", r"\1", " ".join((method["docs"] or "").split()))
                    default = re.search(r"\(default: ((?:\(\)|[^)])*)\)", text)
                    if default and method["name"].startswith("with_") and not is_internal(method, index):
                        yield f"{crate}: {path.split('::')[-1]}::{method['name']} = {default[1]}"


def read_document(crate: str, documentation: Path) -> Item:
    document: Item = json.loads((documentation / f"{crate.replace('-', '_')}.json").read_text())
    return document


def is_internal(item: Item, index: dict[str, Item]) -> bool:
    """Returns whether programs must not use the item. Hidden re-exports and deprecated items are listed."""
    inner = item["inner"]
    if "use" in inner:
        # For the re-export of a macro, rustdoc also lists a private module of the same name.
        module = index.get(str(inner["use"]["id"]), {"inner": {}})["inner"].get("module")
        is_private = module and module["is_stripped"] and not inner["use"]["is_glob"]
        return bool(is_private or inner["use"]["name"].startswith("__"))
    if "impl" in inner and inner["impl"]["trait"]:
        return inner["impl"]["trait"]["path"].split("::")[-1] in UNSTABLE_TRAITS
    return {"other": "#[doc(hidden)]"} in item["attrs"] and not item["deprecation"]


def remove_internal_members(item: Item, index: dict[str, Item]) -> None:
    ((kind, inner),) = item["inner"].items()
    if not isinstance(inner, dict):
        return
    for key in inner.keys() & {"items", "impls", "implementations"}:
        known = [member for member in inner[key] if str(member) in index]
        inner[key] = [member for member in known if not is_internal(index[str(member)], index)]
    if kind == "impl" and inner["trait"]:
        # The trait determines the methods.
        inner["items"] = [member for member in inner["items"] if "assoc_type" in index[str(member)]["inner"]]


def shorten_paths(paths: dict[str, Item]) -> None:
    """Removes the modules from the paths of definitions, because most are private and can change."""
    for summary in paths.values():
        crate, *rest = summary["path"]
        summary["path"] = rest[-1:] if crate in STANDARD_CRATES and rest else [crate, *rest[-1:]]


def exported(item: Item, index: dict[str, Item]) -> Iterator[Item]:
    match item["inner"]:
        case {"module": {"items": members}}:
            for member in members:
                yield from exported(index[str(member)], index)
        case {"use": {"id": target}} if str(target) in index:
            yield from exported(index[str(target)], index)
        case _:
            yield item


def closed_sets(item: Item, index: dict[str, Item]) -> Iterator[str]:
    """Yields the facts that an addition would make untrue, such as the variants of an exhaustive enum."""

    def names(members: list[int]) -> str:
        return ", ".join(sorted(index[str(member)]["name"] for member in members)) or "nothing"

    is_exhaustive = "non_exhaustive" not in item["attrs"]
    match item["inner"]:
        case {"enum": {"variants": variants}}:
            if is_exhaustive:
                yield f"has only {names(variants)}"
            for variant in (index[str(variant)] for variant in variants):
                yield from (f"{variant['name']} {fact}" for fact in closed_sets(variant, index))
        case {"struct": {"kind": {"plain": body}}} | {"variant": {"kind": {"struct": body}}}:
            if is_exhaustive and not body["has_stripped_fields"]:
                yield f"has only {names(body['fields'])}"
        case {"struct": {"kind": "unit"}} | {"variant": {"kind": "plain"}} if is_exhaustive:
            yield "has no fields"
        case {"trait": trait}:
            yield f"requires {names([member for member in trait['items'] if is_required(index[str(member)])])}"
            if trait["is_dyn_compatible"]:
                yield "is dyn compatible"


def is_required(member: Item) -> bool:
    match member["inner"]:
        case {"function": {"has_body": False}} | {"assoc_type": {"type": None}} | {"assoc_const": {"value": None}}:
            return True
    return False
