"""Measures Python processes that share a store, with `bench/programs/processes.py`.

The floor of their durable appends is the same number of threads in one process.
"""

import functools

from . import figures, peers
from .cases import Case, Context, Results, run_program
from .peers import Peer
from .syncs import Result

COUNTS = (1, 4, 16)
PEERS = [
    Peer("sqlite", "SQLite", "Python's standard library"),
    Peer("lmdb", "LMDB", "Python"),
    peers.CHRONICLE,
]
BATCHES = "a client process appends 500 messages of 100 bytes in a call"
READER = "from an append to a waiting reader in another process"
RATE = "messages_per_second"


def title(count: int) -> str:
    return f"durable appends, {count} {'processes' if count > 1 else 'process'}"


def measure(kind: str, count: int, context: Context) -> Result:
    words = [kind, str(count), str(context.seconds)]
    java = ["--java", *peers.java(context, "OneOfSeveral", "-Xms64m")]
    is_java = kind == peers.CHRONICLE.word
    is_pinned = count == 1 and kind != "reader"
    return run_program(context, "processes.py", words + java * is_java, is_pinned=is_pinned)


def cases(context: Context) -> list[Case]:
    """For each number of processes, one case for cairnlog, for its baseline and for each store."""
    made = []
    for count in COUNTS:
        group = title(count)
        made.append(Case(group, functools.partial(measure, "shared", count), group))
        made.append(Case(f"threads: {group}", functools.partial(measure, "threads", count), group))
        others = [
            peers.case(peer, group, functools.partial(measure, peer.word, count))
            for peer in peers_for(context, count)
        ]
        made += peers.only_the_fastest(others)
    made.append(Case(BATCHES, functools.partial(measure, "batches", 1), BATCHES, memory=True))
    return [*made, Case(READER, functools.partial(measure, "reader", 1), READER)]


def peers_for(context: Context, count: int) -> list[Peer]:
    """The stores for this number of processes. `appends` measures a single one in Java."""
    return [peer for peer in peers.present(context, PEERS) if count > 1 or peer.language != "Java"]


def rows(context: Context, results: Results) -> list[figures.Row]:
    """One row for each number of processes, one for batches, and two for the reader."""

    def values(case: str, figure: str = RATE) -> list[float]:
        return [result[figure] for result in results[case]]

    made = []
    for count in COUNTS:
        group = title(count)
        floor = "as many threads in one process"
        row = figures.row(group, "records/s", values(group), floor, values(f"threads: {group}"))
        for peer in peers_for(context, count):
            peers.add(row, peer, results[peers.case_name(peer, group)], RATE)
        made.append(row)
    return [
        *made,
        figures.row(BATCHES, "records/s", values(BATCHES)),
        figures.row(f"{READER}, median", "us", values(READER, "p50_us")),
        figures.row(f"{READER}, p99", "us", values(READER, "p99_us")),
    ]
