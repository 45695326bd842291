"""The command `manage.py cairnlog_worker`."""

import os
import signal
import subprocess
import sys
from argparse import ArgumentParser, BooleanOptionalAction
from collections.abc import Callable
from typing import Any

from django.conf import settings
from django.core.management.base import BaseCommand, CommandError
from django.tasks import task_backends
from django.utils import autoreload

from ...._children.process import ChildStartError
from ...._children.signals import handle_signals
from ....errors import Error
from ..._backend import TaskBackend
from ..._child import serve_if_child
from ..._child_command import ChildCommand
from ..._worker import Worker

_RELOAD_STATUS = 3
"""Django's reloader ends with this status after a change of the code."""


class Command(BaseCommand):
    """Runs tasks."""

    help = "Runs tasks until SIGTERM or Ctrl-C. A second signal does not wait for running tasks."
    _default_command: ChildCommand | None = None

    def run_from_argv(self, argv: list[str]) -> None:
        """If the command line of this process names the command, a child can repeat that line."""
        serve_if_child()
        if argv[1] in sys.orig_argv:
            self._default_command = ChildCommand.with_settings_if_enough()
        super().run_from_argv(argv)

    def add_arguments(self, parser: ArgumentParser) -> None:
        """Adds the flags."""
        parser.add_argument("--backend", default="default", help="the alias in TASKS")
        parser.add_argument(
            "--queues", help="the queues, separated by commas; default: all in QUEUES"
        )
        parser.add_argument(
            "--concurrency", type=int, default=1, help="the number of threads; default: 1"
        )
        parser.add_argument(
            "--processes", type=int, help="the number of child processes, in place of threads"
        )
        parser.add_argument(
            "--max-tasks-per-child",
            type=int,
            help="run all tasks in child processes, and replace each after so many tasks",
        )
        parser.add_argument(
            "--load-only-settings",
            action="store_true",
            help="never start child processes through manage.py; "
            "default: only if the settings alone are not enough",
        )
        parser.add_argument(
            "--use-manage-py",
            action="store_true",
            help="always start child processes through manage.py",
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
        for name in ("concurrency", "processes", "max_tasks_per_child"):
            if options[name] is not None and options[name] < 1:
                raise CommandError(f"--{name.replace('_', '-')} must be at least 1.")
        if options["processes"] and options["concurrency"] > 1:
            raise CommandError("--processes and --concurrency exclude each other.")
        child_command = self._child_command(options["load_only_settings"], options["use_manage_py"])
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
                worker = Worker(
                    backend,
                    queues,
                    concurrency=options["processes"] or options["concurrency"],
                    burst=options["burst"],
                    uses_children=bool(options["processes"] or options["max_tasks_per_child"]),
                    max_tasks_per_child=options["max_tasks_per_child"],
                    child_command=child_command,
                )
                if not reloads:
                    _stop_at_signals(worker, say)
                worker.run(lambda: say(f"Running the tasks of: {', '.join(queues)}"))
            except (Error, ChildStartError) as error:
                raise CommandError(str(error)) from error

        if reloads:
            _run_with_reloader(run)
        else:
            run()

    def _child_command(
        self, loads_only_settings: bool, uses_manage_py: bool
    ) -> ChildCommand | None:
        """Returns None for the settings alone."""
        if not uses_manage_py:
            return None if loads_only_settings else self._default_command
        if loads_only_settings:
            raise CommandError("--use-manage-py and --load-only-settings exclude each other.")
        if self._default_command is None:
            raise CommandError("--use-manage-py needs a command line that names cairnlog_worker.")
        return ChildCommand.through_manage_py()


def _backend_of(alias: str) -> TaskBackend:
    backend = task_backends[alias] if alias in task_backends.settings else None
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

    handle_signals([signal.SIGTERM, signal.SIGINT], stop)


def _run_with_reloader(run: Callable[[], None]) -> None:
    """Django's own function would outlast an error, and would kill the worker at SIGTERM."""
    if os.environ.get(autoreload.DJANGO_AUTORELOAD_ENV) != "true":
        while (status := _run_again()) == _RELOAD_STATUS:
            pass
        sys.exit(status)
    failures = []

    def run_or_stop() -> None:
        try:
            run()
        except CommandError as failure:
            failures.append(failure)
            os.kill(os.getpid(), signal.SIGTERM)

    try:
        autoreload.run_with_reloader(run_or_stop)
    finally:
        # A signal to all processes arrives twice, and must not cut the closing of the store short.
        signal.signal(signal.SIGTERM, signal.SIG_IGN)
        if failures:
            raise failures[0]


def _run_again() -> int:
    environment = {**os.environ, autoreload.DJANGO_AUTORELOAD_ENV: "true"}
    worker = subprocess.Popen(autoreload.get_child_arguments(), env=environment, close_fds=False)
    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, lambda *_: worker.terminate())
    return worker.wait()
