"""Compares the values of testing/languages with Python's Protobuf library.

A round trip would hide a mistake that both directions share. So each value is also fetched with rpcnet's Python client,
and `fill` builds the message that docs/PROTOBUF.md specifies for it. The gateway must return this message, and Rust
must read the original value from it.
"""

import contextlib
import dataclasses
import enum
import importlib
import json
import os
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import grpc
import numpy
import pytest
from google.protobuf import message_factory

import rpcnet
from rpcnet import codec

BINARIES = Path(os.environ["BINARIES"])
ROUNDS = int(os.environ.get("ROUNDS", "100"))
TIMEOUT = 60
# The fields that have a `serde_json::Value`, without their package.
JSON_FIELDS = {
    "Sample.any_value",
    "StringJsonMap.ValuesEntry.value",
    "SamplesAnyResponse.value",
    "CheckAnyRequest.values",
}


def letters(name: str) -> str:
    """Returns the part of a name that is the same in Rust, Python and Protobuf."""
    escaped = re.sub(r"[^\w-]", lambda match: f"u{ord(match[0]):x}", name, flags=re.ASCII)
    return re.sub(r"^x(?=\d)", "", re.sub("[_-]", "", escaped).lower())


def named(descriptors: Any, name: str) -> Any:
    (found,) = [descriptor for descriptor in descriptors if letters(descriptor.name) == letters(name)]
    return found


def is_json(field: Any) -> bool:
    return field.full_name.partition(".v1.")[2] in JSON_FIELDS


def scalar(field: Any, value: Any) -> Any:
    if is_json(field):
        return json.dumps(value)
    if field.enum_type:
        return named(field.enum_type.values, field.enum_type.name + value.value).number
    if field.type == field.TYPE_BYTES:
        return bytes(value)
    return str(value) if field.type == field.TYPE_STRING else value


def assign(message: Any, field: Any, value: Any) -> None:
    target = getattr(message, field.name)
    if field.message_type and field.message_type.GetOptions().map_entry:
        key_field, value_field = field.message_type.fields
        target.update({scalar(key_field, key): scalar(value_field, item) for key, item in value.items()})
    elif field.is_repeated and field.message_type:
        for item in value.items() if isinstance(value, dict) else value:
            fill(target.add(), item)
    elif field.is_repeated:
        target.extend(scalar(field, item) for item in value)
    elif field.message_type:
        target.SetInParent()
        fill(target, value.value if isinstance(value, rpcnet.Some) else value)
    else:
        setattr(message, field.name, scalar(field, value))


def fill(message: Any, value: Any) -> None:
    """Sets the fields of a message to a value of rpcnet's Python client."""
    descriptor = message.DESCRIPTOR
    if value is None or not descriptor.fields:
        return
    if "kind" in descriptor.oneofs_by_name:
        variant = value.value if isinstance(value, enum.Enum) else value.variant
        assign(message, named(descriptor.fields, variant), getattr(value, "value", value))
    elif descriptor.name == "Timestamp":
        message.FromNanoseconds(value.secs_since_epoch * 10**9 + value.nanos_since_epoch)
    elif descriptor.name.startswith("Tensor") and isinstance(value, numpy.ndarray):
        message.shape.extend(value.shape)
        message.data = value.tobytes()
    elif dataclasses.is_dataclass(value):
        fill_struct(message, value)
    else:
        for field, part in zip(descriptor.fields, value if isinstance(value, tuple) else [value], strict=True):
            assign(message, field, part)


def fill_struct(message: Any, value: Any) -> None:
    attributes = [field.name for field in dataclasses.fields(value) if field.name != "variant"]
    for field, attribute in zip(message.DESCRIPTOR.fields, attributes, strict=True):
        assert letters(attribute).endswith(letters(field.name))
        part = getattr(value, attribute)
        is_cleared = attribute in getattr(type(value), "__absent__", ()) and attribute not in value.__absent__
        is_unit_struct = attribute == "marker"
        if part is not None or is_cleared or is_unit_struct:
            assign(message, field, part)


def canonical(field: Any, value: Any) -> Any:
    """Returns a form that distinguishes -0.0 and 2.0, but not the spelling of JSON or the payload of a NaN."""
    if field and not field.message_type:
        return repr(json.loads(value) if is_json(field) else value)
    size = value.ByteSize()
    value.DiscardUnknownFields()
    assert value.ByteSize() == size
    fields: dict[str, Any] = {}
    for inner, part in value.ListFields():
        if inner.message_type and inner.message_type.GetOptions().map_entry:
            fields[inner.name] = {key: canonical(inner.message_type.fields[1], part[key]) for key in part}
        else:
            fields[inner.name] = [canonical(inner, item) for item in (part if inner.is_repeated else [part])]
    return fields


