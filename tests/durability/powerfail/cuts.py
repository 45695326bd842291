"""Chooses the moments of power failures, and what the disk has stored at them.

SPDX-License-Identifier: Apache-2.0
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from random import Random

from durability.powerfail.disk import Epoch, Write

# The sizes of the pieces that a disk stores whole or not at all. None stands for whole requests.
_PIECE_BYTES = (None, 4096, 512)
# The probabilities with which it has stored each piece.
_SHARES = (0, 0.2, 0.5, 0.9, 0.995, 1)


@dataclass(frozen=True)
class Cut:
    """A power failure. The disk has all writes before an epoch, and some of those in it."""

    epoch: int
    stored: list[Write]
    marks: bytes
    description: str


def choose_epochs(epochs: Sequence[Epoch], count: int, random: Random) -> set[int]:
    """Returns the numbers of `count` epochs, or of all if there are fewer."""
    numbers = range(len(epochs))
    count = min(count, len(epochs))
    # Half of the cuts go where much is written at once: imports, new files, commits of the journal.
    weights = [len(epoch.writes) ** 2 for epoch in epochs]
    chosen = set(random.choices(numbers, weights, k=count // 2))
    others = [number for number in numbers if number not in chosen]
    return chosen | set(random.sample(others, count - len(chosen)))


def choose_cut(epochs: Sequence[Epoch], number: int, random: Random) -> Cut:
    piece_bytes = random.choice(_PIECE_BYTES)
    share = random.choice(_SHARES)
    pieces = _pieces(epochs[number].writes, piece_bytes)
    stored = [piece for piece in pieces if random.random() < share]
    unit = f"pieces of {piece_bytes} bytes" if piece_bytes else "requests"
    description = f"flush {number} of {len(epochs)}, and {share:.1%} of the {unit} after it"
    return Cut(number, stored, epochs[number].marks, description)


def _pieces(writes: Sequence[Write], piece_bytes: int | None) -> Iterator[Write]:
    for offset, data in writes:
        step = piece_bytes or len(data)
        for start in range(0, len(data), step):
            yield Write(offset + start, data[start : start + step])
