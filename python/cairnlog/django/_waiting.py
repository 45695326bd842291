"""Lets a worker wait while the store refuses its calls, as on a full disk."""

from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext

from .._tasks import with_retries


class Stopped(BaseException):
    """A signal has ended a wait. This is no `Exception`, so that it passes a task's handlers."""


class Waiter:
    """Repeats calls of the store until they succeed, or until `is_stopping` is set."""

    def __init__(
        self, around_calls: Callable[[], AbstractContextManager[object]] = nullcontext
    ) -> None:
        self.is_stopping = False
        self._around_calls = around_calls

    def call[Value](self, call: Callable[[], Value]) -> Value:
        with self._around_calls():
            return with_retries(call, self.raise_if_stopping)

    @contextmanager
    def installed(self) -> Iterator[None]:
        """Makes `enqueue` wait, too. That includes the threads that a task starts."""
        global of_this_process
        earlier, of_this_process = of_this_process, self
        try:
            yield
        finally:
            of_this_process = earlier

    def raise_if_stopping(self) -> bool:
        if self.is_stopping:
            raise Stopped
        return False


of_this_process: Waiter | None = None
"""None unless this process runs tasks."""
