"""Compiles functions for one struct, as `dataclasses` does, so that a usual field costs no Python call.

In their source, `field0` and `codec0` belong to the first entry. Keys appear only as literals.
"""

import keyword
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Any

from ._messages import Codec, header_packer, locate, pack, step_to, to_map
from ._meter import charge
from ._reading import Read, Unusual, composed, own_reader
from ._shortcuts import Unchanged, function_of


@dataclass(frozen=True)
class Entry:
    """A field with one key in its struct's map."""

    attribute: str
    sent_key: str
    received_key: str
    codec: Codec
    is_f32: bool
    omits_none: bool
    is_optional: bool  # Rust accepts a missing entry.

    @property
    def may_be_absent(self) -> bool:
        """Whether `None` and a missing entry stand for each other."""
        return self.omits_none and self.is_optional


def entry_bytes(key: str) -> int:
    """Returns the bytes to charge for a key, and for the first byte of its value."""
    return len(key) + 2


def can_compile(attribute: str) -> bool:
    """Returns whether an attribute can stand in source code."""
    return attribute.isascii() and attribute.isidentifier() and not keyword.iskeyword(attribute)


class Compiled:
    """The functions of a struct. Each is compiled at its first use, and leaves unusual values to `general`."""

    def __init__(self, cls: type, entries: Sequence[Entry], general: Codec) -> None:
        self._cls = cls
        self.entries = list(enumerate(entries))
        self._general = general
        self.header: bytes = header_packer().pack_map_header(len(entries))
        self.outline_bytes = sum(entry_bytes(entry.sent_key) for entry in entries)

    @cached_property
    def encode(self) -> Callable[[Any], Any]:
        """Converts an instance to a `dict`, or returns `None` if it is unusual."""
        return self.compile("value", [*self._to_data(), "return data"])

    def encoder_within(self, result: str, step: str) -> Callable[[Any], Any]:
        """Compiles a form of `encode` that returns an expression around `data`, and adds `step` to an error's path."""
        handler = ["except ValueError as error:", f"    raise locate(error, {step!r}) from None"]
        return self.compile("value", [*_under("try:", self._to_data()), *handler, f"return {result}"])

    def _to_data(self) -> list[str]:
        """Returns the lines that convert `value` to `data`."""
        lines = [*self.take_attributes(permits_absent=True), "size = 0", "data = {}"]
        for index, entry in self.entries:
            steps = _with_path(entry, _conversion(index, entry, encodes=True))
            steps.append(f"data[{entry.sent_key!r}] = field{index}")
            if entry.may_be_absent:
                steps = _under(f"if field{index} is not None:", [*steps, f"size += {entry_bytes(entry.sent_key)}"])
            lines += steps
        required = sum(entry_bytes(entry.sent_key) for _, entry in self.entries if not entry.may_be_absent)
        return [*lines, f"charge(size + {required})"]

    @cached_property
    def decode(self) -> Callable[[Any], Any]:
        """Converts a `dict` to an instance, or returns `None` if it lacks a required key or has an unexpected one."""
        counts = [f"({entry.received_key!r} in value)" for _, entry in self.entries if entry.may_be_absent]
        count = f"sum([{', '.join(counts)}], {len(self.entries) - len(counts)})" if counts else len(self.entries)
        lines = [f"if type(value) is not dict or len(value) != {count}: return None"]
        conversions = []
        for index, entry in self.entries:
            steps = _with_path(entry, _conversion(index, entry, encodes=False))
            if entry.may_be_absent:
                lines.append(f"field{index} = value.get({entry.received_key!r})")
                conversions += _under(f"if {entry.received_key!r} in value:", steps)
            else:
                lines += [f"try: field{index} = value[{entry.received_key!r}]", "except KeyError: return None"]
                conversions += steps
        return self.compile("value", [*lines, *conversions, f"return {self.instance()}"])

    def reader(self, has_header: bool = True) -> Read:
        """Compiles a reader that expects the keys in their order, and compares them without decoding them."""
        header = [
            "count = unpacker.read_map_header()",
            f"if count != {len(self.entries)}: return general(read_map(unpacker, count), False)",
        ]
        lines = header if has_header else []
        readers: dict[str, Read] = {}
        for index, entry in self.entries:
            key = pack(entry.received_key)
            lines.append(f"if unpacker.read_bytes({len(key)}) != {key!r}: raise Unusual")
            lines += _read_field(index, entry, readers)
        read = self.compile("unpacker", [*lines, f"return {self.instance()}"], read_map=_read_map, **readers)
        return composed(read, readers.values())

    def take_attributes(self, permits_absent: bool = False) -> list[str]:
        """Returns the lines that read the fields of `value`, or give up if one is not sent and must be."""
        lines = ["if type(value) is not cls or getattr(value, '__absent__', None): return None"]
        for index, entry in self.entries:
            lines.append(f"field{index} = value.{entry.attribute}")
            if entry.omits_none and not (permits_absent and entry.may_be_absent):
                lines.append(f"if field{index} is None: return None")
        return lines

    def instance(self) -> str:
        """Returns the expression that creates an instance from the fields."""
        # Positional arguments are faster, but some classes take only keywords.
        if getattr(self._cls, "__match_args__", None) == tuple(entry.attribute for _, entry in self.entries):
            arguments = [f"field{index}" for index, _ in self.entries]
        else:
            arguments = [f"{entry.attribute}=field{index}" for index, entry in self.entries]
        return f"cls({', '.join(arguments)})"

    def compile(self, parameters: str, lines: list[str], **names: Any) -> Callable[..., Any]:
        """Returns a function with these lines, which can also use `names`."""
        names |= {"locate": locate, "Unusual": Unusual, "cls": self._cls, "general": self._general, "charge": charge}
        names |= {f"codec{index}": function_of(entry.codec) for index, entry in self.entries}
        source = "\n    ".join([f"def convert({parameters}):", *lines])
        exec(compile(source, f"<rpcnet codec of {self._cls.__name__}>", "exec"), names)  # noqa: S102
        function: Callable[..., Any] = names["convert"]
        return function


