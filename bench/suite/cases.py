"""Cases, and the rounds in which they are measured."""

import contextlib
import dataclasses
import mmap
import os
import pathlib
import sys
import tempfile
from collections.abc import Callable

from .syncs import Counter, Result, printed

# All rounds of each case, by its name.
Results = dict[str, list[Result]]

ROOT = pathlib.Path(__file__).resolve().parents[2]
PROGRAMS = ROOT / "bench" / "programs"

# The most bytes that are touched before a case that needs new memory.
TOUCHED_BYTES = {"full": 8 << 30, "quick": 3 << 30, "smoke": 1 << 20}


@dataclasses.dataclass(frozen=True)
class Context:
    """The settings of a run, which every case can use."""

    # The directory for the stores. Every case removes its own.
    directory: pathlib.Path
    # The directory of the programs.
    binaries: pathlib.Path
    # The directory that has the Python package.
    package: pathlib.Path
    # The directory of the programs for other stores, if they are built.
    peers: pathlib.Path
    # The other stores to measure.
    peer_words: frozenset[str]
    # How much to measure: "full", "quick", or "smoke", whose figures mean nothing.
    amount: str
    rounds: int
    # How long a case appends in one round.
    seconds: float
    # Counts syncs. None if this machine has no way to count them.
    counter: Counter | None
    # The processor for a thread that appends alone. None if it is not pinned.
    processor: int | None
    # A regular expression that chooses rows of `appends`, `calls` and `streams` by their names.
    work: str = ""
    # Whether each sync is made longer, as on another disk.
    has_slow_syncs: bool = False
    # Whether the part `finding` also searches in larger stores, and in one without queues.
    has_large_stores: bool = False
    # The file whose lines are the bodies in the part `calls`. None for the manual.
    text: pathlib.Path | None = None


@dataclasses.dataclass(frozen=True)
class Case:
    """Something that is measured in rounds."""

    name: str
    # Measures one round. If it fails, it raises an exception, which ends the whole run.
    measure: Callable[[Context], Result]
    # Cases with the same group are compared, so they are measured directly one after the other.
    group: str
    # The case is measured only in the first round, because it takes long and hardly varies.
    once: bool = False
    # The case fills new memory as fast as it can, so the machine must have the memory ready.
    memory: bool = False
    # Whether the results so far ask for another round.
    goes_on: Callable[[Results], bool] = lambda _: True


def run_program(
    context: Context,
    program: str,
    words: list[str],
    *,
    is_pinned: bool,
    timeout_seconds: float | None = None,
) -> Result:
    """Runs a program of `bench/programs` in a new directory. Returns the object that it prints."""
    path = f"PYTHONPATH={context.package}{os.pathsep}{context.peers / 'python'}"
    with tempfile.TemporaryDirectory(dir=context.directory) as directory:
        command = ["env", path, sys.executable, str(PROGRAMS / program), "--directory", directory]
        if is_pinned and context.processor is not None:
            command += ["--processor", str(context.processor)]
        return printed([*command, *words], timeout_seconds)


def touch_memory(max_bytes: int) -> None:
    """Touches half of the free memory, at most `max_bytes`, so that the machine has it ready.

    A virtual machine returns free memory to its host. To get it back takes ten times as long as to
    fill it, and the benchmark would measure the host and the kernel, not a store. The system gives
    out free memory in no particular order, so this function touches much more than a store needs.
    """
    available = os.sysconf("SC_AVPHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")
    pages = min(max_bytes, available // 2) // mmap.PAGESIZE
    with mmap.mmap(-1, pages * mmap.PAGESIZE, flags=mmap.MAP_PRIVATE) as memory:
        # Huge pages make this six times as fast. Not every kernel has them.
        with contextlib.suppress(AttributeError, OSError):
            memory.madvise(mmap.MADV_HUGEPAGE)
        memory[:: mmap.PAGESIZE] = bytes(pages)


def in_groups(cases: list[Case]) -> list[list[Case]]:
    """Splits the cases into their groups, in the order of the first case of each group."""
    groups: dict[str, list[Case]] = {}
    for case in cases:
        groups.setdefault(case.group, []).append(case)
    return list(groups.values())


def in_turn(group: list[Case], number: int) -> list[Case]:
    """The order of a group in one round. A case finds the machine as the case before it left it. So
    every second round is reversed, and each pair of rounds begins with another case."""
    first = number // 2 % len(group)
    order = group[first:] + group[:first]
    return order[::-1] if number % 2 else order


def measure(context: Context, cases: list[Case]) -> Results:
    """Measures the cases round by round."""
    results: Results = {case.name: [] for case in cases}
    assert len(results) == len(cases), "two cases have one name"
    for number in range(context.rounds):
        for group in in_groups(cases):
            for case in in_turn(group, number):
                if not (case.once and number) and case.goes_on(results):
                    print(f"round {number + 1}: {case.name}", file=sys.stderr, flush=True)
                    if case.memory:
                        touch_memory(TOUCHED_BYTES[context.amount])
                    results[case.name].append(case.measure(context))
    return results
