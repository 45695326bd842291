"""Measures Celery on cairnlog and on Redis. `bench/programs/celery_tasks.py` describes a round."""

import functools

from . import figures, peers
from .cases import Case, Context, Results, run_program
from .peers import Peer
from .syncs import Result

GROUP = "Celery"
REDIS = Peer("celery", "Celery 5.7.0 on Redis", "Python", server="redis-server")
PEERS = [REDIS]
OURS, FLOOR = f"{GROUP}: cairnlog", "Celery's transport in memory"
DURABLE = f"{GROUP}: cairnlog with durable enqueues"
# The name of a row, its unit, and its figure in the result of a round.
FIGURES = [
    ("a backlog is finished", "tasks/s", "drained_per_second"),
    ("tasks with results", "tasks/s", "results_per_second"),
    ("a client enqueues tasks", "tasks/s", "enqueued_per_second"),
    ("from an enqueue to its result, median", "us", "p50_us"),
]
TASKS_PER_SECOND = 1250


def measure(broker: str, context: Context) -> Result:
    count = round(TASKS_PER_SECOND * context.seconds)
    return run_program(context, "celery_tasks.py", [broker, str(count)], is_pinned=False)


def cases(context: Context) -> list[Case]:
    """One case for each broker, or none if Celery is missing."""
    if not peers.present(context, PEERS):
        return []
    return [
        Case(OURS, functools.partial(measure, "cairnlog"), GROUP),
        Case(DURABLE, functools.partial(measure, "cairnlog-durable"), GROUP),
        Case(FLOOR, functools.partial(measure, "memory"), GROUP),
        peers.case(REDIS, GROUP, functools.partial(measure, "redis")),
    ]


def rows(context: Context, results: Results) -> list[figures.Row]:
    """One row for each figure. The transport in memory has no results across processes."""
    made = []
    for title, unit, figure in FIGURES if peers.present(context, PEERS) else []:
        values = [result[figure] for result in results[OURS]]
        floors = [result[figure] for result in results[FLOOR] if figure in result]
        row = figures.row(f"{GROUP}: {title}", unit, values, FLOOR, floors)
        peers.add(row, REDIS, results[peers.case_name(REDIS, GROUP)], figure)
        made.append(row)
    if made:
        rates = [result["enqueued_per_second"] for result in results[DURABLE]]
        made.append(figures.row(f"{GROUP}: a client enqueues durable tasks", "tasks/s", rates))
    return made