class Newtype(Compiled):
    """The functions of a class whose only field, `value`, is its whole form on the wire."""

    def __init__(self, cls: type, inner: Codec, general: Codec) -> None:
        entry = Entry("value", "", "", inner, is_f32=False, omits_none=False, is_optional=False)
        super().__init__(cls, [entry], general)
        self.inner = inner

    def _to_data(self) -> list[str]:
        conversion = _conversion(*self.entries[0], encodes=True)
        return ["field0 = value.value", "size = 0", *conversion, "if size: charge(size)", "data = field0"]

    def reader(self, has_header: bool = True) -> Read:
        readers: dict[str, Read] = {}
        lines = _read_field(*self.entries[0], readers)
        return self.compile("unpacker", [*lines, "return cls(field0)"], **readers)


def _read_field(index: int, entry: Entry, readers: dict[str, Read]) -> list[str]:
    """Returns the lines that read the value of a field, and adds the reader that they call to `readers`."""
    if read := own_reader(entry.codec):
        readers[f"read{index}"] = read
        return [f"field{index} = read{index}(unpacker)"]
    return [f"field{index} = unpacker.unpack()", *_conversion(index, entry, encodes=False)]


def _conversion(index: int, entry: Entry, encodes: bool) -> list[str]:
    """Returns the lines that call the codec of a field, unless it would leave the value unchanged."""
    field = f"field{index}"
    statement = f"{field} = codec{index}({field}, {encodes})"
    if not (unchanged := Unchanged.of(entry.codec)):
        return [statement]
    lines = [f"if not ({unchanged.condition(field)}): {statement}"]
    return [*lines, f"else: size += {unchanged.size_source(field)}"] if encodes else lines


def _under(head: str, lines: list[str]) -> list[str]:
    return [head, *(f"    {line}" for line in lines)]


def _with_path(entry: Entry, lines: list[str]) -> list[str]:
    """Makes the errors of some lines name the field."""
    return [
        *_under("try:", lines),
        "except ValueError as error:",
        f"    raise locate(error, {step_to(entry.sent_key)!r}, '{entry.attribute}: ') from None",
    ]


def _read_map(unpacker: Any, count: int) -> Any:
    return to_map([(unpacker.unpack(), unpacker.unpack()) for _ in range(count)])
