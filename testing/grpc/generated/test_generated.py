"""Each random file is refused with a remedy, or it compiles, binds, and converts messages as other libraries do."""

import itertools
import json
import os
import random
import re
import shutil
import struct
import subprocess
from pathlib import Path

import grpc_tools
from files import generate
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory
from google.protobuf.descriptor import FieldDescriptor as Field
from grpc_tools import protoc

HERE = Path(__file__).parent
FILES = int(os.environ.get("FILES", "300"))
FIRST_SEED = int(os.environ.get("FIRST_SEED", "0"))
MESSAGES = 20
FILES_PER_PROGRAM = 25
DEPTH_MAX = 4
REFUSAL = re.compile(r"p\d+\.proto:\d+:.*: (rename one|make it|shorten it|give it|start its name) ?")
MANIFEST = """package = {{ name = "generated", edition = "2024" }}
profile.dev = {{ debug = false, incremental = false }}
[workspace]
[dependencies]
prost = "0.14"
prost-build = {{ version = "0.14", default-features = false }}
prost-types = "0.14"
rpcnet = {{ path = "{root}/rpcnet" }}
rpcnet-grpc = {{ path = "{root}/rpcnet-grpc" }}
rpcnet-protobuf = {{ path = "{root}/rpcnet-grpc/protobuf" }}
serde = {{ version = "1", features = ["derive"] }}
serde_json = "1"
"""
BITS = {Field.CPPTYPE_INT32: 31, Field.CPPTYPE_INT64: 63, Field.CPPTYPE_UINT32: 32, Field.CPPTYPE_UINT64: 64}


def valid_files():
    """Yields the names of the files that protoc and Python accept, and prints their objections to the others."""
    for seed in itertools.count(FIRST_SEED):
        name = f"p{seed}"
        Path(f"files/{name}.proto").write_text(generate(seed))
        folders = ["-Ifiles", f"-I{Path(grpc_tools.__file__).parent}/_proto"]
        if protoc.main(["protoc", *folders, "--include_imports", f"-ofiles/{name}.binpb", f"{name}.proto"]) != 0:
            continue
        try:
            root_class(name)
        except TypeError as error:
            print(f"{name}: {error}")
        else:
            yield name


def root_class(name):
    pool = descriptor_pool.DescriptorPool()
    files = descriptor_pb2.FileDescriptorSet.FromString(Path(f"files/{name}.binpb").read_bytes()).file
    for file in files:
        pool.Add(file)
    return message_factory.GetMessageClass(pool.FindMessageTypeByName(f"{files[-1].package}.Root"))


def random_scalar(field, source):
    if field.enum_type:
        return source.choice(field.enum_type.values).number
    if bits := BITS.get(field.cpp_type):
        lowest = -(2**bits) if bits % 2 else 0
        return source.choice([0, 1, lowest, 2**bits - 1, source.randrange(lowest, 2**bits)])
    return source.choice(
        {
            Field.TYPE_BOOL: [False, True],
            Field.TYPE_FLOAT: [0.0, -1.5, 0.1, 3e38],
            Field.TYPE_DOUBLE: [0.0, -1.5, 0.1, 1e308, 5e-324],
            Field.TYPE_STRING: ["", "a", "größe \0 🦀", "x" * 300],
            Field.TYPE_BYTES: [b"", b"\0", b"\xff\xc0" * 150],
        }[field.type]
    )


def is_map(field):
    return field.message_type and field.message_type.GetOptions().map_entry


def fill(message, source, depth):
    message.SetInParent()
    fields = message.DESCRIPTOR.fields
    # Few fields of an inner message are set, because it may be wide and contain itself.
    chance = 0.7 if depth < 2 else min(0.7, 3 / (len(fields) + 1))
    for field in fields:
        is_link = field.name == "next"
        if not (field.is_required or is_link or (depth < DEPTH_MAX and source.random() < chance)):
            continue
        own = getattr(message, field.name)
        for _ in range(source.randint(1, 2) if field.is_repeated and not is_link else 1):
            if is_map(field):
                key, value = field.message_type.fields
                if value.message_type:
                    fill(own[random_scalar(key, source)], source, depth + 1)
                else:
                    own[random_scalar(key, source)] = random_scalar(value, source)
            elif field.message_type:
                fill(own.add() if field.is_repeated else own, source, depth + 1)
            elif field.is_repeated:
                own.append(random_scalar(field, source))
            else:
                setattr(message, field.name, random_scalar(field, source))


def letters(name):
    return re.sub("[^a-z0-9]", "", name.lower())


def real_oneof(field):
    oneof = field.containing_oneof
    return (
        oneof if oneof and not (len(oneof.fields) == 1 and oneof.name.lstrip("X_") == field.name.lstrip("X_")) else None
    )


def check_value(field, python, rust):
    if field.message_type:
        check_message(python, rust)
    elif field.type == Field.TYPE_FLOAT:
        assert struct.pack("f", python) == struct.pack("f", rust)
    else:
        assert rust == (list(python) if field.type == Field.TYPE_BYTES else python)


def check_message(message, rust):
    """Compares a message with the JSON of its struct. It uses the order of the fields, and not the importer's names."""
    descriptor = message.DESCRIPTOR
    if descriptor.full_name == "google.protobuf.Empty":
        assert rust is None
        return
    if descriptor.file.name == "google/protobuf/wrappers.proto":
        check_value(descriptor.fields[0], message.value, rust)
        return
    plain = [field for field in descriptor.fields if not real_oneof(field)]
    oneofs = [oneof for oneof in descriptor.oneofs if real_oneof(oneof.fields[0])]
    members = list(rust.values())
    for field, member in zip(plain, members[: len(plain)], strict=True):
        own = getattr(message, field.name)
        if is_map(field):
            assert len(own) == len(member)
            for key, value in own.items():
                check_value(field.message_type.fields[1], value, member[key if type(key) is str else json.dumps(key)])
        elif field.is_repeated:
            for python, item in zip(own, member, strict=True):
                check_value(field, python, item)
        elif field.has_presence and not message.HasField(field.name):
            assert member is None
        else:
            check_value(field, own, member)
    for oneof, member in zip(oneofs, members[len(plain) :], strict=True):
        chosen = message.WhichOneof(oneof.name)
        assert [letters(variant) for variant in member or ()] == ([letters(chosen)] if chosen else [])
        if chosen:
            check_value(descriptor.fields_by_name[chosen], getattr(message, chosen), *member.values())


