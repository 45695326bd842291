"""Runs the worker of `python -m cairnlog worker`, in one process or in several."""

import fcntl
import importlib
import logging
import math
import multiprocessing
import os
import signal
import sys
import threading
import time
from dataclasses import dataclass
from multiprocessing.connection import Connection
from types import SimpleNamespace
from typing import Any, Protocol

from .._children.parent import flush_output
from .._children.signals import handle_signals
from .._children.trees import signal_all
from .._pacing import Loads
from .._series_keeper import CommandSeriesKeeper
from .._threads import new_thread
from ._child import LOG_FORMAT
from ._child_pool import ChildPool
from ._hooks import logger
from ._programs import Programs
from ._tasks import Tasks

# How often a process looks for signals, and for the end of its workers.
_LOOK_SECONDS = 0.05
# A process that ends is replaced, but not within this time after its start.
_RESTART_SECONDS = 1.0
# The first process that is ready leaves jobs to the others, unless they need longer than this.
_START_SECONDS = 30.0
_FLUSH_SECONDS = 2.0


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
    max_tasks_per_child: int | None

    @property
    def module(self) -> str:
        return (
            self.target.partition(":")[0].removesuffix(".py").removeprefix("./").replace("/", ".")
        )


class _Count(Protocol):
    value: int


class _Stops:
    """Counts the requests to stop: the signals of this process, and those of its command."""

    def __init__(self, own: _Count | None = None, of_command: _Count | None = None) -> None:
        self._own = SimpleNamespace(value=0) if own is None else own
        self._of_command = self._own if of_command is None else of_command
        handle_signals([signal.SIGINT, signal.SIGTERM], self._on_signal)

    def _on_signal(self, *_: object) -> None:
        self._own.value += 1

    def count(self) -> int:
        """A terminal or a service manager sends its signal to all processes. That counts once."""
        return max(self._own.value, self._of_command.value)

    def after_a_pause(self) -> int:
        time.sleep(_LOOK_SECONDS)
        return self.count()


@dataclass(frozen=True)
class _Command:
    """What the processes of one command share."""

    signals: _Count
    schedules: str
    """Those that the command has loaded, and whose series it keeps."""
    is_outdated: _Count
    """1 after a process has loaded other schedules. Then each process keeps its own series."""


def _schedules_of(tasks: Tasks) -> str:
    return repr(sorted(tasks._schedules.items()))


def run(settings: Settings) -> int:
    """Returns the exit status."""
    tasks = _load(settings)
    if settings.processes == 1:
        return _work(tasks, settings, _Stops())
    chosen = tasks._chosen(settings.only)
    # Each process would fail in the same way, again and again.
    if children := _children_of(tasks, settings):
        children.close()
    _supervise(settings, _schedules_of(tasks), tasks._update_series(chosen, CommandSeriesKeeper))
    return 0


def _load(settings: Settings) -> Tasks:
    name, attribute = settings.module, settings.target.partition(":")[2]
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
    logging.basicConfig(level=settings.log_level, format=LOG_FORMAT)
    return tasks


def _children_of(tasks: Tasks, settings: Settings) -> ChildPool | None:
    chosen, max_tasks = tasks._chosen(settings.only), settings.max_tasks_per_child
    return tasks._children_for(chosen, max_tasks, settings.module, settings.log_level)


def _work(
    tasks: Tasks,
    settings: Settings,
    stops: _Stops,
    loads: Loads | None = None,
    *,
    keeps_series: bool = True,
) -> int:
    chosen, programs = tasks._chosen(settings.only), Programs()
    children = _children_of(tasks, settings)
    if stops.count():
        if children:
            children.close()
        return 0
    worker = tasks._start(chosen, settings.threads, children, loads, keeps_series=keeps_series)
    names = ", ".join(task.name for task in chosen)
    logger.info("%d threads run the tasks in %s: %s", settings.threads, tasks.store.path, names)
    while not stops.after_a_pause():
        # The others must not leave jobs to a process that cannot take them.
        if loads and not (children and children.blocked()):
            loads.show_alive()
        if worker._pool.gets_no_more():
            logger.error("the store gives the worker no more jobs")
            return 1
    worker.stop()
    busy_threads = worker._pool.busy_threads
    if running := busy_threads():
        logger.info("waiting for running jobs: %d; a second signal gives them back", running)
    end = time.monotonic() + (math.inf if settings.grace is None else settings.grace)
    while busy_threads() and time.monotonic() < end and stops.after_a_pause() < 2:
        pass
    if not busy_threads():
        worker.close()
        return 0
    # Other workers get these jobs now, so neither their programs nor their functions may continue.
    # A function that saw the end of its program could take its work for done.
    suspended = programs.suspend() | (children.suspend() if children else set())
    try:
        # A kill can come while the store closes.
        threading.Thread(target=flush_output, daemon=True).start()
        worker.close(0)
        tasks.store.close()
        _flush_briefly()
    finally:
        signal_all(suspended | programs.suspend(), signal.SIGKILL)
    os._exit(0)


