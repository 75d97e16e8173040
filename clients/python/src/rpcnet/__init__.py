"""Calls and serves rpcnet services. `rpcnet gen python` writes the typed clients and handlers that use this package."""

from typing import TYPE_CHECKING

from ._batching import batched
from ._blocking import BlockingClient, BlockingStream, BlockingStub
from ._call import Context, Method, Schema, Service
from ._classes import is_set
from ._client import Channel, Client, Stub
from ._config import Config
from ._errors import ApplicationError, ErrorClass, ErrorKind, Executed, InvalidArgument, ReadTimeout, RpcError
from ._handler_chain import IncomingCall, WorkerInterceptor, propagate_metadata
from ._intercepted import Proceed, log_calls
from ._interceptors import Interceptor, OutgoingCall
from ._json import arguments_from_json, arguments_to_json, from_json, to_json
from ._messages import Pairs, Some, UnknownVariant
from ._requests import RequestStream
from ._streaming import ResponseStream

if TYPE_CHECKING:
    from ._worker import Worker
else:

    def __getattr__(name: str) -> object:
        """Loads `Worker` at its first use, so that clients start sooner."""
        if name != "Worker":
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        from ._worker import Worker

        return Worker

    def __dir__() -> list[str]:
        return [*globals(), "Worker"]


__all__ = ["BlockingClient", "BlockingStream", "BlockingStub", "Client", "Config", "ResponseStream", "Stub"]
__all__ += ["Channel", "ReadTimeout", "RequestStream", "batched"]
__all__ += ["IncomingCall", "Interceptor", "OutgoingCall", "Proceed", "WorkerInterceptor", "log_calls"]
__all__ += ["propagate_metadata"]
__all__ += ["ApplicationError", "ErrorClass", "ErrorKind", "Executed", "InvalidArgument", "RpcError"]
__all__ += ["arguments_from_json", "arguments_to_json", "from_json", "to_json"]
__all__ += ["Context", "Method", "Pairs", "Schema", "Service", "Some", "UnknownVariant", "Worker", "is_set"]
