"""A disk in memory that records its writes, the flushes of its cache, and the marks of the load.

SPDX-License-Identifier: Apache-2.0
"""

import mmap
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import NamedTuple

# More than `struct marks` in load/load.h needs. Only the load knows what the bytes mean.
MARKS_BYTES = 512
_CHUNK_BYTES = 1 << 16


class Write(NamedTuple):
    offset: int
    data: bytes


@dataclass
class Epoch:
    """The time between two flushes. All earlier writes are durable, and any part of its own."""

    marks: bytes
    """The marks at its end."""
    writes: list[Write] = field(default_factory=list)


class Disk:
    def __init__(self, size: int) -> None:
        self.size = size
        self.marks = bytes(MARKS_BYTES)
        self._content = mmap.mmap(-1, size, mmap.MAP_PRIVATE)
        self._overwritten: list[Write] = []
        self._epochs: list[Epoch] | None = None

    def read(self, offset: int, size: int) -> bytes:
        return self._content[offset : offset + size]

    def write(self, offset: int, data: bytes) -> None:
        self._overwritten.append(Write(offset, self.read(offset, len(data))))
        self._content[offset : offset + len(data)] = data
        if self._epochs:
            self._epochs[-1].writes.append(Write(offset, data))

    def write_all(self, writes: Iterable[Write]) -> None:
        for offset, data in writes:
            self.write(offset, data)

    def flush(self) -> None:
        if self._epochs and self._epochs[-1].writes:
            self._epochs.append(Epoch(self.marks))

    def mark(self, offset: int, data: bytes) -> None:
        self.marks = self.marks[:offset] + data + self.marks[offset + len(data) :]
        if self._epochs:
            self._epochs[-1].marks = self.marks

    @contextmanager
    def recording(self) -> Iterator[list[Epoch]]:
        """Gives the list to which the disk adds its epochs until the block ends."""
        self._epochs = [Epoch(self.marks)]
        try:
            yield self._epochs
        finally:
            self._epochs = None

    @contextmanager
    def temporary_changes(self) -> Iterator[None]:
        """Undoes the writes and marks of the block at its end."""
        marks = self.marks
        earlier_writes = len(self._overwritten)
        try:
            yield
        finally:
            self.marks = marks
            while len(self._overwritten) > earlier_writes:
                offset, data = self._overwritten.pop()
                self._content[offset : offset + len(data)] = data

    def forget_overwritten(self) -> None:
        """Frees the memory for undoing writes. Call this only outside of `temporary_changes`."""
        self._overwritten.clear()

    def save(self, image: Path) -> None:
        """Writes the content to a sparse file."""
        zeros = bytes(_CHUNK_BYTES)
        with image.open("wb") as file:
            file.truncate(self.size)
            for offset in range(0, self.size, _CHUNK_BYTES):
                if (chunk := self.read(offset, _CHUNK_BYTES)) != zeros:
                    file.seek(offset)
                    file.write(chunk)
