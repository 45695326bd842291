"""The worker, as its child sees it."""

import contextlib
import os
import signal
import sys
import threading
from collections.abc import Callable
from multiprocessing.connection import Connection
from typing import Any

from .signals import handle_signals


class Parent:
    """Only the worker decides when its child ends, so SIGTERM just calls `on_terminate`."""

    def __init__(self, descriptor: int, on_terminate: Callable[[], object]) -> None:
        os.set_inheritable(descriptor, False)
        self._connection = Connection(descriptor)
        self._sending = threading.Lock()
        self._process_id = os.getpid()
        handle_signals([signal.SIGTERM], lambda *_: on_terminate())
        # The group is in the background of a terminal, which can stop it for writing.
        signal.signal(signal.SIGTTOU, signal.SIG_IGN)

    def send(self, message: object) -> None:
        """Does nothing in a process that a task has forked."""
        if os.getpid() == self._process_id:
            with self._sending, contextlib.suppress(ConnectionError):
                self._connection.send(message)

    def receive(self) -> Any:
        """Returns None when the worker has closed the connection, and in a forked process."""
        try:
            return self._connection.recv() if os.getpid() == self._process_id else None
        except EOFError, ConnectionError:
            return None


def flush_output() -> None:
    """Call this before the process may end without its exit handlers."""
    for stream in filter(None, (sys.stdout, sys.stderr)):
        with contextlib.suppress(OSError, ValueError):
            stream.flush()