def _flush_briefly() -> None:
    """A pipe that nobody reads must not keep the process alive."""

    def flush() -> None:
        flush_output()
        logging.shutdown()

    thread = threading.Thread(target=flush, daemon=True)
    thread.start()
    thread.join(_FLUSH_SECONDS)


def _work_in_child(settings: Settings, pipe: Connection, command: _Command, loads: Loads) -> None:
    _die_with_command(pipe)
    stops = _Stops(of_command=command.signals)
    tasks = _load(settings)
    if _schedules_of(tasks) != command.schedules:
        command.is_outdated.value = 1
    keeps_series = bool(command.is_outdated.value)
    raise SystemExit(_work(tasks, settings, stops, loads, keeps_series=keeps_series))


def _die_with_command(pipe: Connection) -> None:
    """The command writes nothing to the pipe, so it is readable only after a kill. The jobs must
    then go to other workers."""
    own = os.getpid()

    def watch() -> None:
        pipe.poll(None)
        os.kill(own, signal.SIGKILL)

    if sys.platform == "linux":
        # The kernel sends the signal, also while a task holds the interpreter's lock.
        fcntl.fcntl(pipe, fcntl.F_SETOWN, own)
        fcntl.fcntl(pipe, fcntl.F_SETSIG, signal.SIGKILL)
        fcntl.fcntl(pipe, fcntl.F_SETFL, os.O_ASYNC)
        if pipe.poll():
            watch()
    else:
        new_thread(watch, "cairnlog-command").start()


class _Child:
    """A process with a worker."""

    def __init__(self, settings: Settings, command: _Command, loads: Loads) -> None:
        self._arguments = settings, command, loads
        self._start()

    def _start(self) -> None:
        settings, command, loads = self._arguments
        self._started = time.monotonic()
        loads.jobs[loads.own] = 0
        context = multiprocessing.get_context("spawn")
        its_end, self._own_end = context.Pipe(duplex=False)
        with its_end:
            arguments = settings, its_end, command, loads
            process = context.Process(target=_work_in_child, args=arguments)
            process.start()
        self.process = process

    def replace_if_ended(self) -> None:
        if self.process.is_alive() or time.monotonic() < self._started + _RESTART_SECONDS:
            return
        ended = f"process {self.process.pid} has ended with status {self.process.exitcode}"
        try:
            self._start()
        except OSError as error:
            # For example, a deployment has deleted the working directory. The others continue.
            logger.error("%s, and cannot be replaced: %s", ended, error)
        else:
            logger.error("%s, and is replaced", ended)


def _supervise(settings: Settings, schedules: str, series: CommandSeriesKeeper) -> None:
    signals: Any = multiprocessing.RawValue("i")
    is_outdated: Any = multiprocessing.RawValue("i")
    command, stops = _Command(signals, schedules, is_outdated), _Stops(signals)
    # They can be indexed like lists.
    jobs: Any = multiprocessing.RawArray("i", settings.processes)
    alive_until: Any = multiprocessing.RawArray("d", settings.processes)
    alive_until[:] = [time.monotonic() + _START_SECONDS] * settings.processes
    loads = [Loads(jobs, alive_until, it) for it in range(settings.processes)]
    children = [_Child(settings, command, one) for one in loads]
    series.children = lambda: [child.process.pid or 0 for child in children]
    series.keep(lambda: stops.count() > 0 or is_outdated.value > 0)
    while not stops.after_a_pause():
        for child in children:
            child.replace_if_ended()
    while any(child.process.is_alive() for child in children):
        stops.after_a_pause()
