"""Interrupts a call of a listener that has outlasted its visibility timeout."""

import _thread
import time
from collections.abc import Callable
from concurrent.futures import Future

from ._threads import new_lock, unpatched


class Interruption:
    """The calls of one thread. An interrupt reaches only the call for which it is meant."""

    def __init__(self) -> None:
        #: What the running call waits for. An interrupt cancels it.
        self.future: Future[object] | None = None
        self._lock = new_lock()
        self._calls = 0
        self._thread: int | None = None
        self._has_raised = False

    def during(self, call: Callable[[], object]) -> object:
        """Makes the next call of the thread."""
        try:
            with self._lock:
                self._calls += 1
                self._thread = unpatched(_thread, "get_ident")()
            return call()
        finally:
            with self._lock:
                self._thread = self.future = None
            if self._has_raised:
                self._has_raised = False
                # Python raises the exception at the latest after this, and so not in the next call.
                unpatched(time, "sleep")(0)

    def interrupt(self, earlier_calls: int) -> None:
        """Interrupts the call after so many others, if it still runs."""
        # Few programs need this module, and a Python can lack it.
        import ctypes

        with self._lock:
            if self._thread is None or self._calls != earlier_calls + 1:
                return
            if self.future is not None:
                # A future that is running refuses this, and keeps its thread of the listener.
                self.future.cancel()
            else:
                self._has_raised = True
                thread, error = ctypes.c_ulong(self._thread), ctypes.py_object(TimeoutError)
                ctypes.pythonapi.PyThreadState_SetAsyncExc(thread, error)