@dataclasses.dataclass
class Service:
    native: Any
    descriptor: Any
    channel: Any

    def call(self, name: str, *arguments: Any) -> Any:
        method = named(self.descriptor.methods, name)
        request = message_factory.GetMessageClass(method.input_type)()
        fill(request, arguments)
        send = self.channel.unary_unary(f"/{self.descriptor.full_name}/{method.name}")
        response = send(request.SerializeToString(), timeout=TIMEOUT)
        return message_factory.GetMessageClass(method.output_type).FromString(response)

    def fetch(self, name: str, *arguments: Any) -> Any:
        """Calls a method through rpcnet and through gRPC, compares the results, and returns the first."""
        value = getattr(self.native, name)(*arguments)
        actual = self.call(name, *arguments)
        expected = type(actual)()
        fill(expected, (value,))
        assert canonical(None, actual) == canonical(None, expected), f"{name}{arguments}"
        return value


def command(*arguments: str) -> str:
    return subprocess.run([BINARIES / "rpcnet", *arguments], capture_output=True, text=True, check=True).stdout


@contextlib.contextmanager
def languages(service: str, **variables: str) -> Iterator[dict[str, str]]:
    arguments = [BINARIES / "languages", *([] if service == "Patterns" else [service.lower()])]
    with subprocess.Popen(arguments, stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=os.environ | variables) as it:
        assert it.stdout
        yield json.loads(it.stdout.readline())


def describe(service: str) -> Any:
    with languages(service) as targets:
        return json.loads(command("describe", targets["unix"], service))


def generate(description: Any, output: str) -> None:
    Path("description.json").write_text(json.dumps(description))
    command("gen", "proto", "--input", "description.json", "--output", output)


@contextlib.contextmanager
def serve(description: Any, excluded: str = "") -> Iterator[Service]:
    name = description[0]["name"]
    stem = name.lower()
    generate(description, f"{stem}.proto")
    subprocess.run([sys.executable, "-m", "grpc_tools.protoc", "-I.", "--python_out=.", f"{stem}.proto"], check=True)
    with languages(name, PROTO=f"{stem}.proto", EXCLUDED=excluded) as targets:
        command("gen", "python", "--input", targets["unix"], "--service", name, "--output", f"{stem}_native.py")
        importlib.invalidate_caches()
        stub = getattr(importlib.import_module(f"{stem}_native"), f"{name}BlockingClient")
        descriptor = importlib.import_module(f"{stem}_pb2").DESCRIPTOR.services_by_name[f"{name}Service"]
        channel = grpc.insecure_channel(targets["grpc"], options=[("grpc.enable_http_proxy", 0)])
        with rpcnet.BlockingClient(targets["unix"]) as client, channel:
            yield Service(stub(client), descriptor, channel)


@pytest.fixture(autouse=True)
def in_temporary_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.syspath_prepend(tmp_path)


@pytest.fixture(autouse=True)
def values_as_on_the_wire(monkeypatch: pytest.MonkeyPatch) -> None:
    """Keeps the spelling of texts and the order of sets, which Python's own types would lose."""
    for name in ("native", "set_of"):
        monkeypatch.setattr(codec, name, lambda _, plain, is_received=False: plain)


def test_random_values_are_the_same_or_refused_when_generating() -> None:
    description = describe("Values")
    sample = description[0]["types"]["Sample"]["enum"]
    kinds = sample["variants"]
    refused = []
    for kind in kinds:
        sample["variants"] = [kind]
        try:
            generate(description, f"single/{kind['name']}.proto")
        except subprocess.CalledProcessError as error:
            assert "is not described" in error.stderr
            refused.append(kind["name"])
    # serde_with's `OneOrMany` has two forms, which no description reveals.
    assert refused == ["Adapted"]

    sample["variants"] = [kind for kind in kinds if kind["name"] not in refused]
    seeds = [seed for seed in range(ROUNDS * len(kinds)) if kinds[seed % len(kinds)]["name"] not in refused]
    with serve(description, " ".join(f"values.v1.Sample.{name}" for name in refused)) as service:
        invalid = []
        for seed in seeds:
            try:
                service.call("verify", seed, service.fetch("sample", seed))
            except rpcnet.RpcError as error:
                # A random key of the flattened map is the name of a field. No rpcnet client can read such a value.
                assert kinds[seed % len(kinds)]["name"] == "Flattened" and "unique keys" in str(error)
                invalid.append(seed)
    assert len(invalid) <= ROUNDS // 10
    print(f"{len(seeds) - len(invalid)} values of {len(sample['variants'])} patterns are the same")
    print(f"refused patterns: {refused}; seeds without a valid value: {invalid}")


def test_extreme_values_are_the_same() -> None:
    description = describe("Patterns")
    methods = [method["name"] for method in description[0]["methods"] if method["name"].startswith("samples_")]
    assert methods
    with serve(description) as service:
        for method in methods:
            service.call(method.replace("samples_", "check_"), service.fetch(method))


def test_tensors_keep_their_bits() -> None:
    with serve(describe("Arrays")) as service:
        limits = service.fetch("limits")
        service.call("check_limits", limits)
        module = importlib.import_module("arrays_native")
        service.fetch("buffered", module.BufferedField([limits.f32], limits.u8))
        service.fetch("buffered", module.BufferedDirect(limits.i16))
        service.fetch("buffered", module.BufferedFlat(limits.f64, {"unit": "m"}))
        service.fetch("buffered", module.BufferedEither(module.SignalIntegers(limits.i32)))
