"""Measures the enqueues of tasks, their results beside huey, and what a limit for each key costs.

`task_enqueues.py`, `task_results.py` and `jobs.py` in `bench/programs/` describe the rounds.
"""

import functools

from . import figures, jobs, peers
from .cases import Case, Context, Results, run_program
from .peers import Peer
from .syncs import Result

GROUP = "tasks"
HUEY = Peer("huey", "huey 3.6.3 with its consumer", "Python")
PEERS = [HUEY]
OURS = f"{GROUP}: cairnlog"
LIMITED, FLOOR = f"{GROUP}: a limit for each key", "the same jobs without a limit"
# The name of a row, and its figure in the result of a round.
WAITS = [("median", "p50_us"), ("longest", "max_us")]
DURABLE, ASYNC = f"{GROUP}: durable enqueues", "the same enqueues with flush_mode=async"
ENQUEUES = [
    ("one thread enqueues durable tasks", "alone_per_second"),
    ("64 tasks of asyncio enqueue durable tasks", "concurrent_per_second"),
]


def measure(library: str, context: Context) -> Result:
    return run_program(context, "task_results.py", [library, str(context.seconds)], is_pinned=False)


def measure_enqueues(mode: str, context: Context) -> Result:
    return run_program(context, "task_enqueues.py", [mode, str(context.seconds)], is_pinned=False)


def cases(context: Context) -> list[Case]:
    """One case for each library, each kind of enqueue, and the jobs with and without a limit."""
    made = [Case(OURS, functools.partial(measure, "cairnlog"), GROUP)]
    for name, mode in [(DURABLE, "durable"), (ASYNC, "async")]:
        made.append(Case(name, functools.partial(measure_enqueues, mode), GROUP))
    for name, word in [(LIMITED, "keys-limited"), (FLOOR, "keys")]:
        queue = jobs.Queue(word, is_durable=False)
        made.append(Case(name, functools.partial(jobs.measure, queue), GROUP))
    if peers.present(context, PEERS):
        made.append(peers.case(HUEY, GROUP, functools.partial(measure, "huey")))
    return made


def rows(context: Context, results: Results) -> list[figures.Row]:
    """One row for each figure."""
    made = []
    for title, figure in WAITS:
        values = [result[figure] for result in results[OURS]]
        made.append(figures.row(f"from the enqueue of a task to its result, {title}", "us", values))
        if peers.present(context, PEERS):
            peers.add(made[-1], HUEY, results[peers.case_name(HUEY, GROUP)], figure)
    for title, figure in ENQUEUES:
        rates, floors = ([it[figure] for it in results[name]] for name in (DURABLE, ASYNC))
        made.append(figures.row(title, "tasks/s", rates, ASYNC, floors))
    rates, floors = (
        [it["finished_per_second"] for it in results[name]] for name in (LIMITED, FLOOR)
    )
    title = "4 worker processes finish empty jobs of 300 keys, with a limit for each"
    return [*made, figures.row(title, "jobs/s", rates, FLOOR, floors)]
