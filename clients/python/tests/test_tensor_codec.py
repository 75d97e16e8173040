"""NumPy's arrays become tensors with the same values, or the call fails with a clear error."""

import struct

import msgpack
import numpy as np
import pytest

from rpcnet import Method, RpcError, codec

METHOD = Method("T.t", 1, codec.Fields(), codec.UNIT, codec.UNIT)
DTYPES = ["i8", "i16", "i32", "i64", "u8", "u16", "u32", "u64", "f32", "f64"]


def trip(dtype, value):
    return METHOD.decode(codec.tensor(dtype), METHOD.encode(codec.tensor(dtype), value))


def test_data_is_little_endian_and_row_major():
    message = METHOD.encode(codec.tensor("f32"), np.array([[1, 4], [2, 5], [3, 6]], ">f4").T)
    assert message == msgpack.packb({"dtype": "f32", "shape": [2, 3], "data": struct.pack("<6f", 1, 2, 3, 4, 5, 6)})


@pytest.mark.parametrize("dtype", DTYPES)
def test_each_layout_keeps_its_bits_and_arrives_writable(dtype):
    flat = np.frombuffer(b"\xff" * 8 + bytes(range(184)), f"{dtype[0]}{int(dtype[1:]) // 8}")
    grid = flat.reshape(2, 3, -1)
    views = [flat[::2], flat[::-1], flat[::999], grid.T, grid[:, :0], np.broadcast_to(flat[0], (3,))]
    for array in [flat, grid, *views, flat[0], np.array(flat[0]), flat[:1].reshape([1] * 32)]:
        back = trip(dtype, array)
        assert (back.dtype, back.shape, back.tobytes()) == (array.dtype, array.shape, array.tobytes())
        assert back.flags.writeable and back.flags.aligned and back.flags.c_contiguous


def test_other_element_types_are_converted():
    assert trip("f32", np.array([0.1, -np.inf, 1e-300])).tolist() == [float(np.float32(0.1)), -np.inf, 0]
    assert trip("f32", np.array([2**24, -(2**63)])).tolist() == [2**24, -(2**63)]
    assert trip("u8", np.array([0, 255], ">i8")).tolist() == [0, 255]
    assert trip("u8", np.zeros((0, 2), int)).shape == (0, 2)


@pytest.mark.parametrize(
    ("dtype", "value", "text"),
    [
        ("u8", np.array([256]), "from 0 to 255"),
        ("u64", np.array([-1]), "from 0 to"),
        ("i64", np.array([2**63], "u8"), "expected integers"),
        ("i32", np.array([1.0]), "of int32, got float64"),
        ("u8", np.array([True]), "got bool"),
        ("f32", np.array([1j]), "got complex"),
        ("i64", np.array([1], "m8[ns]"), "got timedelta"),
        ("f32", np.array([np.inf, 1e39]), "too large for 32 bits"),
        ("f32", np.array([2**24 + 1]), "no exact form"),
        ("f64", np.array([2**63 - 1]), "no exact form"),
        ("f64", np.ma.array([1.0], mask=[True]), "masked"),
        ("f64", [1.0], "got list: convert it"),
    ],
)
def test_arrays_that_would_change_are_refused(dtype, value, text):
    with pytest.raises(RpcError, match=f"cannot encode.*{text}"):
        trip(dtype, value)


@pytest.mark.parametrize(
    ("changes", "text"),
    [
        ({"dtype": "i32"}, "expected a tensor of f32"),
        ({"shape": [2]}, r"shape \[2\] .* does not fit its 4 bytes"),
        ({"shape": [2**62 + 1]}, "does not fit"),
        ({"shape": [-1]}, "shape: 0: expected an integer"),
        ({"shape": [1] * 33}, "at most 32 dimensions"),
        ({"shape": [0, 2**64 - 1], "data": b""}, "too large"),
        ({"shape": [0, 2**62, 2**62], "data": b""}, "too large"),
        ({"data": "text"}, "data: expected bytes"),
    ],
)
def test_malformed_tensors_are_errors(changes, text):
    with pytest.raises(RpcError, match=text):
        METHOD.decode(codec.tensor("f32"), msgpack.packb({"dtype": "f32", "shape": [1], "data": bytes(4)} | changes))
