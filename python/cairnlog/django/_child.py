"""Runs attempts in a child process, one at a time.

The worker keeps the delivery. So it can kill or replace a child, whatever the task does, and no
other task is affected. A child is a new interpreter, because a fork is unsafe beside threads.

Each child has a process group, which it shares with the programs that its tasks start, and with a
guard. The guard kills the group when the worker dies. A thread of the child could not do that
while a task holds the interpreter's lock.
"""

from __future__ import annotations

import contextlib
import logging
import os
import signal
import subprocess
import sys
import threading
import time
import traceback
import weakref
from collections.abc import Callable, Iterator
from dataclasses import replace
from enum import Enum
from multiprocessing.connection import Connection, Pipe

from ._attempt import Attempt, Failure, Job
from ._child_command import ChildCommand, environment_with, inherit_path, take_descriptor
from ._child_settings import Description, describe_settings, missing_in
from ._forks import handle_signals
from ._interface import tasks
from ._record import TimeLimitError
from ._waiting import Stopped, Waiter

_log = logging.getLogger("cairnlog.django")
# A service manager can send SIGTERM to all processes. Only the worker decides what then ends.
_GUARD = """# The guard of a child of cairnlog_worker
import os, signal
signal.signal(signal.SIGTERM, signal.SIG_IGN)
os.read(0, 1)
os.killpg(0, signal.SIGKILL)
"""
_LOOK_SECONDS = 0.2
_MAX_STEP_SECONDS = 1.0
"""One look counts for no more than this, so that a pause of the machine ends no task."""
_START_SECONDS = 120
_MAX_KILLED_STARTS = 3
_EXIT_SECONDS = 10
_MAX_ERROR_CHARS = 1024


class ChildStartError(Exception):
    """A child has failed before its task began. The task is not to blame."""


class _KilledAtStartError(ChildStartError):
    """A signal has ended the child, so the next one may well start."""


class _NotImportedError(ChildStartError):
    """The child of a trial cannot import a task that the worker can."""


class ChildDiedError(Exception):
    """A child has ended before its attempt was over."""


class _Event(Enum):
    """The messages of a child during an attempt. The outcome follows them.

    The numbers stay, because an upgrade of the package reaches the children of a running worker."""

    BEGINS = 2
    CALLS_STORE = 3
    RETURNS = 4
    STOPPED = 5
    CANNOT_IMPORT = 6


class Child:
    """The child of one thread of the worker. Its process starts when a task needs it."""

    def __init__(
        self, command: ChildCommand, alias: str, waiter: Waiter, max_tasks: int | None
    ) -> None:
        self._command = command
        self._alias = alias
        self._waiter = waiter
        self._max_tasks = max_tasks
        self._process: _Process | None = None

    def run(self, job: Job, limit_seconds: float, begin: Callable[[], object]) -> Failure | None:
        """Runs an attempt like `Attempt.run`. At the limit, kills the child and raises
        TimeLimitError."""
        for _ in range(_MAX_KILLED_STARTS - 1):
            with contextlib.suppress(_KilledAtStartError):
                return self._run(job, limit_seconds, begin, is_last=False)
            if self._waiter.is_stopping:
                raise Stopped
        return self._run(job, limit_seconds, begin, is_last=True)

    def _run(
        self, job: Job, limit_seconds: float, begin: Callable[[], object], is_last: bool
    ) -> Failure | None:
        if self._process and self._process.has_ended():
            self.close()
        process = self._process = self._process or self._start(self._command, is_last)
        try:
            return process.run(job, limit_seconds, begin, self._waiter)
        except _NotImportedError as error:
            self.close()
            _log_fallback(process.command, error)
            process.command.needs_fallback = True
        except BaseException:
            self._process = None
            process.kill()
            raise
        return self._run(job, limit_seconds, begin, is_last)

    def _start(self, command: ChildCommand, is_last: bool) -> _Process:
        """Starts a child with a command or its fallbacks. A child that a signal has ended says
        little about its command, so only the last such start leads to the fallback."""
        if command.fallback is None:
            return self._start_with(command)
        if not command.needs_fallback:
            try:
                return self._start_with(command)
            except ChildStartError as error:
                is_repeated = isinstance(error, _KilledAtStartError) and not is_last
                if is_repeated or command.has_passed_trial:
                    raise
                _log_fallback(command, error)
        process = self._start(command.fallback, is_last)
        command.needs_fallback = True
        return process

    def _start_with(self, command: ChildCommand) -> _Process:
        try:
            process = _Process(command)
        except OSError as error:
            raise ChildStartError(f"A child process cannot start: {error}.") from error
        try:
            description = process.wait_until_ready(self._alias, self._waiter)
            if command.expected is not None and not command.has_passed_trial:
                if missing := missing_in(description, command.expected):
                    raise ChildStartError(f"A child process lacks {', '.join(missing)}.")
                command.has_passed_trial = True
        except BaseException:
            process.kill()
            raise
        return process

    def close_if_used_up(self) -> None:
        if self._process and self._process.tasks == self._max_tasks:
            self.close()

    def close(self) -> None:
        if process := self._process:
            self._process = None
            process.close()


