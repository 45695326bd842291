"""Runs the attempts of Django's tasks in a child process, one at a time."""

import contextlib
import logging
import sys
import traceback
from collections.abc import Callable, Iterator
from dataclasses import replace
from enum import Enum

from django.tasks import task_backends

from .._children.environment import inherit_path, take_descriptor
from .._children.parent import Parent, flush_output
from .._children.process import ChildProcess, ChildStartError, KilledAtStartError
from ._attempt import Attempt, Failure, Job
from ._child_command import ChildCommand
from ._child_settings import Description, describe_settings, missing_in
from ._waiting import Stopped, Waiter

_log = logging.getLogger("cairnlog.django")
_MAX_KILLED_STARTS = 3
_MAX_ERROR_CHARS = 1024


class _NotImportedError(ChildStartError):
    """The child of a trial cannot import a task that the worker can."""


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
        OutOfTimeError."""
        for _ in range(_MAX_KILLED_STARTS - 1):
            with contextlib.suppress(KilledAtStartError):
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
                is_repeated = isinstance(error, KilledAtStartError) and not is_last
                if is_repeated or command.has_passed_trial:
                    raise
                _log_fallback(command, error)
        process = self._start(command.fallback, is_last)
        command.needs_fallback = True
        return process

    def _start_with(self, command: ChildCommand) -> _Process:
        process = _Process(command)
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


class _Process(ChildProcess):
    def __init__(self, command: ChildCommand) -> None:
        super().__init__(command.arguments, command.directory)
        self.command = command
        self._store_calls = 0

    def wait_until_ready(self, alias: str, waiter: Waiter) -> Description:
        """Waits until the child has loaded Django, names its backend, and returns its settings."""
        answer: Description | str = self.wait_for_start(waiter.raise_if_stopping)
        if isinstance(answer, str):
            raise ChildStartError(f"A child process cannot load Django ({answer}).")
        self.send(alias)
        return answer

    def run(
        self, job: Job, limit_seconds: float, begin: Callable[[], object], waiter: Waiter
    ) -> Failure | None:
        def pass_on_stop() -> None:
            if waiter.is_stopping and self._store_calls:
                self.terminate()

        if self.command.expected is None:
            job = replace(job, must_import=False)
        self.send_job(job, limit_seconds)
        while True:
            is_timed = not self._store_calls
            message: _Event | Failure | None = self.receive(pass_on_stop, is_timed=is_timed)
            if not isinstance(message, _Event):
                return message
            if message is _Event.STOPPED:
                raise Stopped
            if message is _Event.CANNOT_IMPORT:
                raise _NotImportedError(f"A child process cannot import {job.record.task}.")
            if message is _Event.BEGINS:
                self.has_begun = True
                begin()
            else:
                self._store_calls += 1 if message is _Event.CALLS_STORE else -1


def serve_if_child() -> None:
    """In a child, runs attempts until the worker closes the connection, and then exits."""
    descriptor = take_descriptor()
    if descriptor is not None:
        inherit_path()
        _serve(descriptor)
        sys.exit()


def _serve(descriptor: int) -> None:
    @contextlib.contextmanager
    def outside_the_time_limit() -> Iterator[None]:
        parent.send(_Event.CALLS_STORE)
        try:
            yield
        finally:
            parent.send(_Event.RETURNS)

    waiter = Waiter(outside_the_time_limit)
    parent = Parent(descriptor, lambda: setattr(waiter, "is_stopping", True))
    parent.send(describe_settings())
    alias: str = parent.receive()
    with waiter.installed():
        while job := parent.receive():
            attempt = Attempt(task_backends[alias], waiter, job)
            if job.must_import and attempt.import_error is not None:
                parent.send(_Event.CANNOT_IMPORT)
                return
            try:
                failure = attempt.run(lambda: parent.send(_Event.BEGINS))
            except Stopped:
                parent.send(_Event.STOPPED)
                return
            # The worker may kill this process later.
            flush_output()
            parent.send(failure and replace(failure, error=_text_of(failure.error)))


def _text_of(error: BaseException | str) -> str:
    """Not every exception can be pickled."""
    text = error if isinstance(error, str) else "".join(traceback.format_exception_only(error))
    return text.strip()[:_MAX_ERROR_CHARS].encode(errors="replace").decode()
