"""Measures reading, tails and groups with `cairnlog-bench`. That program takes several turns with
its baseline. Their median is the figure of one round here."""

import json
import subprocess
from functools import partial

from . import figures
from .cases import Case, Context, Results
from .syncs import Result

# Each part runs in its own process. Otherwise the system would write back the memory of one part
# while the next one runs.
PARTS = ("read", "keys", "tail", "groups")
# The names of the program's figures in the report.
TITLES = {
    "read a queue in order, 1024 views a read": "read a queue in order, 100 bytes",
    "scan the log, 1 KiB, CRC verified": "read the log in order",
    "query a key, one index file": "find a message by key",
    "append to waiting reader, async store, p50": "from an append to a waiting thread, median",
    "append to waiting reader, async store, p99": "from an append to a waiting thread, p99",
    "consume 1 queue, 1 member": "consume in a group, one member, 100 bytes",
}


def measure(context: Context, part: str) -> Result:
    """Measures one round of a part. Returns the rows that the program prints, by their names."""
    command = [str(context.binaries / "cairnlog-bench"), "--directory", str(context.directory)]
    command += [] if context.amount == "full" else [f"--{context.amount}"]
    done = subprocess.run([*command, "--only", part], stdout=subprocess.PIPE, check=True)
    return {row["name"]: row for row in map(json.loads, done.stdout.splitlines())}


def cases(_context: Context) -> list[Case]:
    """One case for each part."""
    return [Case(part, partial(measure, part=part), part, memory=True) for part in PARTS]


def rows(_context: Context, results: Results) -> list[figures.Row]:
    """One row for each figure of the program."""
    return [
        figures.row(
            TITLES[name],
            first["unit"],
            [result[name]["value"]["median"] for result in results[part]],
            first["floor_name"],
            [result[name]["floor"]["median"] for result in results[part]],
            first["target"],
        )
        for part in PARTS
        for name, first in results[part][0].items()
    ]
