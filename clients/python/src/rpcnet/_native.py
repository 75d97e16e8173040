"""Converts the values of Python's standard library to the forms that Rust's common types have on the wire, and back.

Rust's times have nanoseconds, and Python's microseconds. A received value that needs more digits has the attribute
`nanosecond`, like those of pandas, so that it can be sent on unchanged.
"""

import decimal
import ipaddress
import re
import uuid
from collections.abc import Callable
from dataclasses import dataclass
from datetime import UTC, date, datetime, time, timedelta
from typing import Any, SupportsIndex
from urllib.parse import ParseResult, SplitResult

from ._messages import Mismatch

_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_MICROSECOND = timedelta(microseconds=1)
_NANOS_PER_MICROSECOND = 1000
_NANOS_PER_SECOND = 1_000_000_000
_MICROSECOND_DIGITS = 6
_UUID_BYTES = 16
_NANOSECOND_DIGITS = 9
_FRACTION = re.compile(r"\.(\d+)")
_LONG_FRACTION = re.compile(r"\.(\d{7,})")
_ISO_DURATION = re.compile(r"(-?)PT(?:(\d+)H)?(?:(\d+)M)?(?:(\d+)(?:\.(\d{1,9}))?S)?")
# The limits of `rust_decimal`, which would round a number with more digits.
_DECIMAL_SCALE_MAX = 28
_DECIMAL_MANTISSA_END = 1 << 96
_EXACT = decimal.Context(prec=decimal.MAX_PREC, Emax=decimal.MAX_EMAX, Emin=decimal.MIN_EMIN)


@dataclass(frozen=True)
class Conversion:
    """A native type. `from_wire` may raise any `ValueError` or `ArithmeticError`, whose text callers do not see."""

    classes: type | tuple[type, ...]
    name: str
    to_wire: Callable[[Any], Any]
    from_wire: Callable[[Any], Any]


class _Precise:
    """Keeps the digits after the microseconds, also in copies. Comparisons and arithmetic ignore them."""

    nanosecond = 0

    def __reduce_ex__(self, protocol: SupportsIndex) -> Any:
        return (*super().__reduce_ex__(protocol)[:2], vars(self))


class _Datetime(_Precise, datetime):
    pass


class _Time(_Precise, time):
    pass


class _Timedelta(_Precise, timedelta):
    pass


def _nanosecond(value: Any) -> int:
    # pandas names the attribute of its durations `nanoseconds`.
    return int(getattr(value, "nanosecond", None) or getattr(value, "nanoseconds", 0))


def _write_time(value: datetime | time) -> str:
    text = value.isoformat(timespec="microseconds")
    nanosecond = _nanosecond(value)
    return _FRACTION.sub(rf"\g<0>{nanosecond:03}", text, count=1) if nanosecond else text


def _read_time(text: str, plain: Any, precise: Any, is_aware: bool) -> Any:
    fraction = _LONG_FRACTION.search(text)
    digits = fraction[1].rstrip("0") if fraction else ""
    if len(digits) <= _MICROSECOND_DIGITS:
        value = plain.fromisoformat(text)
    else:
        value = precise.fromisoformat(text)
        value.nanosecond = int(digits.ljust(_NANOSECOND_DIGITS, "0")[_MICROSECOND_DIGITS:_NANOSECOND_DIGITS])
    if (value.tzinfo is not None) != is_aware:
        raise ValueError
    return value


def _aware(value: datetime) -> datetime:
    if value.utcoffset() is None:
        raise Mismatch("expected a datetime with a time zone, such as `datetime.now(UTC)`")
    return value


def _write_datetime(value: datetime) -> str:
    if type(value) is datetime and value.tzinfo is UTC:
        # This equals the general form, whose offset takes longer to format than the rest.
        return f"{value.date().isoformat()}T{value.time().isoformat('microseconds')}+00:00"
    return _write_time(_aware(value))


def _write_uuid(value: uuid.UUID) -> str:
    if type(value) is not uuid.UUID:
        return str(value)
    digits = value.int.to_bytes(_UUID_BYTES).hex("-", 2)
    return f"{digits[:4]}{digits[5:29]}{digits[30:34]}{digits[35:]}"


def _write_naive(value: datetime | time) -> str:
    if value.tzinfo is not None:
        raise Mismatch("expected a value without a time zone, because the receiver would drop it")
    return _write_time(value)


def _write_date(value: date) -> str:
    if isinstance(value, datetime):
        raise Mismatch("expected a date, got a datetime: call `.date()`")
    return value.isoformat()


