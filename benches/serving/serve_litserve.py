"""Serves the model with LitServe: `serve_litserve.py PORT`."""

import sys

import litserve  # type: ignore[import-untyped]
from fastapi import Request, Response
from workload import BATCH_SIZE, BATCH_WAIT_MS, Vector, load


class Embedder(litserve.LitAPI):  # type: ignore[misc]
    def setup(self, device: str) -> None:
        self.embed = load()

    def decode_request(self, request: Request) -> str:
        return str(request["text"])

    def predict(self, texts: list[str]) -> list[Vector]:
        return self.embed(texts)

    def encode_response(self, output: Vector) -> Response:
        return Response(output.tobytes())


if __name__ == "__main__":
    api = Embedder(max_batch_size=BATCH_SIZE, batch_timeout=BATCH_WAIT_MS / 1000, api_path="/inference")
    server = litserve.LitServer(api, accelerator="cpu")
    server.run(host="127.0.0.1", port=sys.argv[1], log_level="error", generate_client_file=False)