def _log_fallback(command: ChildCommand, error: ChildStartError) -> None:
    if command.fallback and not command.needs_fallback:
        _log.warning("%s The next one starts %s.", error, command.fallback.name)


class _Process:
    def __init__(self, command: ChildCommand) -> None:
        self.command = command
        self.tasks = 0
        self._store_calls = 0
        self._connection, other_end = Pipe()
        with other_end, contextlib.ExitStack() as on_failure:
            on_failure.enter_context(self._connection)
            self._guard = subprocess.Popen(
                [sys.executable, "-I", "-S", "-c", _GUARD], stdin=subprocess.PIPE, process_group=0
            )
            on_failure.enter_context(self._guard)
            _processes.add(self)
            self._child = subprocess.Popen(
                command.arguments,
                stdin=subprocess.DEVNULL,
                cwd=command.directory,
                env=environment_with(other_end.fileno()),
                pass_fds=[other_end.fileno()],
                process_group=self._guard.pid,
            )
            on_failure.pop_all()

    def wait_until_ready(self, alias: str, waiter: Waiter) -> Description:
        """Waits until the child has loaded Django, names its backend, and returns its settings."""
        for _ in range(round(_START_SECONDS / _LOOK_SECONDS)):
            if self._connection.poll(_LOOK_SECONDS):
                try:
                    answer: Description | str = self._connection.recv()
                    if isinstance(answer, str):
                        raise ChildStartError(f"A child process cannot load Django ({answer}).")
                    self._connection.send(alias)
                except (EOFError, OSError):
                    raise self._death(has_begun=False) from None
                return answer
            if waiter.is_stopping:
                raise Stopped
            if self.has_ended():
                raise self._death(has_begun=False)
        raise ChildStartError(
            f"The child process {self._child.pid} has not started within {_START_SECONDS} seconds."
        )

    def leave_to_parent(self) -> None:
        """A fork that kept the guard's pipe would keep the child alive beyond the worker."""
        if self._guard.stdin:
            self._guard.stdin.close()
        self._connection.close()

    def has_ended(self) -> bool:
        return self._child.poll() is not None

    def run(
        self, job: Job, left_seconds: float, begin: Callable[[], object], waiter: Waiter
    ) -> Failure | None:
        self.tasks += 1
        has_begun = False
        if self.command.expected is None:
            job = replace(job, must_import=False)
        # If the child has died, the loop finds that out.
        with contextlib.suppress(ConnectionError):
            self._connection.send(job)
        while left_seconds > 0:
            is_timed, start = has_begun and not self._store_calls, time.monotonic()
            has_message = self._connection.poll(min(left_seconds, _LOOK_SECONDS))
            if is_timed:
                left_seconds -= min(time.monotonic() - start, _MAX_STEP_SECONDS)
            if not has_message:
                # A process that the task has forked can keep the connection open.
                if self.has_ended() and not self._connection.poll():
                    raise self._death(has_begun)
                if waiter.is_stopping and self._store_calls:
                    self._child.terminate()
                continue
            try:
                message: _Event | Failure | None = self._connection.recv()
            except (EOFError, OSError):
                raise self._death(has_begun) from None
            if not isinstance(message, _Event):
                return message
            if message is _Event.STOPPED:
                raise Stopped
            if message is _Event.CANNOT_IMPORT:
                raise _NotImportedError(f"A child process cannot import {job.record.task}.")
            if message is _Event.BEGINS:
                has_begun = True
                begin()
            else:
                self._store_calls += 1 if message is _Event.CALLS_STORE else -1
        raise TimeLimitError

    def close(self) -> None:
        """Lets the child end in order, so that its exit handlers run."""
        self._connection.close()
        with contextlib.suppress(subprocess.TimeoutExpired):
            self._child.wait(_EXIT_SECONDS)
        self.kill()

    def kill(self) -> None:
        # The id of the group stays reserved until the wait for the guard.
        with contextlib.suppress(ProcessLookupError, PermissionError):
            os.killpg(self._guard.pid, signal.SIGKILL)
        # A task can have left the group.
        self._child.kill()
        self._child.wait()
        self._guard.communicate()
        self._connection.close()

    def _death(self, has_begun: bool) -> Exception:
        with contextlib.suppress(subprocess.TimeoutExpired):
            self._child.wait(_EXIT_SECONDS)
        status = self._child.returncode or 0
        text = f"The child process {self._child.pid} has ended with the status {status}"
        if has_begun:
            return ChildDiedError(text)
        if status < 0:
            return _KilledAtStartError(f"{text} before its task began.")
        return ChildStartError(f"{text} before its task began. Its own error is above.")


