"""Writes the descriptor set of the published APIs, which their Python packages contain."""

import importlib
import sys
from pathlib import Path
from typing import Any

MODULES = ["opentelemetry.proto.collector.trace.v1.trace_service_pb2", "tritonclient.grpc.service_pb2"]


def add(file: Any, files: dict[str, bytes]) -> None:
    for imported in file.dependencies:
        add(imported, files)
    files[file.name] = file.serialized_pb


def main() -> None:
    files: dict[str, bytes] = {}
    for name in MODULES:
        add(importlib.import_module(name).DESCRIPTOR, files)
    descriptors = importlib.import_module("google.protobuf.descriptor_pb2").FileDescriptorSet()
    for encoded in files.values():
        descriptors.file.add().ParseFromString(encoded)
    Path(sys.argv[1]).write_bytes(descriptors.SerializeToString())


if __name__ == "__main__":
    main()
