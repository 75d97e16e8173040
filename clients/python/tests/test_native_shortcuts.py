"""The shortcuts for UUIDs and times write the texts of the standard library."""

import random
import uuid
from datetime import UTC, datetime, timedelta

from rpcnet import codec


def test_uuid_has_its_usual_text():
    generator = random.Random(1)
    for number in [0, 1, (1 << 128) - 1, *(generator.getrandbits(128) for _ in range(100))]:
        assert codec.UUID.to_wire(uuid.UUID(int=number)) == str(uuid.UUID(int=number))


def test_time_in_utc_has_its_usual_text():
    first, last = datetime.min.replace(tzinfo=UTC), datetime.max.replace(tzinfo=UTC)
    for value in [first, last, first + timedelta(microseconds=10), datetime(2026, 1, 2, 3, 4, 5, tzinfo=UTC, fold=1)]:
        assert codec.DATETIME.to_wire(value) == value.isoformat(timespec="microseconds")
        assert codec.DATETIME.from_wire(value.isoformat()) == value
