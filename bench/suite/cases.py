"""Cases, and the rounds in which they are measured."""

from __future__ import annotations

import dataclasses
import mmap
import os
import pathlib
import sys
from collections.abc import Callable

from .syncs import Counter

Results = dict[str, list[dict]]

# The number of bytes that are touched before a case that needs new memory.
TOUCHED_BYTES = 8 << 30


@dataclasses.dataclass(frozen=True)
class Context:
    """The settings of a run, which every case can use."""

    # The directory for the stores. Every case removes its own.
    directory: pathlib.Path
    # The directory of the programs.
    binaries: pathlib.Path
    # The directory of the programs for other stores, if they are built.
    peers: pathlib.Path
    # How much to measure: "full", "quick", or "smoke", whose figures mean nothing.
    amount: str
    rounds: int
    # How long a case appends in one round.
    seconds: float
    # Counts syncs. None if this machine has no way to count them.
    counter: Counter | None
    # Whether each sync is made longer, as on another disk.
    has_slow_syncs: bool = False


@dataclasses.dataclass(frozen=True)
class Case:
    """Something that is measured in rounds."""

    name: str
    # Measures one round. If it fails, it raises an exception, which ends the whole run.
    measure: Callable[[Context], dict]
    # Cases with the same group are compared, so they are measured directly one after the other.
    group: str
    # The case is measured only in the first round, because its program has its own rounds.
    once: bool = False
    # The case fills new memory as fast as it can, so the machine must have the memory ready.
    memory: bool = False
    # Whether the results so far ask for another round.
    goes_on: Callable[[Results], bool] = lambda _: True


def touch_memory() -> None:
    """Touches half of the free memory, at most 8 GiB, so that the machine has it ready.

    A virtual machine returns free memory to its host. To get it back takes ten times as long as to
    fill it, and the benchmark would measure the host and the kernel, not a store. The system gives
    out free memory in no particular order, so this function touches much more than a store needs.
    """
    available = os.sysconf("SC_AVPHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")
    size = min(TOUCHED_BYTES, available // 2)
    with mmap.mmap(-1, size, flags=mmap.MAP_PRIVATE | mmap.MAP_POPULATE):
        pass


def in_groups(cases: list[Case]) -> list[list[Case]]:
    """Splits the cases into their groups, in the order of the first case of each group."""
    groups: dict[str, list[Case]] = {}
    for case in cases:
        groups.setdefault(case.group, []).append(case)
    return list(groups.values())


def measure(context: Context, cases: list[Case]) -> Results:
    """Measures the cases round by round. Each round begins with another case of a group, because
    the first case finds the machine in another state than the cases after it."""
    results: Results = {case.name: [] for case in cases}
    assert len(results) == len(cases), "two cases have one name"
    for number in range(context.rounds):
        for group in in_groups(cases):
            first = number % len(group)
            for case in group[first:] + group[:first]:
                if not (case.once and number) and case.goes_on(results):
                    print(f"round {number + 1}: {case.name}", file=sys.stderr, flush=True)
                    if case.memory and context.amount != "smoke":
                        touch_memory()
                    results[case.name].append(case.measure(context))
    return results
