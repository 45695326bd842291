"""Measures the ordinary uses of a log beside SQLite, with `bench/programs/finding.py`.

A search should cost what it returns. So with `--large-stores`, the searches also run in stores that
differ from the usual one in one way. Their floor is the same search in the usual store.
"""

import dataclasses
import functools

from . import figures, peers
from .cases import Case, Context, Results, run_program
from .peers import Peer
from .syncs import Result

GROUP = "finding"
SQLITE = Peer("sqlite", "SQLite with indexes", "Python's standard library", server="sqlite3")
PEERS = [SQLITE]
SMALL_MESSAGES = {"full": 20_000, "quick": 20_000, "smoke": 400}
USUAL_MESSAGES = {"full": 2_000_000, "quick": 200_000, "smoke": 600}
TOPICS = {"full": 1000, "quick": 1000, "smoke": 20}
SECONDS_OF_A_TURN = {"full": 0.1, "quick": 0.1, "smoke": 0.001}
# Some turns take seconds, such as the check of a whole database.
MAX_TURNS = 3
# It takes minutes to fill the largest store.
TIMEOUT_SECONDS = 1800


@dataclasses.dataclass(frozen=True)
class Store:
    """A store in which the work is measured."""

    title: str
    messages: int
    # What the program needs to know of it, besides its messages.
    words: tuple[str, ...] = ()
    # The store with which it is compared. None if that is SQLite.
    floor: Store | None = None

    @property
    def name(self) -> str:
        return f"{GROUP}: {self.title}"


def of_size(messages: int, floor: Store | None = None) -> Store:
    return Store(f"{messages:,} messages", messages, floor=floor)


def stores(context: Context) -> list[Store]:
    """The stores of this run."""
    usual = of_size(USUAL_MESSAGES[context.amount])
    topics = TOPICS[context.amount]
    large = [
        of_size(10 * usual.messages, usual),
        Store(f"{topics:,} topics", usual.messages, ("--topics", str(topics)), usual),
        Store("no queues", usual.messages, ("--without-queues",), usual),
    ]
    return [of_size(SMALL_MESSAGES[context.amount]), usual, *large * context.has_large_stores]


def measure(store: Store, context: Context) -> Result:
    words = ["--tool", str(context.binaries / "cairnlog"), "--messages", str(store.messages)]
    words += ["--turns", str(min(context.rounds, MAX_TURNS))]
    words += ["--seconds", str(SECONDS_OF_A_TURN[context.amount]), *store.words]
    if store.floor:
        words.append("--only-searches")
    elif peers.present(context, PEERS):
        words.append("--sqlite")
    return run_program(
        context, "finding.py", words, is_pinned=False, timeout_seconds=TIMEOUT_SECONDS
    )


def cases(context: Context) -> list[Case]:
    """One case for each store. It is filled once, and its turns count as rounds."""
    return [
        Case(store.name, functools.partial(measure, store), GROUP, once=True, memory=True)
        for store in stores(context)
    ]


def row(work: str, store: Store, results: Results) -> figures.Row:
    """The time of one work in one store, beside SQLite or the usual store."""
    name = f"{work}, {store.title}"
    times = results[store.name][0][work]
    if store.floor:
        floors = results[store.floor.name][0][work]["ours"]
        target = {"ratio_at_least": 0.5}
        made = figures.row(name, "us", times["ours"], store.floor.title, floors, target)
    else:
        made = figures.row(name, "us", times["ours"])
        peers.add(made, SQLITE, [{"us": time} for time in times.get("sqlite", [])], "us")
    return made | {"table": GROUP, "title": work, "store": store.title}


def rows(context: Context, results: Results) -> list[figures.Row]:
    """One row for each work in each store."""
    return [
        row(work, store, results) for store in stores(context) for work in results[store.name][0]
    ]
