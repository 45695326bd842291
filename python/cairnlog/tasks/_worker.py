"""Runs the worker of `python -m cairnlog worker`, in one process or in several."""

from __future__ import annotations

import importlib
import logging
import math
import multiprocessing
import os
import signal
import time
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from multiprocessing.connection import Connection

from ._attempt import logger
from ._registry import Tasks

# How often a process looks for signals, and for the end of its workers.
_LOOK_SECONDS = 0.05
# A process that ends is replaced, but not within this time after its start.
_RESTART_SECONDS = 1.0


class UsageError(Exception):
    """The command line names something that does not exist."""


@dataclass(frozen=True)
class Settings:
    """The arguments of the command."""

    target: str
    threads: int
    processes: int
    only: list[str] | None
    grace: float | None
    log_level: str


class _Stops:
    """Counts the requests to stop: signals, and what the parent process passes on."""

    def __init__(self, parent: Connection | None = None) -> None:
        self._parent = parent
        self._signals = 0
        self._told = 0
        for number in (signal.SIGINT, signal.SIGTERM):
            usual = signal.signal(number, self._note)
            # A process that a task forks must not ignore the signal.
            os.register_at_fork(after_in_child=partial(signal.signal, number, usual))

    def _note(self, *_: object) -> None:
        self._signals += 1

    def after_a_pause(self) -> int:
        """A terminal or a service manager sends its signal to all processes. That counts once."""
        time.sleep(_LOOK_SECONDS)
        try:
            while self._parent is not None and self._parent.poll():
                self._told = self._parent.recv()
        except (EOFError, OSError):
            self._parent = None
            self._told = max(self._told, 1)
        return max(self._signals, self._told)


def run(settings: Settings) -> int:
    """Returns the exit status."""
    tasks = _load(settings)
    if settings.processes == 1:
        return _work(tasks, settings, _Stops())
    # Each child would fail in the same way, again and again.
    for task in tasks._chosen(settings.only):
        tasks._update_series(task)
    _supervise(settings)
    return 0


def _load(settings: Settings) -> Tasks:
    name, _, attribute = settings.target.partition(":")
    name = name.removesuffix(".py").removeprefix("./").replace("/", ".")
    try:
        module = importlib.import_module(name)
    except ModuleNotFoundError as error:
        if not f"{name}.".startswith(f"{error.name}."):
            raise
        raise UsageError(f"there is no module {name} in {os.getcwd()} or on PYTHONPATH") from None
    tasks = getattr(module, attribute or "tasks", None)
    if not isinstance(tasks, Tasks):
        raise UsageError(f"module {name} has no cairnlog.Tasks named {attribute or 'tasks'}")
    # This does nothing if the module has configured logging.
    form = "%(asctime)s %(levelname)s [%(process)d] %(name)s: %(message)s"
    logging.basicConfig(level=settings.log_level, format=form)
    return tasks


def _work(tasks: Tasks, settings: Settings, stops: _Stops) -> int:
    worker = tasks.worker(settings.threads, only=settings.only)
    names = ", ".join(task.name for task in tasks._chosen(settings.only))
    logger.info("%d threads run the tasks in %s: %s", settings.threads, tasks.store.path, names)
    while not stops.after_a_pause():
        if worker.closed or worker.state().stopped:
            logger.error("the store gives the worker no more jobs")
            return 1
    worker.stop()
    if running := worker.state().busy_threads:
        logger.info("waiting for running jobs: %d; a second signal gives them back", running)
    end = time.monotonic() + (math.inf if settings.grace is None else settings.grace)
    while worker.state().busy_threads and time.monotonic() < end and stops.after_a_pause() < 2:
        pass
    if not worker.state().busy_threads:
        worker.close()
        return 0
    worker.close(0)
    # Other workers can have these jobs now, so their functions must not continue here.
    tasks.store.close()
    logging.shutdown()
    os._exit(0)


def _work_in_child(settings: Settings, parent: Connection) -> None:
    stops = _Stops(parent)
    raise SystemExit(_work(_load(settings), settings, stops))


class _Child:
    """A process with a worker. It stops when its parent ends."""

    def __init__(self, settings: Settings) -> None:
        context = multiprocessing.get_context("spawn")
        its_end, self._own_end = context.Pipe(duplex=False)
        self.process = context.Process(target=_work_in_child, args=(settings, its_end))
        self.process.start()
        self.started = time.monotonic()
        self._told = 0
        its_end.close()

    def tell(self, stops: int) -> None:
        if stops > self._told:
            self._told = stops
            # It can have ended.
            with suppress(OSError):
                self._own_end.send(stops)


def _supervise(settings: Settings) -> None:
    stops = _Stops()
    children = [_Child(settings) for _ in range(settings.processes)]
    while not stops.after_a_pause():
        for index, child in enumerate(children):
            if not child.process.is_alive() and time.monotonic() > child.started + _RESTART_SECONDS:
                text = "process %d has ended with status %d, and is replaced"
                logger.error(text, child.process.pid, child.process.exitcode)
                children[index] = _Child(settings)
    while any(child.process.is_alive() for child in children):
        count = stops.after_a_pause()
        for child in children:
            child.tell(count)