def _leave_all_to_parent() -> None:
    for process in _processes:
        process.leave_to_parent()


_processes: weakref.WeakSet[_Process] = weakref.WeakSet()
os.register_at_fork(after_in_child=_leave_all_to_parent)


def serve_if_child() -> None:
    """In a child, runs attempts until the worker closes the connection, and then exits."""
    descriptor = take_descriptor()
    if descriptor is not None:
        inherit_path()
        _serve(descriptor)
        sys.exit()


def _serve(descriptor: int) -> None:
    os.set_inheritable(descriptor, False)
    connection, sending = Connection(descriptor), threading.Lock()
    process_id = os.getpid()

    def send(message: Description | _Event | Failure | None) -> None:
        # A process that a task has forked can enqueue, too.
        if os.getpid() == process_id:
            with sending, contextlib.suppress(ConnectionError):
                connection.send(message)

    @contextlib.contextmanager
    def outside_the_time_limit() -> Iterator[None]:
        send(_Event.CALLS_STORE)
        try:
            yield
        finally:
            send(_Event.RETURNS)

    waiter = Waiter(outside_the_time_limit)
    handle_signals([signal.SIGTERM], lambda *_: setattr(waiter, "is_stopping", True))
    # The group is in the background of a terminal, which can stop it for writing.
    signal.signal(signal.SIGTTOU, signal.SIG_IGN)
    send(describe_settings())
    alias: str = connection.recv()
    with waiter.installed():
        while job := _receive(connection):
            attempt = Attempt(tasks.task_backends[alias], waiter, job)
            if job.must_import and attempt.import_error is not None:
                send(_Event.CANNOT_IMPORT)
                return
            try:
                failure = attempt.run(lambda: send(_Event.BEGINS))
            except Stopped:
                send(_Event.STOPPED)
                return
            # The worker may kill this process later.
            for stream in filter(None, (sys.stdout, sys.stderr)):
                with contextlib.suppress(OSError, ValueError):
                    stream.flush()
            send(failure and replace(failure, error=_text_of(failure.error)))


def _receive(connection: Connection) -> Job | None:
    try:
        job: Job = connection.recv()
    except (EOFError, ConnectionError):
        return None
    return job


def _text_of(error: BaseException | str) -> str:
    """Not every exception can be pickled."""
    text = error if isinstance(error, str) else "".join(traceback.format_exception_only(error))
    return text.strip()[:_MAX_ERROR_CHARS].encode(errors="replace").decode()