def _total_nanos(duration: timedelta, source: Any) -> int:
    return duration // _MICROSECOND * _NANOS_PER_MICROSECOND + _nanosecond(source)


def _duration(nanos: int) -> timedelta:
    microseconds, nanosecond = divmod(nanos, _NANOS_PER_MICROSECOND)
    if not nanosecond:
        return timedelta(microseconds=microseconds)
    value = _Timedelta(microseconds=microseconds)
    value.nanosecond = nanosecond
    return value


def _write_duration(value: timedelta) -> dict[str, int]:
    secs, nanos = divmod(_total_nanos(value, value), _NANOS_PER_SECOND)
    if secs < 0:
        raise Mismatch("expected a duration that is not negative")
    return {"secs": secs, "nanos": nanos}


def _write_system_time(value: datetime) -> dict[str, int]:
    secs, nanos = divmod(_total_nanos(_aware(value) - _EPOCH, value), _NANOS_PER_SECOND)
    if secs < 0:
        raise Mismatch("expected a time after the start of 1970")
    return {"secs_since_epoch": secs, "nanos_since_epoch": nanos}


def _read_system_time(plain: Any) -> datetime:
    microseconds, nanosecond = divmod(plain.nanos_since_epoch, _NANOS_PER_MICROSECOND)
    value = _EPOCH + timedelta(seconds=plain.secs_since_epoch, microseconds=microseconds)
    if not nanosecond:
        return value
    precise = _Datetime.combine(value.date(), value.timetz())
    precise.nanosecond = nanosecond
    return precise


def _write_iso_duration(value: timedelta) -> str:
    total = _total_nanos(value, value)
    seconds, nanos = divmod(abs(total), _NANOS_PER_SECOND)
    return f"{'-' if total < 0 else ''}PT{seconds}.{nanos:09}S"


def _read_iso_duration(text: str) -> timedelta:
    parts = _ISO_DURATION.fullmatch(text)
    if not parts:
        raise ValueError
    hours, minutes, seconds = (int(part or 0) for part in parts.group(2, 3, 4))
    nanos = ((hours * 60 + minutes) * 60 + seconds) * _NANOS_PER_SECOND
    nanos += int((parts[5] or "").ljust(_NANOSECOND_DIGITS, "0"))
    return _duration(-nanos if parts[1] else nanos)


def _write_big_decimal(value: decimal.Decimal) -> str:
    if not value.is_finite():
        raise Mismatch("expected a finite number")
    return str(value)


def _write_decimal(value: decimal.Decimal) -> str:
    _write_big_decimal(value)
    # Trailing zeros are dropped only if the number does not fit with them.
    for candidate in (value, value.normalize(_EXACT)):
        scale = max(0, -int(candidate.as_tuple().exponent))
        if scale <= _DECIMAL_SCALE_MAX and candidate.copy_abs().scaleb(scale, _EXACT) < _DECIMAL_MANTISSA_END:
            return format(candidate, "f")
    raise Mismatch("the number has more digits than a Rust `Decimal`: round it with `quantize`")


UUID = Conversion(uuid.UUID, "UUID", _write_uuid, uuid.UUID)
URL = Conversion((ParseResult, SplitResult), "URL", lambda value: value.geturl(), str)
IP = Conversion((ipaddress.IPv4Address, ipaddress.IPv6Address), "IP address", str, ipaddress.ip_address)
DATETIME = Conversion(
    datetime,
    "datetime",
    _write_datetime,
    lambda text: _read_time(text, datetime, _Datetime, is_aware=True),
)
NAIVE_DATETIME = Conversion(
    datetime, "datetime", _write_naive, lambda text: _read_time(text, datetime, _Datetime, is_aware=False)
)
DATE = Conversion(date, "date", _write_date, date.fromisoformat)
TIME = Conversion(time, "time", _write_naive, lambda text: _read_time(text, time, _Time, is_aware=False))
DURATION = Conversion(
    timedelta, "timedelta", _write_duration, lambda plain: _duration(plain.secs * _NANOS_PER_SECOND + plain.nanos)
)
ISO_DURATION = Conversion(timedelta, "timedelta", _write_iso_duration, _read_iso_duration)
SYSTEM_TIME = Conversion(datetime, "datetime", _write_system_time, _read_system_time)
DECIMAL = Conversion(decimal.Decimal, "Decimal", _write_decimal, decimal.Decimal)
BIG_DECIMAL = Conversion(decimal.Decimal, "Decimal", _write_big_decimal, decimal.Decimal)
