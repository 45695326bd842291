"""Measures appends with `cairnlog bench`, which measures their floor in turn with them."""

from __future__ import annotations

import dataclasses
import functools
from collections.abc import Callable

from . import figures, syncs
from .cases import Case, Context, Results

ASYNC_FLOOR = "copy the record and compute its CRC, into a mapped, touched file"
SYNC_FLOOR = "pwrite and fdatasync, one by one"


@dataclasses.dataclass(frozen=True)
class Work:
    """One kind of appends to measure."""

    mode: str
    # The size of a body in bytes.
    size: int
    threads: int
    # The number of appends that each thread has in flight.
    inflight: int = 1

    def __str__(self) -> str:
        name = f"{self.mode} append, {self.size} B"
        name += f", {self.threads} threads" if self.threads > 1 else ", 1 thread"
        return name + (f", {self.inflight} in flight" if self.inflight > 1 else "")

    def arguments(self) -> list[str]:
        """The arguments for `cairnlog bench`, and for the programs that measure other stores."""
        words = ["--json", "--mode", self.mode, "--size", str(self.size)]
        return words + ["--threads", str(self.threads), "--inflight", str(self.inflight)]


WORKS = [
    Work("sync", 1024, 1),
    Work("sync", 1024, 16),
    Work("sync", 1024, 64),
    Work("sync", 1024, 128),
    Work("sync", 1024, 1, 512),
    Work("async", 1024, 1),
    Work("async", 100, 1),
    Work("async", 1024, 2),
]
# What is measured with syncs of another length.
GROUPED = [Work("sync", 1024, 64), Work("sync", 1024, 1, 512)]
# Enough to check that everything runs.
SMOKE = [Work("async", 100, 1), Work("sync", 1024, 1), Work("sync", 1024, 1, 64)]


def works(context: Context) -> list[Work]:
    """The kinds of appends that this run measures."""
    if context.has_slow_syncs:
        return GROUPED
    return SMOKE if context.amount == "smoke" else WORKS


def measure(work: Work, context: Context) -> dict:
    """Measures one round. Returns the object that `cairnlog bench` prints, with counted syncs."""
    words = [str(context.binaries / "cairnlog"), "bench", str(context.directory), "--floor"]
    words += work.arguments()
    return syncs.measured(
        context.counter, lambda seconds: [*words, "--seconds", str(seconds)], context.seconds
    )


def case(name: str, measure_round: Callable[[Context], dict], work: Work) -> Case:
    """Makes a case for this work, by cairnlog or another store."""
    memory = work.mode == "async" or work.inflight > 1
    return Case(name, measure_round, str(work), memory=memory)


def cases(context: Context) -> list[Case]:
    """One case for each work."""
    return [case(str(work), functools.partial(measure, work), work) for work in works(context)]


def rows(context: Context, results: Results) -> list[dict]:
    """One row for each work, with its floor."""
    return [row(work, results[str(work)]) for work in works(context)]


def row(work: Work, rounds: list[dict]) -> dict:
    """The row for all rounds of one work."""
    made = figures.row(
        str(work),
        "records/s",
        [result["messages_per_second"] for result in rounds],
        ASYNC_FLOOR if work.mode == "async" else SYNC_FLOOR,
        [result["floor_messages_per_second"] for result in rounds],
        None,
    )
    made["latency"] = figures.latency(rounds)
    made["syncs_per_record"] = syncs.per_record(rounds)
    return made
