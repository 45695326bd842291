"""Starts the workers of a framework in a test's directory, and waits for what they do."""

import contextlib
import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

MAX_SECONDS = 120


def until(condition: Callable[[], Any]) -> Any:
    deadline = time.monotonic() + MAX_SECONDS
    while not (value := condition()):
        assert time.monotonic() < deadline, "it does not happen"
        time.sleep(0.02)
    return value


def notes(count: int = 0) -> list[str]:
    """Returns the lines that tasks have written, as soon as there are so many."""
    Path("notes").touch()
    until(lambda: len(Path("notes").read_text().splitlines()) >= count)
    return Path("notes").read_text().splitlines()


class Processes:
    """Runs Python in process groups, and kills what is left of them at the end."""

    def __init__(self) -> None:
        self._started: list[subprocess.Popen[str]] = []

    def start(self, *words: str, **arguments: Any) -> subprocess.Popen[str]:
        paths = ".", str(Path(__file__).parent), os.environ.get("PYTHONPATH", "")
        environment = {**os.environ, "PYTHONPATH": os.pathsep.join(paths)}
        command = [sys.executable, *words]
        process = subprocess.Popen(
            command, env=environment, process_group=0, text=True, **arguments
        )
        self._started.append(process)
        return process

    def close(self) -> None:
        for process in self._started:
            with process, contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