def path_of(source, pattern):
    """Returns the path of the first item in an imported source whose line matches `pattern`."""
    modules = []
    for line in source.splitlines():
        depth = (len(line) - len(line.lstrip())) // 4
        if module := re.match(r" *pub mod (\S+)", line):
            modules[depth:] = [module[1]]
        elif item := re.match(f" *{pattern}", line):
            return "::".join([*modules[:depth], item[1]])
    raise AssertionError(f"no {pattern}")


def cargo(*arguments):
    return subprocess.run(["cargo", *arguments], stdout=subprocess.PIPE, text=True, check=False)


def compile_with_prost(names):
    """Makes the library contain prost's types. Returns the names of the files for which they compile."""
    Path("src/lib.rs").write_text("")
    shutil.copy(HERE / "prost_source.rs", "src/bin")
    cargo("run", "--quiet", "--bin", "prost_source", *names).check_returncode()
    names = {name for name in names if Path(f"src/prost/{name}/mod.rs").exists()}
    while True:
        modules = [f'#[path = "prost/{name}/mod.rs"] pub mod {name};' for name in sorted(names)]
        Path("src/lib.rs").write_text("\n".join(['#![allow(warnings)] #![recursion_limit = "1024"]', *modules]))
        built = cargo("build", "--quiet", "--lib", "--message-format=json")
        if built.returncode == 0:
            return names
        failed = set(re.findall(r'"file_name":"src/prost/(p\d+)/', built.stdout))
        assert failed, built.stdout[-2000:]
        names -= failed


def write_program(program, names, with_prost, needs_recursion):
    lines = ['#![recursion_limit = "1024"]'] * needs_recursion + ['#[path = "../harness.rs"] mod harness;']
    calls = []
    for name in names:
        source = Path(f"src/imported/{name}.rs").read_text()
        root = path_of(source, r"pub struct (Root)\b")
        server = path_of(source, r"pub trait (\w+)") + "Server"
        prost = f"Some(harness::with_prost::<generated::{name}::{root}>)" if name in with_prost else "None"
        lines.append(f'#[path = "../imported/{name}.rs"] mod {name};')
        calls.append(f'harness::report("{name}", harness::bind({name}::{server}::forward, {name}::proto()));')
        calls.append(f'harness::report("{name}", harness::convert::<{name}::{root}>("{name}", {prost}));')
    Path(f"src/bin/{program}.rs").write_text("\n".join([*lines, "#[allow(deprecated)] fn main() {", *calls, "}"]))


def test_random_files():
    for folder in ["files", "src", "src/bin"]:
        shutil.rmtree(folder, ignore_errors=True)
        Path(folder).mkdir()
    Path("Cargo.toml").write_text(MANIFEST.format(root=HERE.parents[2]))
    shutil.copy(HERE.parents[2] / "Cargo.lock", ".")
    shutil.copy(HERE / "harness.rs", "src")

    messages, long_chains = {}, []
    for name in itertools.islice(valid_files(), FILES):
        command = [f"{os.environ['BINARIES']}/rpcnet", "import", f"files/{name}.proto", "-o", f"src/imported/{name}.rs"]
        imported = subprocess.run(command, capture_output=True, text=True, check=False)
        if imported.returncode:
            print("refused:", imported.stderr)
            assert REFUSAL.search(imported.stderr), name
            continue
        long_chains += [name] * ("recursion_limit" in imported.stderr)
        root, source = root_class(name), random.Random(name)
        messages[name] = [root() for _ in range(MESSAGES)]
        for message in messages[name]:
            fill(message, source, 0)
        Path(f"files/{name}.messages").write_text(json.dumps([list(it.SerializeToString()) for it in messages[name]]))

    # prost counts the entries of maps towards its limit of 100 levels.
    with_prost = compile_with_prost(
        [name for name in messages if "Link50" not in Path(f"files/{name}.proto").read_text()]
    )
    usual = [name for name in messages if name not in long_chains]
    programs = {f"part{at}": usual[at : at + FILES_PER_PROGRAM] for at in range(0, len(usual), FILES_PER_PROGRAM)}
    for program, names in [*programs.items(), ("chains", long_chains)]:
        write_program(program, names, with_prost, needs_recursion=program == "chains")
    built = subprocess.run(["cargo", "build", "--quiet", "--bins", "--keep-going"], stderr=subprocess.PIPE, check=False)
    assert (built.returncode, built.stderr.decode()) == (0, "")
    runs = [cargo("run", "--quiet", "--bin", program) for program in [*programs, "chains"]]
    assert [(run.returncode, run.stdout) for run in runs if run.returncode or run.stdout] == []

    for name, written in messages.items():
        results = Path(f"files/{name}.results").read_text().split("\n")[:-1]
        for message, result in zip(written, results, strict=True):
            value, encoded = json.loads(result)
            check_message(message, value)
            assert type(message).FromString(bytes(encoded)) == message, name
    print(f"{FILES} files: {len(messages)} imported, and {len(with_prost)} of them also compared with prost")
    assert len(with_prost) > FILES / 2
