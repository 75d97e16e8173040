"""The model, which knows nothing of rpcnet. The first import downloads it (90 MB)."""

import numpy
import onnxruntime  # type: ignore[import-untyped]
from huggingface_hub import hf_hub_download
from numpy.typing import NDArray
from tokenizers import Padding, Tokenizer, Truncation

Vector = NDArray[numpy.float32]
NAME = "Xenova/all-MiniLM-L6-v2"
TOKENS_MAX = 256

tokenizer = Tokenizer.from_file(hf_hub_download(NAME, "tokenizer.json")).compile()
options = onnxruntime.SessionOptions()
# Each worker uses one core.
options.intra_op_num_threads = 1
session = onnxruntime.InferenceSession(hf_hub_download(NAME, "onnx/model.onnx"), options, ["CPUExecutionProvider"])


def embed(texts: list[str]) -> list[Vector]:
    """Returns a unit vector of 384 numbers for each text: the direction of the mean of its tokens' vectors."""
    encodings = tokenizer.encode_batch(texts, padding=Padding(), truncation=Truncation(TOKENS_MAX))
    ids = numpy.array([encoding.ids for encoding in encodings], numpy.int64)
    mask = numpy.array([encoding.attention_mask for encoding in encodings], numpy.int64)
    [tokens] = session.run(None, {"input_ids": ids, "attention_mask": mask, "token_type_ids": numpy.zeros_like(ids)})
    sums = (tokens * mask[:, :, None].astype(numpy.float32)).sum(axis=1)
    return list(sums / numpy.linalg.norm(sums, axis=1, keepdims=True))
