"""The parts that `bench/run.py` measures, one module each.

A module in `PARTS` has two functions. `cases(context)` lists the cases that are measured in rounds.
`rows(context, results)` makes the rows of the report. `results` has the rounds of each case by its
name. A module that compares cairnlog with other stores lists them in `PEERS`.
"""

from . import (
    appends,
    behind,
    calls,
    celery,
    costs,
    finding,
    flushes,
    jobs,
    packs,
    processes,
    states,
    streams,
    tasks,
    wear,
)

PARTS = {
    "flushes": flushes,
    "costs": costs,
    "wear": wear,
    "packs": packs,
    "appends": appends,
    "jobs": jobs,
    "tasks": tasks,
    "celery": celery,
    "processes": processes,
    "behind": behind,
    "finding": finding,
    "calls": calls,
    "streams": streams,
    "states": states,
}
