"""Measures the bytes that a store writes when it has little or nothing to do."""

import contextlib
import dataclasses
import functools
import pathlib
import subprocess
import time

from . import device, figures, loads, syncs
from .cases import Case, Context, Results
from .loads import Load
from .syncs import Result

TRICKLE = Load(200, interval_seconds=0.01)
TRICKLES = {
    "each message, at 100 a second": TRICKLE,
    "each message, at 100 a second with keys": dataclasses.replace(TRICKLE, has_key=True),
    "each message, at 100 a second with the preset `jobs`": dataclasses.replace(
        TRICKLE, options="preset=jobs"
    ),
}
IDLE = "each second of an idle store"
TOOL = "one run of `cairnlog append`"

TRICKLE_SECONDS = {"full": 60, "quick": 20, "smoke": 0.05}
WARM_UP_SECONDS = {"full": 2, "quick": 1, "smoke": 0.02}
# A store syncs its last messages within `flush_thorough_interval_ms`. Only then is it idle.
SETTLING_SECONDS = {"full": 12, "quick": 12, "smoke": 0}
IDLE_SECONDS = {"full": 60, "quick": 11, "smoke": 0.05}


def measure_trickle(load: Load, context: Context) -> Result:
    load = dataclasses.replace(
        load,
        warm_up_seconds=WARM_UP_SECONDS[context.amount],
        seconds=TRICKLE_SECONDS[context.amount],
    )
    return {"bytes": loads.measure(context, loads.in_c(context), load)["device_bytes"]}


def dirtied_bytes(running: loads.Running) -> int:
    """The size of the pages that a process has made dirty so far."""
    lines = pathlib.Path(f"/proc/{running.process.pid}/io").read_text().splitlines()
    return int(dict(line.split(": ") for line in lines)["write_bytes"])


def measure_idle(context: Context) -> Result:
    """Leaves the store of each trickle idle, and returns the most that one of them writes. This
    counts by process, because the count of a device that other programs use is seldom 0."""
    seconds = IDLE_SECONDS[context.amount]
    with contextlib.ExitStack() as stack:
        programs = []
        for load in TRICKLES.values():
            store = stack.enter_context(loads.new_store(context))
            running = stack.enter_context(loads.ready(loads.in_c(context), store, load))
            running.run_load()
            programs.append(running)
        time.sleep(SETTLING_SECONDS[context.amount])
        device.sync(context.directory)
        before = {running: dirtied_bytes(running) for running in programs}
        time.sleep(seconds)
        most = max(dirtied_bytes(running) - before[running] for running in programs)
        for running in programs:
            running.finish()
    return {"bytes": most / seconds}


def measure_tool(context: Context) -> Result:
    with loads.new_store(context) as store:
        loads.prepare(context, store, topics=1)
        before = device.written_bytes(context.directory)
        subprocess.run(
            [context.binaries / "cairnlog", "append", store, "--topic", "t0"],
            input="x" * TRICKLE.size + "\n",
            capture_output=True,
            text=True,
            check=True,
            timeout=syncs.TIMEOUT_SECONDS,
        )
        return {"bytes": device.written_bytes(context.directory) - before}


def cases(context: Context) -> list[Case]:
    """One case for each row. There are none if the bytes cannot be counted."""
    if not device.is_counted(context.directory):
        return []
    trickles = [
        Case(name, functools.partial(measure_trickle, load), name, once=True)
        for name, load in TRICKLES.items()
    ]
    return [*trickles, Case(IDLE, measure_idle, IDLE, once=True), Case(TOOL, measure_tool, TOOL)]


def rows(context: Context, results: Results) -> list[figures.Row]:
    """One row for each case."""
    targets = {name: {"at_most": 1500.0} for name in TRICKLES} | {IDLE: {"at_most": 0.0}}
    made = []
    for case in cases(context):
        name = f"bytes written for {case.name}"
        values = [result["bytes"] for result in results[case.name]]
        row = figures.row(name, "written bytes", values, target=targets.get(case.name))
        made.append(row | {"table": "wear", "title": case.name})
    return made
