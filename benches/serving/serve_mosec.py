"""Serves the model with mosec, which reads its address from the arguments."""

import mosec
from workload import BATCH_SIZE, BATCH_WAIT_MS, Vector, load


class Embedder(mosec.Worker):
    def __init__(self) -> None:
        self.embed = load()

    def forward(self, data: list[dict[str, str]]) -> list[Vector]:
        return self.embed([request["text"] for request in data])

    def serialize(self, data: Vector) -> bytes:
        return data.tobytes()


if __name__ == "__main__":
    server = mosec.Server()  # type: ignore[no-untyped-call]
    server.append_worker(Embedder, max_batch_size=BATCH_SIZE, max_wait_time=BATCH_WAIT_MS)
    server.run()  # type: ignore[no-untyped-call]
