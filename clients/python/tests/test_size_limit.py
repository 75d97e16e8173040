"""The encoding of a value stops near the size limit, and never for a value that fits."""

import dataclasses
import enum
import tracemalloc
import uuid

import numpy as np
import pytest
from conftest import failure_of

import rpcnet
from rpcnet import ErrorKind, Executed, Method, codec
from rpcnet._sharing import Oversized
from rpcnet.codec import BINARY, F32, F64, OPAQUE, STR, U8, U64, Field, Variant, list_of, map_of, option

LIMIT = 256 << 10
METHOD = Method("T.t", 1, codec.Fields(), codec.UNIT, codec.UNIT)
Pair = dataclasses.make_dataclass("Pair", ["a", "b"])
Color = enum.Enum("Color", "RED")
ROW = codec.record(Pair, Field("a", "a", U8), Field("b", "b", option(STR)))
NESTED = codec.record(Pair, Field("a", "a", ROW), Field("b", "b", list_of(STR)))
FLAT = codec.record(Pair, Field("a", "x", F32), Field("b", "y", ROW, flattened=True))
SPARSE = codec.record(Pair, *(Field(it, it, option(STR), optional=True, absent_as_none=True) for it in "ab"))
FLAGS = codec.record(Pair, *(Field(it, it * 20, U8, optional=True, absent_as_none=True) for it in "ab"))
TEXT = "x" * 200


def tree(size):
    return Pair(TEXT, [tree(size // 2)] * 2 if size > 2 * len(TEXT) else [])


TREE = codec.lazy(lambda: codec.record(Pair, Field("a", "a", STR), Field("b", "b", list_of(TREE))))
# Each function returns a value of roughly the given number of bytes.
KINDS = {
    "bytes": (BINARY, bytes),
    "view": (BINARY, lambda size: memoryview(bytes(2 * size))[::2]),
    "text": (STR, lambda size: "é" * (size // 2)),
    "integers": (list_of(U64), lambda size: [1 << 40] * (size // 9)),
    "singles": (list_of(F32), lambda size: [0.5] * (size // 5)),
    "matrix": (list_of(list_of(F64)), lambda size: np.zeros((size // 900, 100))),
    "tensor": (codec.tensor("f32"), lambda size: np.zeros(size // 4)),
    "texts": (list_of(STR), lambda size: [TEXT] * (size // 200)),
    "ids": (list_of(list_of(codec.native(codec.UUID, STR))), lambda size: [[uuid.uuid4()] * 10] * (size // 380)),
    "members": (list_of(codec.Tagged(Variant("Red", Color.RED))), lambda size: [Color.RED] * (size // 4)),
    "rows": (list_of(ROW), lambda size: [Pair(1, TEXT)] * (size // 200)),
    "last row": (list_of(ROW), lambda size: [Pair(1, None), Pair(1, "x" * size)]),
    "records": (list_of(NESTED), lambda size: [Pair(Pair(1, TEXT), [TEXT])] * (size // 400)),
    "flattened": (list_of(FLAT), lambda size: [Pair(0.5, Pair(1, TEXT))] * (size // 200)),
    "sparse": (list_of(SPARSE), lambda size: [Pair(None, TEXT), Pair(TEXT, None)] * (size // 400)),
    "absent": (list_of(FLAGS), lambda size: [Pair(1, None), Pair(None, None)] * (size // 24)),
    "present": (list_of(FLAGS), lambda size: [Pair(1, 2)] * (size // 45)),
    "gaps": (list_of(option(STR)), lambda size: [None, TEXT] * (size // 200)),
    "tuples": (list_of(codec.tuple_of(F64, STR)), lambda size: [(0.5, TEXT)] * (size // 200)),
    "tree": (TREE, tree),
    "map": (map_of(U64, STR), lambda size: dict.fromkeys(range(size // 200), TEXT)),
    "document": (OPAQUE, lambda size: {"items": [{"text": TEXT, "number": 0.5}] * (size // 220)}),
    "documents": (list_of(OPAQUE), lambda size: [{"lines": [TEXT] * 10}] * (size // 2000)),
}


def encode_with_peak(kind, value, limit):
    tracemalloc.start()
    try:
        return METHOD.encode_within(kind, value, limit), tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()


@pytest.mark.parametrize("name", KINDS)
def test_refusal_needs_at_most_twice_the_memory_of_a_message_at_the_limit(name):
    kind, create = KINDS[name]
    limit = len(METHOD.encode(kind, create(LIMIT)))
    _, fitting_peak = encode_with_peak(kind, create(LIMIT), limit)
    message, peak = encode_with_peak(kind, create(100 * LIMIT), limit)
    assert isinstance(message, Oversized)
    assert len(message) > limit
    assert peak <= 2 * fitting_peak


@pytest.mark.parametrize("name", KINDS)
@pytest.mark.parametrize("size", [0, 1, 2000, LIMIT])
def test_value_at_the_limit_is_encoded(name, size):
    kind, create = KINDS[name]
    value = create(size)
    message = METHOD.encode(kind, value)
    assert METHOD.encode_within(kind, value, len(message)) == message


def test_opaque_value_whose_sample_is_too_large_is_encoded():
    value = [0] * 1000 + [[TEXT * 10] * 100] + [0] * 1000
    message = METHOD.encode(OPAQUE, value)
    assert METHOD.encode_within(OPAQUE, value, len(message)) == message


async def test_oversized_request_fails_like_one_that_was_encoded(stubs, conformance_address):
    ends = []

    async def observe(call, proceed):
        call.on_end(ends.append)
        await proceed()

    config = rpcnet.Config(development=True, max_message_size=LIMIT)
    async with rpcnet.Client(f"tcp://{conformance_address}", config, interceptors=[observe]) as connection:
        client = stubs.ConformanceClient(connection)
        far = await failure_of(client.upload(bytes(100 * LIMIT)), ErrorKind.MESSAGE_TOO_LARGE, Executed.NO)
    assert f"the request has at least {100 * LIMIT} bytes, but the limit is {LIMIT}" in str(far)
    assert [error.kind for error in ends] == [ErrorKind.MESSAGE_TOO_LARGE]
