"""The part `gateways`, in which the CPU time of the server counts."""

import base64
import http.client
import json
from typing import Any

import grpc
from bench import Bench, Call, clock_of
from connections import GRPC_OPTIONS, raw_grpc_call
from inputs import INPUTS, SERIES, SIGNATURE, service_of

# The decimal places of the input `floats` in JSON, which are about those of an `f32`.
F32_PLACES = 7


def post(address: str, method: str, arguments: dict[str, Any]) -> Call:
    connection = http.client.HTTPConnection(address)
    path = f"/{service_of(method)}.{method}"
    body = json.dumps(arguments, ensure_ascii=False, separators=(",", ":")).encode()

    def call() -> None:
        connection.request("POST", path, body, {"content-type": "application/json"})
        response = connection.getresponse()
        text = response.read()
        if response.status != http.HTTPStatus.OK:
            raise ValueError(f"{address}{path} returned the status {response.status}: {text!r}")

    return call


def request_for(name: str) -> tuple[str, dict[str, Any]]:
    """Returns the method and its JSON arguments."""
    match name:
        case "series":
            return "document", {"value": SERIES}
        case "signed":
            return name, {"value": INPUTS["records"], "signature": list(SIGNATURE)}
        case "floats":
            return name, {"value": [round(number, F32_PLACES) for number in INPUTS[name]]}
        case _:
            return name, {"value": INPUTS[name]}


def gateways(bench: Bench) -> None:
    with (
        grpc.insecure_channel(bench.address("grpc"), GRPC_OPTIONS) as gateway,
        grpc.insecure_channel(bench.address("tonic"), GRPC_OPTIONS) as tonic,
    ):
        for name in bench.selected([*INPUTS, "signed", "series"]):
            request = request_for(name)
            systems = {
                "HTTP gateway": post(bench.address("http"), *request),
                "axum": post(bench.address("axum"), *request),
            }
            if name == "file":
                file = INPUTS[name] | {"data": base64.b64encode(bytes(INPUTS[name]["data"])).decode()}
                systems["HTTP gateway, base64"] = post(bench.address("http"), name, {"value": file})
            if name != "series":
                systems |= {"gRPC gateway": raw_grpc_call(gateway, name), "tonic": raw_grpc_call(tonic, name)}
            bench.compare(name, systems, dict.fromkeys(systems, clock_of(bench.server_pid)))
