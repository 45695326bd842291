"""The arguments and the messages that the two programs in Python share."""

import pathlib
import sys
from collections.abc import Iterator

from cairnlog import Message

BATCH_MESSAGES = 100
POLL_MESSAGES = 32
STRIDE = 7919
PROPERTIES = {"region": "north", "source": "web"}

DIRECTORY, ROLE = sys.argv[1:3]
BODIES = pathlib.Path(sys.argv[3]).read_bytes().splitlines()
HAS_FIELDS = sys.argv[4] == "fields"
KEYS = [f"key-{number}" for number in range(len(BODIES))]


def turns() -> Iterator[tuple[str, int]]:
    """The call and the count of each line of the input."""
    for line in sys.stdin:
        call, count = line.split()
        yield call, int(count)


def keyed(first: int, end: int) -> Iterator[tuple[bytes, str]]:
    return zip(BODIES[first:end], KEYS[first:end], strict=True)


def lists(count: int) -> Iterator[list[Message]]:
    for first in range(0, count, BATCH_MESSAGES):
        if HAS_FIELDS:
            yield [
                Message("written", body, tag="info", keys=[key], properties=PROPERTIES)
                for body, key in keyed(first, first + BATCH_MESSAGES)
            ]
        else:
            yield [Message("written", body) for body in BODIES[first : first + BATCH_MESSAGES]]


def packs(count: int) -> Iterator[list[Message] | list[bytes]]:
    """A pack also takes bodies in place of messages."""
    if HAS_FIELDS:
        return lists(count)
    return (BODIES[first : first + BATCH_MESSAGES] for first in range(0, count, BATCH_MESSAGES))


def scattered(count: int) -> list[int]:
    return [number * STRIDE % len(BODIES) for number in range(count)]
