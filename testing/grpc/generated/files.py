"""Writes seeded random .proto files, with awkward names, defaults, aliases, and deep and wide shapes.

`python files.py SEED` prints one. Some files are invalid, which `protoc` decides.
"""

import random
import sys
from dataclasses import dataclass, field

TYPE_NAMES = """Result Option Vec String Box Some None Ok Err Default Clone Debug From Into TryFrom Iterator Self Send
Future Stream Status Error Message Any Duration Timestamp HashMap Context Request Client Server Type Static Bool Str U8
F32 I32 Std Core Serde Rpcnet Proto Super Crate T S M HTTPRequest snake_case lowerCamel SHOUT V2 A_B AB _Hidden Order
OrderServer OrderClient Kind KindOneOf"""
MEMBER_NAMES = """type self Self super crate fn match async await loop ref mod use move dyn gen try box yield new clone
default eq into from drop call connect forward with_timeout request value number name kind set_kind push_kind decode
fooBar foo_bar foobar FooBar a_b ab aB x1 x_1 _1 _hidden trailing_ double__under URL i32 str none some error proto"""
PACKAGES = ["", "", ".v1", ".type", ".self", ".std", ".proto", ".Mixed_Case.v2", ".order_server"]
INTEGERS = ["int32", "int64", "sint32", "sint64", "sfixed32", "sfixed64"]
UNSIGNED = ["uint32", "uint64", "fixed32", "fixed64"]
KEYS = [*INTEGERS, *UNSIGNED, "bool", "string"]
SCALARS = [*KEYS, "float", "double", "bytes", "string", "bytes"]
WELL_KNOWN = {
    "Any": "any",
    "BytesValue": "wrappers",
    "Duration": "duration",
    "Empty": "empty",
    "FieldMask": "field_mask",
    "Int64Value": "wrappers",
    "StringValue": "wrappers",
    "Struct": "struct",
    "Timestamp": "timestamp",
}
DEFAULTS = (
    dict.fromkeys(INTEGERS, ("-2147483648", "0", "3", "0x7f"))
    | dict.fromkeys(UNSIGNED, ("4294967295", "0", "010"))
    | dict.fromkeys(["float", "double"], ("inf", "-inf", "nan", "-0.0", "1e20", "3", "0.1"))
    | dict.fromkeys(["string", "bytes"], ('""', r'"a\"b\\c\n{}"', '"größe"', r'"\x00\'"'))
    | {"bool": ("true", "false")}
)
# The lengths of chains. The last one is refused.
CHAINS = [8, 12, 16, 17, 30, 63, 70]


@dataclass
class Declared:
    """A message or an enum. Only an enum has values."""

    name: str
    full_name: str
    values: list[str] = field(default_factory=list)
    nested: list["Declared"] = field(default_factory=list)


