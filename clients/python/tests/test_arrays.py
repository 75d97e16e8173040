"""Tensors in generated modules, the gateway and the command, against testing/languages."""

import copy
import http.client
import json
import os
import runpy
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import numpy
import pytest
from conftest import BINARIES, parse_targets, started

import rpcnet


@pytest.fixture(scope="module")
def server(directory):
    with started("languages", "arrays", TMPDIR=str(directory)) as (_, line):
        yield parse_targets(line)


@pytest.fixture(scope="module")
def arrays(generate, server):
    return generate("arrays", server["tcp"].removeprefix("tcp://"), "--service", "Arrays")


@pytest.fixture
def stub(arrays, server):
    with rpcnet.BlockingClient(server["tcp"], rpcnet.Config(ca_file=server["ca"])) as client:
        yield arrays.ArraysBlockingClient(client)


def limits():
    """Returns the values of `Arrays.limits`."""
    tensors = {}
    for kind in "iu":
        for size in (1, 2, 4, 8):
            info = numpy.iinfo(f"{kind}{size}")
            tensors[f"{kind}{info.bits}"] = numpy.array([[info.min, info.max, 0], [1, 2, info.max - 1]], info.dtype)
    for size, nan in ((4, 0x7F80_0123), (8, 0x7FF0_0000_0000_0123)):
        info = numpy.finfo(f"f{size}")
        floats = numpy.array([[0, -0.0, -numpy.inf], [info.max, info.smallest_subnormal, 0.1]], info.dtype)
        floats.view(f"u{size}")[0, 0] = nan
        tensors[f"f{info.bits}"] = floats
    return tensors


def bits(array):
    return array.dtype, array.shape, array.tobytes()


def request(server, path, body=None):
    with closing(http.client.HTTPConnection(server["http"].removeprefix("http://"))) as connection:
        if body is None:
            connection.request("GET", path)
        else:
            connection.request("POST", path, json.dumps(body), {"content-type": "application/json"})
        response = connection.getresponse()
        return response.status, json.load(response)


def test_every_element_type_has_the_bits_of_rust(arrays, stub):
    received = stub.limits()
    for dtype, expected in limits().items():
        assert bits(getattr(received, dtype)) == bits(expected)
    for layout in (numpy.asarray, numpy.asfortranarray, lambda it: it.byteswap().view(it.dtype.newbyteorder())):
        stub.check_limits(arrays.Tensors(**{dtype: layout(array) for dtype, array in limits().items()}))
    received.f32[0, 1] = 0.0
    with pytest.raises(rpcnet.ApplicationError):
        stub.check_limits(received)


def test_views_and_unusual_shapes_arrive_unchanged(stub):
    image = numpy.arange(3 * 224 * 224, dtype="f4").reshape(3, 224, 224)
    for value in (image, image.T, image[1, ::-2], image[:, :0], image[1, 2, 3, ...], numpy.ones([1] * 32, "f4")):
        assert bits(stub.tensor(value)) == bits(value)


def test_tensors_pass_through_tag_flatten_and_untagged(arrays, stub):
    matrix = numpy.arange(6).reshape(2, 3).astype
    for value in (
        arrays.BufferedField([matrix("f4"), matrix("f4").T], matrix("u1")),
        arrays.BufferedDirect(matrix("i2")),
        arrays.BufferedFlat(matrix("f8"), {"unit": "m"}),
        arrays.BufferedEither(arrays.SignalFloats(matrix("f4"))),
        arrays.BufferedEither(arrays.SignalIntegers(matrix("i4"))),
    ):
        assert stub.buffered(value) == value


def test_classes_with_tensors_can_be_compared(arrays):
    ones = numpy.ones((2, 2), "f4")
    value = arrays.BufferedField([ones])
    assert value == copy.deepcopy(value)
    for fields in ([[ones * 2]], [[ones[0]]], [[]], [[ones], ones]):
        assert value != arrays.BufferedField(*fields)
    assert value != arrays.BufferedDirect(ones)


USAGE = """
import numpy
from arrays import ArraysBlockingClient

def use(stub: ArraysBlockingClient) -> list[list[float]]:
    matrix = stub.tensor(numpy.ones((2, 1), numpy.float32))
    rows = [matrix.ravel()]
    return [stub.floats(rows[0]), *stub.matrix(matrix), *stub.matrix(rows), *stub.matrix([[2.0]])]

def misuse(stub: ArraysBlockingClient) -> None:
    stub.floats("text")  # type: ignore[arg-type]
    stub.tensor([1.0])  # type: ignore[arg-type]
"""


def test_mypy_and_the_runtime_accept_arrays_for_lists(directory, stub):
    (directory / "array_usage.py").write_text(USAGE)
    cache = Path(os.environ["WORK"]) / "python-mypy-generated"
    mypy = [sys.executable, "-m", "mypy", "--strict", "--cache-dir", cache]
    subprocess.run([*mypy, "array_usage.py"], check=True, cwd=directory)
    use = runpy.run_path(directory / "array_usage.py")["use"]
    assert use(stub) == [[1, 1], [1], [1], [1, 1], [2]]


HANDLERS = """
import arrays
import numpy
from numpy.typing import NDArray

class Model(arrays.ArraysHandler):
    def floats(self, value: list[float]) -> NDArray[numpy.float32]:
        return numpy.ones(2, numpy.float32)

    async def matrix(self, value: list[list[float]]) -> NDArray[numpy.float32]:
        return numpy.ones((2, 2), numpy.float32)
"""


def test_handler_protocols_return_arrays_for_lists(directory, arrays):
    (directory / "array_handlers.py").write_text(HANDLERS)
    cache = Path(os.environ["WORK"]) / "python-mypy-generated"
    mypy = [sys.executable, "-m", "mypy", "--strict", "--cache-dir", cache]
    subprocess.run([*mypy, "array_handlers.py"], check=True, cwd=directory)


TENSOR = {"shape": [2, 1], "values": [0.1, -2.0]}


def test_gateway_and_command_use_the_shape_and_flat_numbers(server):
    for method, value in (
        ("tensor", TENSOR),
        ("buffered", {"type": "Field", "layers": [TENSOR], "mask": None}),
        ("buffered", {"type": "Direct", "shape": [], "values": [-1]}),
        ("buffered", {"type": "Flat", "unit": "m", **TENSOR}),
    ):
        assert request(server, f"/Arrays.{method}", {"value": value}) == (200, value)
        call = ["call", server["tcp"].removeprefix("tcp://"), f"Arrays.{method}", json.dumps({"value": value})]
        assert json.loads(subprocess.check_output([BINARIES / "rpcnet", *call])) == value


def test_gateway_explains_a_shape_that_does_not_fit(server):
    status, problem = request(server, "/Arrays.tensor", {"value": {**TENSOR, "shape": [3]}})
    assert status == 400
    assert "shape [3] needs 3 elements, but has 2" in str(problem)


def test_openapi_describes_the_json_form(server):
    schemas = request(server, "/openapi.json")[1]["components"]["schemas"]
    assert schemas["Tensor.f32"]["required"] == ["shape", "values"]
    assert schemas["Tensor.i16"]["properties"]["values"]["items"]["format"] == "int16"
    assert schemas["Arrays.Buffered.Direct"]["required"] == ["type", "shape", "values"]
