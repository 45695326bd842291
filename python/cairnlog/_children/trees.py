"""Finds the processes that a task has started, and those that these have started."""

import os
import signal
import subprocess
from collections.abc import Iterable
from contextlib import suppress


def parents() -> dict[int, int]:
    """The parent of each process, as far as the system shows them."""
    found = {}
    if os.path.exists("/proc/self/stat"):
        for name in filter(str.isdecimal, os.listdir("/proc")):
            with suppress(OSError, IndexError), open(f"/proc/{name}/stat", "rb") as file:
                found[int(name)] = int(file.read().rpartition(b")")[2].split()[1])
        return found
    with suppress(OSError, subprocess.CalledProcessError):
        for line in subprocess.check_output(["ps", "-A", "-o", "pid=", "-o", "ppid="]).splitlines():
            process, parent = map(int, line.split())
            found[process] = parent
    return found


def suspend_trees(roots: set[int]) -> set[int]:
    """Suspends processes and their descendants, so that none starts another. Returns all."""
    suspended: set[int] = set()
    while roots:
        signal_all(roots, signal.SIGSTOP)
        suspended |= roots
        roots = {it for it, parent in parents().items() if parent in suspended} - suspended
    return suspended


def signal_all(processes: Iterable[int], number: int) -> None:
    for process in processes:
        with suppress(ProcessLookupError, PermissionError):
            os.kill(process, number)
