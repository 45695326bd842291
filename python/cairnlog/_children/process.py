"""One child, as its worker sees it."""

import contextlib
import math
import os
import signal
import subprocess
import sys
import time
import weakref
from collections.abc import Callable
from multiprocessing.connection import Pipe
from typing import Any

from .spawning import start_leader, start_member
from .trees import signal_all, suspend_trees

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
_EXIT_SECONDS = 10


class ChildStartError(Exception):
    """A child has failed before its task began. The task is not to blame."""


class KilledAtStartError(ChildStartError):
    """A signal has ended the child, so the next one may well start."""


class ChildDiedError(Exception):
    """A child has ended before its attempt was over."""


class OutOfTimeError(Exception):
    """An attempt has reached its time limit."""


class ChildProcess:
    """Runs one attempt at a time. After an error of a method, its owner must kill it."""

    def __init__(self, arguments: list[str], directory: str) -> None:
        self.tasks = 0
        self.has_begun = False
        """Whether the child has begun its task. The owner sets this, which starts the time."""
        self.is_inherited = False
        """Whether this process is a fork of the worker, and must leave the child alone."""
        self._left_seconds = math.inf
        self._looked = 0.0
        self._exit_by = math.inf
        try:
            self._start(arguments, directory)
        except OSError as error:
            raise ChildStartError(f"A child process cannot start: {error}.") from error

    def _start(self, arguments: list[str], directory: str) -> None:
        self._connection, other_end = Pipe()
        with other_end, contextlib.ExitStack() as on_failure:
            on_failure.enter_context(self._connection)
            for end in (self._connection, other_end):
                # The sockets of gevent never block.
                os.set_blocking(end.fileno(), True)
            guard_input, self._to_guard = Pipe(duplex=False)
            with guard_input:
                on_failure.enter_context(self._to_guard)
                guard = [sys.executable, "-I", "-S", "-c", _GUARD]
                self._guard = start_leader(guard, guard_input.fileno())
            on_failure.callback(self._end_guard)
            _processes.add(self)
            self._child = start_member(arguments, directory, other_end.fileno(), self._guard.pid)
            on_failure.pop_all()

    def _end_guard(self) -> None:
        self._to_guard.close()
        self._guard.wait()

    def wait_for_start(self, while_waiting: Callable[[], object]) -> Any:
        """Returns the first message of the child."""
        for _ in range(round(_START_SECONDS / _LOOK_SECONDS)):
            if self._has_message(_LOOK_SECONDS):
                return self._message()
            while_waiting()
        raise ChildStartError(
            f"The child process {self._child.pid} has not started within {_START_SECONDS} seconds."
        )

    def send(self, message: object) -> None:
        # If the child has died, the next wait finds that out.
        with contextlib.suppress(ConnectionError):
            self._connection.send(message)

    def send_job(self, job: object, limit_seconds: float) -> None:
        self.tasks += 1
        self.has_begun = False
        self._left_seconds = limit_seconds
        self.send(job)

    def receive(
        self,
        while_waiting: Callable[[], object],
        *,
        is_timed: bool = True,
        is_continuous: bool = False,
    ) -> Any:
        """Returns the next message about the job. Raises OutOfTimeError at its limit. With
        `is_continuous`, the time since the last message counts, too."""
        while self._left_seconds > 0:
            start = self._looked if is_continuous else time.monotonic()
            has_message = self._has_message(min(self._left_seconds, _LOOK_SECONDS))
            self._looked = time.monotonic()
            if is_timed and self.has_begun:
                self._left_seconds -= min(self._looked - start, _MAX_STEP_SECONDS)
            if has_message:
                return self._message()
            while_waiting()
        raise OutOfTimeError

    def _has_message(self, seconds: float) -> bool:
        if self._connection.poll(seconds):
            return True
        # A process that the task has forked can keep the connection open.
        if self.has_ended() and not self._connection.poll():
            raise self._death()
        return False

    def _message(self) -> Any:
        try:
            return self._connection.recv()
        except EOFError, OSError:
            raise self._death() from None

    def suspend(self) -> set[int]:
        """Suspends the child and its descendants. Returns their ids."""
        return set() if self.has_ended() else suspend_trees({self._child.pid})

    def terminate(self) -> None:
        self._child.terminate()

    def leave_to_parent(self) -> None:
        """A fork that kept the guard's pipe would keep the child alive beyond the worker."""
        self.is_inherited = True
        self._to_guard.close()
        self._connection.close()

    def has_ended(self) -> bool:
        return self._child.poll() is not None

    def begin_to_close(self) -> None:
        """Lets several children end at the same time."""
        self._connection.close()
        self._exit_by = min(self._exit_by, time.monotonic() + _EXIT_SECONDS)

    def close(self) -> None:
        """Lets the child end in order, so that its exit handlers run."""
        self.begin_to_close()
        with contextlib.suppress(subprocess.TimeoutExpired):
            self._child.wait(self._exit_by - time.monotonic())
        self.kill()

    def kill(self) -> None:
        # A program of a task can have a group of its own.
        signal_all(self.suspend(), signal.SIGKILL)
        # The id of the group stays reserved until the wait for the guard.
        with contextlib.suppress(ProcessLookupError, PermissionError):
            os.killpg(self._guard.pid, signal.SIGKILL)
        # A task can have left the group.
        self._child.kill()
        self._child.wait()
        self._end_guard()
        self._connection.close()

    def _death(self) -> Exception:
        with contextlib.suppress(subprocess.TimeoutExpired):
            self._child.wait(_EXIT_SECONDS)
        status = self._child.returncode or 0
        text = f"The child process {self._child.pid} has ended with the status {status}"
        if self.has_begun:
            return ChildDiedError(text)
        if status < 0:
            return KilledAtStartError(f"{text} before its task began.")
        return ChildStartError(f"{text} before its task began. Its own error is above.")


def _leave_all_to_parent() -> None:
    for process in _processes:
        process.leave_to_parent()


_processes: weakref.WeakSet[ChildProcess] = weakref.WeakSet()
os.register_at_fork(after_in_child=_leave_all_to_parent)
