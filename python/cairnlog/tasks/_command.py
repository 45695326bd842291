"""``python -m cairnlog worker app:tasks`` runs the tasks of a program."""

import argparse
import sys
from functools import partial

from .._native import seconds
from ..errors import Error
from ._processes import Settings, UsageError, run
from ._tasks import THREADS

_MAX_COUNT = 1024


def _count(text: str, most: int = _MAX_COUNT) -> int:
    if not text.isdecimal() or not 1 <= int(text) <= most:
        raise argparse.ArgumentTypeError(f"expected 1 to {most}, found {text!r}")
    return int(text)


def _duration(text: str) -> float:
    try:
        return seconds(f"{text}s" if text.replace(".", "", 1).isdecimal() else text)
    except TypeError:
        raise argparse.ArgumentTypeError(f"expected a time such as 30s, found {text!r}") from None


def _parser(program: str) -> argparse.ArgumentParser:
    worker = argparse.ArgumentParser(
        prog=program,
        description="Runs the tasks of a cairnlog.Tasks. After Ctrl-C or SIGTERM, the worker takes"
        " no more jobs, and waits for the running ones. A second signal gives them back.",
    )
    add = worker.add_argument
    add("target", metavar="MODULE:NAME", help="where the tasks are, for example app:tasks")
    add(
        "--threads",
        type=_count,
        default=THREADS,
        metavar="N",
        help="run up to N jobs at once in each process (default: %(default)s)",
    )
    add(
        "--processes",
        type=_count,
        default=1,
        metavar="N",
        help="run N processes, and replace those that end (default: %(default)s)",
    )
    add(
        "--max-tasks-per-child",
        type=partial(_count, most=2**31),
        metavar="N",
        help="run all jobs in child processes, and replace each after N jobs",
    )
    add("--only", action="append", metavar="TASK", help="run only this task; repeat it for several")
    add(
        "--grace",
        type=_duration,
        metavar="TIME",
        help="after a signal, give running jobs back after this time, for example 30s",
    )
    add(
        "--log-level",
        type=str.upper,
        choices=["DEBUG", "INFO", "WARNING", "ERROR"],
        default="INFO",
        help="unless the program configures logging (default: %(default)s)",
    )
    return worker


def main(arguments: list[str], program: str) -> int:
    """Returns the exit status."""
    settings = Settings(**vars(_parser(program).parse_args(arguments)))
    try:
        return run(settings)
    except (UsageError, Error) as error:
        sys.stderr.write(f"cairnlog: {error}\n")
        return 2 if isinstance(error, UsageError) else 1
    except KeyboardInterrupt:
        return 130
