"""Runs the programs that check a stored fixture, each in a new process with its own clocks.

Most of the time of a check would go into starting Python and importing cairnlog. So one server does
that once, with ../fixtures/moment.c loaded, and forks for each check.
"""

import multiprocessing
import multiprocessing.forkserver
import os
import runpy
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path

CONTEXT = multiprocessing.get_context("forkserver")


def start_server(environment: dict[str, str]) -> None:
    """The server ends with this process."""
    CONTEXT.set_forkserver_preload(["cairnlog", "json", "pkgutil", "sqlite3", "tempfile"])
    own = dict(os.environ)
    os.environ.update(environment)
    try:
        multiprocessing.forkserver.ensure_running()
    finally:
        os.environ.clear()
        os.environ.update(own)


def run_check(command: Sequence[str | Path], environment: dict[str, str]) -> None:
    """Runs a program in Python with its arguments, in the current directory. It must succeed."""
    with tempfile.NamedTemporaryFile("r") as errors:
        arguments = [*map(str, command)], environment, errors.name
        process = CONTEXT.Process(target=_be_check, args=arguments, daemon=True)
        process.start()
        process.join()
        assert process.exitcode == 0, f"exit status {process.exitcode}\n{errors.read()}"


def _be_check(command: list[str], environment: dict[str, str], errors: str) -> None:
    os.dup2(os.open(errors, os.O_WRONLY), sys.stderr.fileno())
    os.environ.update(environment)
    sys.argv = command
    sys.path.insert(0, os.path.dirname(command[0]))
    runpy.run_path(command[0], run_name="__main__")
