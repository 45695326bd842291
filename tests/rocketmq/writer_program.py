"""Runs cairnlog-test-writer, which writes stores with cairnlog and prints their expected content.

SPDX-License-Identifier: Apache-2.0
"""

import json
import signal
import subprocess
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path

from harness.build_outputs import built
from rocketmq.stock_judge import Record

_MAX_SECONDS = 180


@dataclass
class Written:
    """The results that the writer got from the engine, or the records that it read."""

    root: Path
    records: list[Record] = field(default_factory=list)
    """One for each message, in the order of the log, in the form that store_compare uses."""
    blanks: list[Record] = field(default_factory=list)
    """physical_offset and size of each blank."""
    flushed_to: int | None = None
    """With a transient pool: the physical offset up to which the log was flushed at the kill."""

    @property
    def end(self) -> int:
        """The physical offset after the last record."""
        last = self.records[-1]
        return int(last["physical_offset"]) + int(last["total_size"])


def write(scenario: str, root: Path, *, kill: int | None = None) -> Written:
    """Writes a new store. With ``kill``, the process is killed after this many messages."""
    return _run(["write", scenario, str(root)], root, kill)


def go_on(root: Path, *, kill: int | None = None) -> Written:
    """Appends 50 messages to a store. Returns only these."""
    return _run(["continue", str(root)], root, kill)


def dump(root: Path, log_directories: Sequence[str] = ("commitlog",)) -> Written:
    """Reads a store without opening it."""
    directories = [str(root / name) for name in log_directories]
    return _run(["dump", str(root), *directories], root, None)


def _run(words: Sequence[str], root: Path, kill: int | None) -> Written:
    command = [str(built("cairnlog-test-writer")), *words]
    if kill is not None:
        command += ["--kill", str(kill)]
    ended = subprocess.run(command, capture_output=True, timeout=_MAX_SECONDS, check=False)
    wanted = 0 if kill is None else -signal.SIGKILL
    if ended.returncode != wanted:
        text = ended.stderr.decode(errors="replace")
        raise AssertionError(f"{' '.join(command)} ended with {ended.returncode}: {text}")
    written = Written(root)
    for line in ended.stdout.decode("utf-8").splitlines():
        record = json.loads(line)
        if "flushed_to" in record:
            written.flushed_to = record["flushed_to"]
        elif record.pop("blank", False):
            written.blanks.append(record)
        else:
            written.records.append(record)
    return written
