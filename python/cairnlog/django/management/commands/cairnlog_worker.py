"""The command `manage.py cairnlog_worker`."""

from __future__ import annotations

import signal
import sys
from argparse import ArgumentParser, BooleanOptionalAction
from collections.abc import Callable
from typing import Any

from django.conf import settings
from django.core.management.base import BaseCommand, CommandError
from django.utils import autoreload

from ....errors import Error
from ..._backend import TaskBackend
from ..._interface import tasks
from ..._worker import Worker


class Command(BaseCommand):
    """Runs tasks."""

    help = "Runs tasks until SIGTERM or Ctrl-C. A second signal does not wait for running tasks."

    def add_arguments(self, parser: ArgumentParser) -> None:
        """Adds the flags."""
        parser.add_argument("--backend", default="default", help="the alias in TASKS")
        parser.add_argument(
            "--queues", help="the queues, separated by commas; default: all in QUEUES"
        )
        parser.add_argument(
            "--concurrency", type=int, default=1, help="the number of threads; default: 1"
        )
        parser.add_argument("--burst", action="store_true", help="stop when no task is ready")
        parser.add_argument(
            "--reload",
            action=BooleanOptionalAction,
            help="restart when the code changes, and stop without waiting for running tasks; "
            "default: with DEBUG, unless --burst is given",
        )

    def handle(self, *args: Any, **options: Any) -> None:
        """Checks the flags, and runs the worker."""
        backend = _backend_of(options["backend"])
        queues = _queues_of(backend, options["queues"])
        if options["concurrency"] < 1:
            raise CommandError("--concurrency must be at least 1.")
        reloads = options["reload"]
        if reloads is None:
            reloads = settings.DEBUG and not options["burst"]
        if reloads and options["burst"]:
            raise CommandError("--reload and --burst exclude each other.")

        def say(text: str) -> None:
            if options["verbosity"]:
                self.stdout.write(text)
                self.stdout.flush()

        def run() -> None:
            try:
                backend.schedule_recurring()
                worker = Worker(backend, queues, options["concurrency"], options["burst"])
                if not reloads:
                    _stop_at_signals(worker, say)
                say(f"Running the tasks of: {', '.join(queues)}")
                worker.run()
            except Error as error:
                raise CommandError(str(error)) from error

        if reloads:
            autoreload.run_with_reloader(run)
        else:
            run()


def _backend_of(alias: str) -> TaskBackend:
    backend = tasks.task_backends[alias] if alias in tasks.task_backends.settings else None
    if not isinstance(backend, TaskBackend):
        raise CommandError(f"TASKS[{alias!r}] needs the BACKEND 'cairnlog.django.TaskBackend'.")
    return backend


def _queues_of(backend: TaskBackend, names: str | None) -> list[str]:
    queues = {name.strip() for name in (names or "").split(",")} - {""} or backend.queues
    if not queues:
        raise CommandError("QUEUES is empty, so name the queues with --queues.")
    if backend.queues and (unknown := queues - backend.queues):
        raise CommandError(f"QUEUES does not have {', '.join(sorted(unknown))}.")
    return sorted(queues)


def _stop_at_signals(worker: Worker, say: Callable[[str], None]) -> None:
    def stop(number: int, frame: object) -> None:
        if worker.is_stopping:
            sys.exit(128 + number)
        worker.stop()
        say("Stopping after the running tasks. Press Ctrl-C again to stop at once.")

    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, stop)
