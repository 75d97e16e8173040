"""gRPC's interoperability cases, with their names and sizes."""

import time
from contextlib import contextmanager
from functools import partial
from importlib import import_module
from queue import SimpleQueue

import grpc
import nginx
import pytest
from grpc import StatusCode
from programs import TIMEOUT, connect, python_stubs, serve

INCLUDE = "/usr/share/grpc-proto"
LARGE_REQUEST, LARGE_RESPONSE = 271_828, 314_159
REQUEST_SIZES = [27_182, 8, 1_828, 45_904]
RESPONSE_SIZES = [31_415, 9, 2_653, 58_979]
SOAK_ITERATIONS = 50


@pytest.fixture(scope="module")
def services(tmp_path_factory):
    folder = tmp_path_factory.mktemp("interop")
    python_stubs(INCLUDE, [f"grpc/testing/{name}.proto" for name in ["empty", "messages", "test"]], folder)
    # The generated package is inside that of grpcio.
    grpc.__path__.append(str(folder / "grpc"))
    return import_module("grpc.testing.test_pb2_grpc")


@pytest.fixture(scope="module")
def messages(services):
    return import_module("grpc.testing.messages_pb2")


@pytest.fixture
def empty(services):
    return import_module("grpc.testing.empty_pb2").Empty()


@pytest.fixture
def large(messages):
    return messages.SimpleRequest(response_size=LARGE_RESPONSE, payload={"body": bytes(LARGE_REQUEST)})


@pytest.fixture(scope="module", params=["plaintext", "tls", "nginx"])
def new_channel(request, tmp_path_factory):
    with serve("test-service", INCLUDE, "grpc/testing/test.proto") as addresses:
        if request.param == "nginx":
            with nginx.proxy(addresses["plaintext"], tmp_path_factory.mktemp("nginx")) as address:
                yield partial(connect, address)
        else:
            yield partial(connect, addresses[request.param], tls=request.param == "tls")


@pytest.fixture
def stub(services, new_channel):
    with new_channel() as channel:
        grpc.channel_ready_future(channel).result(TIMEOUT)
        yield services.TestServiceStub(channel)


@contextmanager
def open_call(method, timeout=TIMEOUT):
    """Yields a call, and a function that sends a request. The requests end with the block."""
    requests = SimpleQueue()
    try:
        yield method(iter(requests.get, None), timeout=timeout), requests.put
    finally:
        requests.put(None)


@contextmanager
def fails_with(code, message=None):
    with pytest.raises(grpc.RpcError) as failure:
        yield
    assert failure.value.code() == code
    assert message is None or failure.value.details() == message


def output_request(messages, size, *response_sizes):
    parameters = [{"size": response_size} for response_size in response_sizes]
    return messages.StreamingOutputCallRequest(payload={"body": bytes(size)}, response_parameters=parameters)


def assert_zeros(response, size):
    body = response.payload.body
    assert len(body) == body.count(0) == size


def test_empty_unary(stub, empty):
    assert stub.EmptyCall(empty, timeout=TIMEOUT).ByteSize() == 0


def test_large_unary(stub, large):
    assert_zeros(stub.UnaryCall(large, timeout=TIMEOUT), LARGE_RESPONSE)


def test_client_streaming(stub, messages):
    requests = (messages.StreamingInputCallRequest(payload={"body": bytes(size)}) for size in REQUEST_SIZES)
    assert stub.StreamingInputCall(requests, timeout=TIMEOUT).aggregated_payload_size == 74_922


def test_server_streaming(stub, messages):
    request = messages.StreamingOutputCallRequest(response_parameters=[{"size": size} for size in RESPONSE_SIZES])
    for response, size in zip(stub.StreamingOutputCall(request, timeout=TIMEOUT), RESPONSE_SIZES, strict=True):
        assert_zeros(response, size)


def test_ping_pong(stub, messages):
    with open_call(stub.FullDuplexCall) as (call, send):
        for size, response_size in zip(REQUEST_SIZES, RESPONSE_SIZES, strict=True):
            send(output_request(messages, size, response_size))
            assert_zeros(next(call), response_size)
    assert list(call) == []


def test_empty_stream(stub):
    assert list(stub.FullDuplexCall(iter([]), timeout=TIMEOUT)) == []


