"""Starts a process, also from any thread of a program that gevent or eventlet has patched.

Their `subprocess` works only on the main thread, and they remove what that of Python needs.
"""

import os
import signal
import subprocess
import sys
import time
from contextlib import suppress

from .._threads import has_greenlets, unpatched
from .environment import environment_with

_PAUSE_SECONDS = 0.005
# `posix_spawn` cannot change the directory, and a shell would drop variables such as `db.url`.
_IN_DIRECTORY = "import os, sys; os.chdir(sys.argv[1]); os.execv(sys.argv[2], sys.argv[2:])"


class _Spawned:
    """The methods of `subprocess.Popen` that a child needs."""

    def __init__(
        self, arguments: list[str], environment: dict[str, str], actions: list[object], group: int
    ) -> None:
        spawn = unpatched(os, "posix_spawn")
        self.pid: int = spawn(
            arguments[0], arguments, environment, file_actions=actions, setpgroup=group
        )
        self.returncode: int | None = None

    def poll(self) -> int | None:
        if self.returncode is None:
            try:
                process, status = unpatched(os, "waitpid")(self.pid, os.WNOHANG)
            except ChildProcessError:
                # The loop of gevent has taken the status.
                process, status = self.pid, 0
            if process:
                self.returncode = os.waitstatus_to_exitcode(status)
        return self.returncode

    def wait(self, timeout: float | None = None) -> None:
        end = None if timeout is None else time.monotonic() + timeout
        while self.poll() is None:
            if end is not None and time.monotonic() > end:
                raise subprocess.TimeoutExpired(str(self.pid), timeout or 0)
            time.sleep(_PAUSE_SECONDS)

    def terminate(self) -> None:
        self._signal(signal.SIGTERM)

    def kill(self) -> None:
        self._signal(signal.SIGKILL)

    def _signal(self, number: int) -> None:
        if self.poll() is None:
            with suppress(ProcessLookupError):
                os.kill(self.pid, number)


type _Process = _Spawned | subprocess.Popen[bytes]


def start_leader(arguments: list[str], input: int) -> _Process:
    """Starts the first process of a new process group."""
    if has_greenlets():
        return _Spawned(arguments, dict(os.environ), [(os.POSIX_SPAWN_DUP2, input, 0)], 0)
    return subprocess.Popen(arguments, stdin=input, process_group=0)


def start_member(arguments: list[str], directory: str, connection: int, group: int) -> _Process:
    """Starts a process in a group. It inherits the descriptor `connection`."""
    if has_greenlets():
        # Only a copy with another number is inherited on each system.
        inherited = 4 if connection == 3 else 3
        actions: list[object] = [
            (os.POSIX_SPAWN_DUP2, connection, inherited),
            (os.POSIX_SPAWN_OPEN, 0, os.devnull, os.O_RDONLY, 0),
        ]
        in_directory = [sys.executable, "-P", "-S", "-c", _IN_DIRECTORY, directory, *arguments]
        return _Spawned(in_directory, environment_with(inherited), actions, group)
    return subprocess.Popen(
        arguments,
        stdin=subprocess.DEVNULL,
        cwd=directory,
        env=environment_with(connection),
        pass_fds=[connection],
        process_group=group,
    )
