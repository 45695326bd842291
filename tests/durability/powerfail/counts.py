"""How the cuts of a run have ended.

SPDX-License-Identifier: Apache-2.0
"""

from collections import Counter
from enum import StrEnum


class Outcome(StrEnum):
    RIGHT = "right"
    REPAIRED = "right after a repair"
    """Recovery has cut the end of the log."""
    LOST = "with lost messages"
    FAULT = "with another fault"
    NOT_MOUNTED = "not mounted"
    """The file system has refused the disk, so the store was not checked."""
    LOAD_FAILED = "with a failed load"
    """The load has failed in a life, which ends the run."""


Counts = Counter[Outcome]


def describe(counts: Counts) -> str:
    outcomes = ", ".join(f"{counts[outcome]} {outcome}" for outcome in Outcome if counts[outcome])
    return f"{counts.total()} cuts: {outcomes}"
