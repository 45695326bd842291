"""Passes the engine's diagnostics to the logger ``cairnlog``.

The engine's threads only fill a bounded queue. A daemon thread takes the lines out and logs them.
It starts with the first store and ends at exit, before the interpreter. After a ``fork()`` the
child starts its own thread with its first store, or when it first uses one that it inherited.

The master of uWSGI must have no such thread. Its lines go to the standard error output.
"""

import os
import signal
import threading
from _thread import LockType

from . import _native, _uwsgi
from ._log import logger
from ._threads import Thread, new_lock, new_thread

# A changed level of the logger takes effect within this time.
_REFRESH_SECONDS = 1.0
# The exit of Python waits this long for logging handlers that are still running.
_STOP_SECONDS = 2.0

# Signals about a fault of the thread itself. The engine's threads take the same ones.
_FAULTS = {
    signal.SIGABRT,
    signal.SIGBUS,
    signal.SIGFPE,
    signal.SIGILL,
    signal.SIGSEGV,
    signal.SIGSYS,
    signal.SIGTRAP,
}

_lock = new_lock()
_thread: Thread | None = None


def _new_signal() -> LockType:
    """Makes a lock that one thread releases to wake another one."""
    lock = new_lock()
    lock.acquire()
    return lock


_paused, _resumed = _new_signal(), _new_signal()


def start() -> None:
    """Starts the logging thread, once per process."""
    global _thread
    _native.set_diagnostics_level(logger.getEffectiveLevel())
    if _uwsgi.is_master():
        _native.print_diagnostics(True)
        _uwsgi.call_after_fork(_start_after_master)
        return
    with _lock:
        if _thread is None:
            thread = new_thread(_run, "cairnlog-diagnostics")
            # The thread takes no signals, which the program may wait for. It begins with those that
            # this one blocks.
            before = signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals() - _FAULTS)
            try:
                thread.start()
                _thread = thread
            except PythonFinalizationError:
                # No thread can start at the end of the exit. `stop` logs the lines.
                pass
            finally:
                signal.pthread_sigmask(signal.SIG_SETMASK, before)


def _start_after_master() -> None:
    _native.print_diagnostics(False)
    start()


def pause() -> None:
    """Logs the queued lines. Later ones stay in the queue until `stop`."""
    _native.stop_diagnostics()
    if _thread is not None:
        _paused.acquire(timeout=_STOP_SECONDS)


def stop() -> None:
    """Logs the remaining lines after `pause`, and ends the thread."""
    _resumed.release()
    with _lock:
        thread = _thread
    if thread is None:
        _log_lines()
    elif thread.ident != threading.get_ident():
        thread.join(_STOP_SECONDS)


def _run() -> None:
    _log_lines()
    _paused.release()
    _resumed.acquire()
    _log_lines()


def _log_lines() -> None:
    while True:
        taken = _native.next_diagnostics(_REFRESH_SECONDS)
        if taken is None:
            return
        lines, dropped = taken
        for level, target, text in lines:
            logger.log(level, "%s", text, extra={"target": target})
        if dropped:
            logger.warning("%d diagnostics were dropped because they came too fast", dropped)
        _native.set_diagnostics_level(logger.getEffectiveLevel())


def _after_fork_in_child() -> None:
    global _lock, _thread, _paused, _resumed
    _native.begin_child()
    _lock = new_lock()
    _thread = None
    _paused, _resumed = _new_signal(), _new_signal()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(
        before=_native.hold_locks,
        after_in_parent=_native.release_locks,
        after_in_child=_after_fork_in_child,
    )
