"""Knows which subprocesses belong to running jobs, so that they can end with the worker."""

import functools
import os
import subprocess
from contextlib import suppress
from typing import Any

from .._children.trees import parents, suspend_trees
from . import _attempt

_MAX_REMEMBERED = 1000


class Programs:
    """From now on, `subprocess` records which job starts a program. Only a process that does
    nothing but work may do that."""

    def __init__(self) -> None:
        # The id of the job for each process. Those of the imports belong to none.
        self._owners: dict[int, str | None] = dict.fromkeys(_children())
        start = subprocess.Popen.__init__

        @functools.wraps(start)
        def start_and_record(process: Any, *arguments: Any, **named: Any) -> None:
            start(process, *arguments, **named)
            if job := _attempt.current_job():
                self._record(process.pid, job.id)

        subprocess.Popen.__init__ = start_and_record  # type: ignore[method-assign, assignment]

    def _record(self, process: int, job: str) -> None:
        self._owners[process] = job
        if len(self._owners) % _MAX_REMEMBERED == 0:
            for ended in set(self._owners) - _children():
                self._owners.pop(ended, None)

    def suspend(self) -> set[int]:
        """Suspends the programs of the running jobs, which notice nothing. Returns their ids."""
        return suspend_trees(set(filter(self._is_of_running_job, _children())))

    def _is_of_running_job(self, process: int) -> bool:
        if process in self._owners:
            return self._owners.get(process) in _attempt.running
        # Nothing records a fork or `os.system`. Such a process stays only if it was detached.
        with suppress(OSError):
            return os.getpgid(process) == os.getpgrp()
        return False


def _children() -> set[int]:
    return {process for process, parent in parents().items() if parent == os.getpid()}