def test_custom_metadata(stub, messages, large):
    header = ("x-grpc-test-echo-initial", "test_initial_metadata_value")
    trailer = ("x-grpc-test-echo-trailing-bin", b"\xab\xab\xab")
    options = {"metadata": [header, trailer], "timeout": TIMEOUT}
    response, unary = stub.UnaryCall.with_call(large, **options)
    assert_zeros(response, LARGE_RESPONSE)
    duplex = stub.FullDuplexCall(iter([output_request(messages, LARGE_REQUEST, LARGE_RESPONSE)]), **options)
    [response] = duplex
    assert_zeros(response, LARGE_RESPONSE)
    for call in [unary, duplex]:
        assert header in call.initial_metadata()
        assert trailer in call.trailing_metadata()


def test_status_code_and_message(stub, messages):
    # The case asks only for UNKNOWN.
    for code in set(StatusCode) - {StatusCode.OK}:
        status = {"code": code.value[0], "message": "test status message"}
        with fails_with(code, status["message"]):
            stub.UnaryCall(messages.SimpleRequest(response_status=status), timeout=TIMEOUT)
        request = messages.StreamingOutputCallRequest(response_status=status)
        with fails_with(code, status["message"]):
            next(stub.FullDuplexCall(iter([request]), timeout=TIMEOUT))


def test_special_status_message(stub, messages):
    message = "\t\ntest with whitespace\r\nand Unicode BMP \u263a and non-BMP \U0001f608\t\n"
    with fails_with(StatusCode.UNKNOWN, message):
        stub.UnaryCall(messages.SimpleRequest(response_status={"code": 2, "message": message}), timeout=TIMEOUT)


def test_unimplemented_method(stub, empty):
    with fails_with(StatusCode.UNIMPLEMENTED):
        stub.UnimplementedCall(empty, timeout=TIMEOUT)


def test_unimplemented_service(services, new_channel, empty):
    with new_channel() as channel, fails_with(StatusCode.UNIMPLEMENTED):
        services.UnimplementedServiceStub(channel).UnimplementedCall(empty, timeout=TIMEOUT)


def test_cancel_after_begin(stub, empty):
    with open_call(stub.StreamingInputCall.future) as (call, _):
        assert call.cancel()
        assert call.code() == StatusCode.CANCELLED
    test_empty_unary(stub, empty)


def test_cancel_after_first_response(stub, messages, empty):
    with open_call(stub.FullDuplexCall) as (call, send):
        send(output_request(messages, REQUEST_SIZES[0], RESPONSE_SIZES[0]))
        assert_zeros(next(call), RESPONSE_SIZES[0])
        assert call.cancel()
        assert call.code() == StatusCode.CANCELLED
    test_empty_unary(stub, empty)


def test_timeout_on_sleeping_server(stub, messages):
    # The case asks only for 1 ms, in which the call may not reach the handler.
    for timeout in [0.001, 0.2]:
        with open_call(stub.FullDuplexCall, timeout) as (call, send), fails_with(StatusCode.DEADLINE_EXCEEDED):
            send(output_request(messages, REQUEST_SIZES[0]))
            next(call)


def test_rpc_soak(stub, large):
    for _ in range(SOAK_ITERATIONS):
        # This case makes its calls without a deadline.
        assert_zeros(stub.UnaryCall.future(large).result(TIMEOUT), LARGE_RESPONSE)


def test_channel_soak(services, new_channel, large):
    for _ in range(SOAK_ITERATIONS):
        with new_channel() as channel:
            assert_zeros(services.TestServiceStub(channel).UnaryCall.future(large).result(TIMEOUT), LARGE_RESPONSE)


def test_long_lived_channel(stub, large):
    for pause in [0, 1, 1]:
        time.sleep(pause)
        test_large_unary(stub, large)


def test_concurrent_large_unary(stub, large):
    calls = [stub.UnaryCall.future(large, timeout=TIMEOUT) for _ in range(1_000)]
    for call in calls:
        assert_zeros(call.result(), LARGE_RESPONSE)


def test_accepts_calls_that_are_compressed_as_a_whole(stub, messages, large):
    options = {"compression": grpc.Compression.Gzip, "timeout": TIMEOUT}
    assert_zeros(stub.UnaryCall(large, **options), LARGE_RESPONSE)
    requests = (messages.StreamingInputCallRequest(payload={"body": bytes(size)}) for size in REQUEST_SIZES)
    assert stub.StreamingInputCall(requests, **options).aggregated_payload_size == sum(REQUEST_SIZES)
