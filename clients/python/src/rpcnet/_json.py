"""Converts the values of generated types to and from the JSON of the HTTP gateway."""

import inspect
from collections.abc import AsyncIterable, Awaitable, Callable, Iterator
from contextlib import contextmanager
from typing import Any, TypeVar, overload

from ._blocking import BlockingStream
from ._json_text import IS_JSON, Writer, has_doubtful_key, parse, write_usual
from ._lookup import annotation_of, check_variant, codec_of, method_of
from ._messages import Codec, Invalid, Refusal, pack

T = TypeVar("T")


def to_json(value: object, of: object = None) -> str:
    """Returns a value as the JSON that the HTTP gateway reads.

    `of` is the value's type, such as `list[Order]`, or the method of a client that returns it. It is not needed for
    generated classes, and for lists and dicts of one.

    Raises `ValueError` if the value does not fit the type, or if JSON cannot represent it.

    To write a value that is not a generated class, such as a tensor, pass its method as `of`.
    """
    return _write(codec_of(annotation_of(value) if of is None else of), value)


@overload
def from_json(text: str | bytes, of: type[T]) -> T: ...  # type: ignore[overload-overlap, unused-ignore]
@overload
def from_json(text: str | bytes, of: Callable[..., Awaitable[T] | AsyncIterable[T] | BlockingStream[T]]) -> T: ...
@overload
def from_json(text: str | bytes, of: Callable[..., T]) -> T: ...
@overload
def from_json(text: str | bytes, of: object) -> Any: ...
def from_json(text: str | bytes, of: object) -> Any:
    """Reads the JSON of `to_json` or of the HTTP gateway.

    `of` is a type, such as `Order` or `list[Order]`, or the method of a client whose result or item the text is.

    Raises `ValueError` if the text is not JSON, or does not fit the type.
    """
    codec = codec_of(of)
    with _converting("read JSON"):
        value = codec(parse(text), False)
        check_variant(of, value)
    return value


def arguments_to_json(method: Callable[..., object], /, *arguments: object, **keywords: object) -> str:
    """Returns the body with which the HTTP gateway calls the method of a client. Raises like `to_json`."""
    described = method_of(method)
    names = [field.attribute for field in described.fields.fields]
    parameters = inspect.signature(method).parameters
    call = inspect.Signature([parameters[name] for name in parameters if name in names]).bind(*arguments, **keywords)
    call.apply_defaults()
    return _write(described.arguments, [call.arguments[name] for name in names])


def arguments_from_json(text: str | bytes, method: Callable[..., object]) -> dict[str, Any]:
    """Reads the JSON of `arguments_to_json` as keyword arguments. Raises like `from_json`."""
    described = method_of(method)
    with _converting("read JSON"):
        values = described.arguments(parse(text), False)
    return {field.attribute: value for field, value in zip(described.fields.fields, values, strict=True)}


def _write(codec: Codec, value: object) -> str:
    with _converting("write JSON"):
        data = codec(value, True)
        message = pack(data)
        text = write_usual(data, message)
        if text and (not has_doubtful_key(text) or _is_read_as(codec, text, message)):
            return text
        written = Writer(message)
        if written.has_ambiguous_key:
            read_back = Writer(_read_back(codec, written.text))
            if read_back.converted_keys != written.converted_keys:
                raise Invalid(
                    "JSON cannot represent the type of a map's keys: derive `JsonSchema` for a type that has no "
                    "description, or give a tag to an untagged enum"
                )
        return written.text


def _read_back(codec: Codec, text: str) -> bytes:
    """Returns the message of the value that a reader finds in a text."""
    return pack(codec(codec(parse(text), False), True))


def _is_read_as(codec: Codec, text: str, message: bytes) -> bool:
    try:
        return _read_back(codec, text) == message
    except (ValueError, TypeError, OverflowError):
        return False


@contextmanager
def _converting(action: str) -> Iterator[None]:
    """Lets codecs use the forms of JSON, and gives their errors one form."""
    token = IS_JSON.set(True)
    try:
        yield
    except RecursionError:
        raise ValueError(f"cannot {action}: values are nested too deeply for Python") from None
    except (ValueError, TypeError, OverflowError, BufferError) as error:
        cause = str(error)
        if isinstance(error, Refusal) and error.path:
            cause = f"`{error.path.removeprefix('.')}`: {error.reason}"
        raise ValueError(f"cannot {action}: {cause}") from None
    finally:
        IS_JSON.reset(token)
