"""Measures the processor time of a message in all threads, and the time to close the store.

The rate of appends alone would hide the work that they leave to the dispatcher.
"""

import dataclasses
import functools

from . import device, figures, loads
from .cases import Case, Context, Results, touch_memory
from .loads import Load
from .syncs import Result

MESSAGES = {"full": 1_000_000, "quick": 1_000_000, "smoke": 1000}
# About three times the size of a record.
TOUCHED_BYTES_PER_MESSAGE = 1000
# It takes seconds to create and delete thousands of queues.
MAX_ROUNDS = 3
SMOKE_MAX_TOPICS = 20


@dataclasses.dataclass(frozen=True)
class Work:
    """One load, and the work with which it is compared."""

    title: str
    load: Load
    floor: Work | None = None
    target: dict[str, float] | None = None

    @property
    def name(self) -> str:
        return f"processor time of a message, {self.title}"

    def needs_round(self, results: Results) -> bool:
        return len(results[self.name]) < MAX_ROUNDS


BARE = Work("a bare body", Load(200))
FEW_TOPICS = Work("100 topics", Load(200, topics=100))
WORKS = [
    BARE,
    Work(
        "a tag, a key and a property",
        Load(200, has_key=True, has_tag_and_property=True),
        BARE,
        {"at_most": 2.3},
    ),
    FEW_TOPICS,
    Work("1,000 topics", Load(200, topics=1000), FEW_TOPICS, {"ratio_at_least": 0.5}),
    Work("10,000 topics", Load(200, topics=10_000), FEW_TOPICS, {"ratio_at_least": 0.5}),
]


def measure(load: Load, context: Context) -> Result:
    """Measures one round, in a store whose queues exist."""
    topics = min(load.topics, SMOKE_MAX_TOPICS) if context.amount == "smoke" else load.topics
    load = dataclasses.replace(load, topics=topics, max_messages=MESSAGES[context.amount])
    with loads.new_store(context) as store:
        loads.prepare(context, store, topics)
        with loads.ready(loads.in_c(context).pinned(context), store, load) as running:
            device.sync(context.directory)
            # Not before the case: the host would take the memory back while the queues are created.
            touch_memory(load.max_messages * TOUCHED_BYTES_PER_MESSAGE)
            return running.finish()


def cases(_context: Context) -> list[Case]:
    """One case for each work."""
    return [
        Case(work.name, functools.partial(measure, work.load), "costs", goes_on=work.needs_round)
        for work in WORKS
    ]


def row(work: Work, results: Results) -> figures.Row:
    """The processor time, with the rate of the appends and the time to close."""

    def times(one: Work) -> list[float]:
        return [result["processor_us"] / result["messages"] for result in results[one.name]]

    floor_name = work.floor.title if work.floor else ""
    floors = times(work.floor) if work.floor else []
    made = figures.row(work.name, "us", times(work), floor_name, floors, work.target)
    for figure in ("messages_per_second", "closing_us"):
        made[figure] = figures.spread([result[figure] for result in results[work.name]])
    return made | {"table": "costs", "title": work.title}


def rows(_context: Context, results: Results) -> list[figures.Row]:
    """One row for each work."""
    return [row(work, results) for work in WORKS]