class Writer:
    """Chooses the parts of one file."""

    def __init__(self, seed: int) -> None:
        self.random = random.Random(seed)
        self.package = f"p{seed}{self.random.choice(PACKAGES)}"
        self.is_proto2 = self.chance(0.5)
        self.imports: set[str] = set()
        self.declared: list[Declared] = []

    def chance(self, probability: float) -> bool:
        return self.random.random() < probability

    def deprecation(self) -> str:
        return "option deprecated = true; " if self.chance(0.1) else ""

    def declare(self, name: str, scope: str, depth: int) -> Declared:
        declared = Declared(name, f"{scope}.{name}")
        self.declared.append(declared)
        if self.chance(0.25):
            names = self.random.sample([*MEMBER_NAMES.split(), "1", "2D"], self.random.randint(1, 4))
            declared.values = [f"{name.upper()}_{value.upper()}" for value in names]
        elif depth < 2 and self.chance(0.3):
            declared.nested = [self.declare(self.random.choice(TYPE_NAMES.split()), declared.full_name, depth + 1)]
        return declared

    def enum(self, declared: Declared) -> str:
        numbers = self.random.sample([1, 2, 7, -1, 2**31 - 1, -(2**31)], len(declared.values))
        if not self.is_proto2 or self.chance(0.5):
            numbers[0] = 0
        options = self.deprecation()
        if len(numbers) > 1 and self.chance(0.4):
            numbers[-1] = self.random.choice(numbers[:-1])
            options += "option allow_alias = true; "
        values = [f"{name} = {number}{self.options([])};" for name, number in zip(declared.values, numbers)]
        return f"enum {declared.name} {{ {options}{' '.join(values)} }}"

    def options(self, given: list[str]) -> str:
        options = given + ["deprecated = true"] * self.chance(0.05)
        return f" [{', '.join(options)}]" if options else ""

    def well_known(self) -> str:
        name = self.random.choice(list(WELL_KNOWN))
        self.imports.add(WELL_KNOWN[name])
        return f".google.protobuf.{name}"

    def type(self) -> tuple[str, tuple[str, ...]]:
        """Returns the name of a type, and its possible defaults. A message has none."""
        if self.chance(0.55):
            scalar = self.random.choice(SCALARS)
            return scalar, DEFAULTS[scalar]
        if self.chance(0.15):
            return self.well_known(), ()
        declared = self.random.choice(self.declared)
        return f".{declared.full_name}", tuple(declared.values)

    def field(self, name: str, number: int, is_in_oneof: bool) -> str:
        ty, defaults = self.type()
        labels = ["required", "optional", "optional"] if self.is_proto2 else ["", "", "optional"]
        label = "" if is_in_oneof else self.random.choice([*labels, "repeated", "map"])
        if label == "map":
            return f"map<{self.random.choice(KEYS)}, {ty}> {name} = {number};"
        if label == "required" and not defaults and self.chance(0.7):
            label = "optional"
        has_default = self.is_proto2 and defaults and label != "repeated" and self.chance(0.6)
        options = self.options([f"default = {self.random.choice(defaults)}"] if has_default else [])
        return f"{label} {ty} {name} = {number}{options};".strip()

    def message(self, declared: Declared) -> str:
        names = self.random.sample(MEMBER_NAMES.split(), self.random.randint(0, 6))
        if self.chance(0.02):
            names += [f"wide_{index}" for index in range(120)]
        numbers = self.random.sample([*range(1, len(names) + 4), 2048, 2**29 - 1], len(names))
        fields = list(zip(names, numbers))
        parts = [self.declaration(nested) for nested in declared.nested]
        while fields:
            name, number = fields.pop()
            if fields and self.chance(0.2):
                members = [fields.pop() for _ in range(min(len(fields), self.random.randint(1, 3)))]
                parts.append(f"oneof {name} {{ {' '.join(self.field(*member, True) for member in members)} }}")
            else:
                parts.append(self.field(name, number, False))
        return (
            f"message {declared.name} {{ {self.deprecation()}".rstrip()
            + "\n"
            + "".join(f"  {part}\n" for part in parts)
            + "}"
        )

    def declaration(self, declared: Declared) -> str:
        return self.enum(declared) if declared.values else self.message(declared)

    def chain(self, length: int) -> list[str]:
        label = "optional " if self.is_proto2 else ""
        forms = ["oneof kind { NEXT next = 1; string text = 2; }", "repeated NEXT next = 1;"]
        form = self.random.choice([*forms, "map<string, NEXT> next = 1;", f"{label}NEXT next = 1;"])
        following = [*(f"Link{index}" for index in range(1, length)), "string"]
        return [f"message Link{index} {{ {form.replace('NEXT', ty)} }}" for index, ty in enumerate(following)]

    def service(self, messages: list[str]) -> str:
        def side() -> str:
            return "stream " * self.chance(0.15) + (
                self.well_known() if self.chance(0.1) else self.random.choice(messages)
            )

        methods = ["rpc Echo(Root) returns (Root);"]
        for name in self.random.sample(MEMBER_NAMES.split(), self.random.randint(0, 2)):
            spelled = name.title().replace("_", "") if self.chance(0.6) and name != "_1" else name
            methods.append(f"rpc {spelled}({side()}) returns ({side()}) {{ {self.deprecation()}}}")
        body = "".join(f"  {method}\n" for method in methods)
        return f"service {self.random.choice(TYPE_NAMES.split())} {{ {self.deprecation()}".rstrip() + f"\n{body}}}"

    def file(self) -> str:
        top = [self.declare(name, self.package, 0) for name in self.random.sample(TYPE_NAMES.split(), 3)]
        parts = [self.declaration(declared) for declared in top]
        messages = [f".{declared.full_name}" for declared in self.declared if not declared.values]
        if self.chance(0.05):
            parts += self.chain(self.random.choice(CHAINS))
            messages.append("Link0")
        fields = "".join(f"  optional {ty} part{number} = {number};\n" for number, ty in enumerate(messages, 1))
        parts += [f"message Root {{\n{fields}}}", self.service(messages or ["Root"])]
        head = [f'syntax = "proto{2 if self.is_proto2 else 3}";', f"package {self.package};"]
        head += [f'import "google/protobuf/{name}.proto";' for name in sorted(self.imports)]
        return "\n".join(head + parts) + "\n"


def generate(seed: int) -> str:
    """Returns a file whose message `Root` contains all its others."""
    return Writer(seed).file()


if __name__ == "__main__":
    print(generate(int(sys.argv[1])), end="")
