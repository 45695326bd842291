"""Compiles and runs the program in load/, which writes to a store and checks it.

SPDX-License-Identifier: Apache-2.0
"""

import signal
import subprocess
from pathlib import Path

from durability.powerfail.scenarios import Scenario
from harness.build_outputs import c_program

_SOURCES = Path(__file__).parent / "load"
_FOR_THE_LOG = (
    "content.c",
    "followers.c",
    "log_check.c",
    "marks.c",
    "steps.c",
    "writeback.c",
    "writer.c",
)
_FOR_QUEUES = ("group.c", "queue_check.c")
# With these, no append fails on a slow machine.
_TIMEOUTS = ("sync_flush_timeout_ms=10m", "page_cache_busy_timeout_ms=10m")
_MAX_SECONDS = 900
_EXIT_LOST = 3


class Fault(Exception):
    """The store has failed, or does not have what it must have."""


class LostMessage(Fault):
    """The log lacks a confirmed message."""


class Program:
    def __init__(self, scenario: Scenario, directory: Path, marks_path: Path) -> None:
        flags = [str(_SOURCES / name) for name in _FOR_THE_LOG]
        if scenario.has_queues:
            flags += [str(_SOURCES / name) for name in _FOR_QUEUES]
        else:
            flags.append("-DONLY_LOG")
        if scenario.with_tails:
            flags.append("-DWITH_TAILS")
        if scenario.with_name:
            flags += ["-DWITH_READER", "-DWITH_NAME"]
        if scenario.with_reader_tails:
            flags += ["-DWITH_READER", "-DWITH_READER_TAILS", "-lsqlite3"]
        self._has_reader = scenario.with_name or scenario.with_reader_tails
        self._command = c_program(_SOURCES / "main.c", directory, *flags, library=scenario.library)
        self._options = "\n".join((*_TIMEOUTS, *scenario.options))
        self._marks_path = marks_path
        self._way_to_write = "without-flush" if scenario.without_flush else "write"

    def write(self, mount_point: Path, seed: int) -> None:
        """Opens the store, checks it, and uses it. The program then closes it, or kills itself."""
        self._run(mount_point, [self._way_to_write, str(seed)], (0, -signal.SIGKILL))
        if self._has_reader:
            # After a kill, the reader syncs the last messages itself.
            self._run(mount_point, ["follow"], (0,))

    def check(self, mount_point: Path) -> bool:
        """Opens the store and checks it. Returns whether recovery has cut the end of the log."""
        return self._run(mount_point, ["check"], (0,)) == "repaired\n"

    def _run(self, mount_point: Path, words: list[str], good_statuses: tuple[int, ...]) -> str:
        # The store must also make the new directory above its own durable.
        store = mount_point / "new" / "store"
        command = [*self._command, str(store), self._options, str(self._marks_path), *words]
        try:
            ended = subprocess.run(
                command, capture_output=True, text=True, timeout=_MAX_SECONDS, check=False
            )
        except subprocess.TimeoutExpired as error:
            raise Fault(f"the program has not ended after {_MAX_SECONDS} s") from error
        if ended.returncode in good_statuses:
            return ended.stdout
        output = (ended.stdout + ended.stderr).strip()
        kind = LostMessage if ended.returncode == _EXIT_LOST else Fault
        raise kind(output or f"the program has ended with the status {ended.returncode}")
