"""Waits for the result of an enqueued task."""

import asyncio
import math
import time
from collections.abc import Generator
from typing import Any, cast

from .._arguments import Seconds
from .._waits import result_in_loop, seconds_of
from ..errors import JobUnknownError
from ..job_state import JobState
from ..status import Status
lazy from ._registry import Registered

# The store does not know a job of an outbox until the relay has appended it.
_RELAY_SECONDS = 30.0
_RELAY_PAUSE_SECONDS = 0.02


class TaskHandle[R]:
    """One job of a task. ``await handle`` waits for its result without a time limit."""

    id: str
    """The id of the job. :meth:`Task.handle` makes a handle from it in any process."""
    repeated: bool
    """Whether an earlier job had the unique key. The handle then belongs to that job."""

    def __init__(
        self,
        task: Registered,
        id: str,
        *,
        repeated: bool = False,
        is_in_outbox: bool = False,
    ) -> None:
        """Use :meth:`Task.enqueue` or :meth:`Task.handle` instead."""
        self.id = id
        self.repeated = repeated
        self._task = task
        self._tasks = task._registry
        self._is_in_outbox = is_in_outbox

    def result(self, timeout: Seconds | None = None) -> R:
        """Waits until the job is finished, and returns what its function has returned.

        Raises the errors of :meth:`cairnlog.Store.result`, such as WaitTimeoutError, and
        JobDeadError after the last attempt has failed. A job that was enqueued through an outbox is
        unknown if no relay appends it within the timeout, or within 30 seconds.
        """
        wait = _Wait(timeout, self._is_in_outbox)
        while True:
            try:
                return self._value(self._tasks.store.result(self._tasks.group, self.id, wait.left))
            except JobUnknownError:
                if not wait.expects_relay:
                    raise
            time.sleep(_RELAY_PAUSE_SECONDS)

    async def aresult(self, timeout: Seconds | None = None) -> R:
        """Like :meth:`result`, for ``asyncio``. The wait uses no thread."""
        wait = _Wait(timeout, self._is_in_outbox)
        store = await self._tasks._store_in_loop()
        while True:
            try:
                result = await result_in_loop(store, self._tasks.group, self.id, wait.left)
                return self._value(result)
            except JobUnknownError:
                if not wait.expects_relay:
                    raise
            await asyncio.sleep(_RELAY_PAUSE_SECONDS)

    def _value(self, result: bytes | None) -> R:
        if result is None and self._task._signature.has_result:
            text = f"job {self.id} has finished without the result of task {self._task.name}"
            raise JobUnknownError(text, status=Status.JOB_UNKNOWN)
        return cast("R", self._task._signature.value_in(result))

    def state(self) -> JobState:
        """The state of the job, from :meth:`cairnlog.Store.job_state`."""
        return self._tasks.store.job_state(self._tasks.group, self.id)

    def cancel(self) -> bool:
        """Cancels the job, as :meth:`cairnlog.Store.cancel_job` does."""
        return self._tasks.store.cancel_job(self.id)

    def __await__(self) -> Generator[Any, None, R]:
        return self.aresult().__await__()

    def __repr__(self) -> str:
        return f"TaskHandle({self._task.name!r}, {self.id!r})"


class _Wait:
    """The time limits of one wait for a result."""

    def __init__(self, timeout: Seconds | None, is_in_outbox: bool) -> None:
        now = time.monotonic()
        self._end = math.inf if timeout is None else now + seconds_of(timeout)
        self._relay_end = min(self._end, now + _RELAY_SECONDS) if is_in_outbox else now

    @property
    def left(self) -> float:
        return max(self._end - time.monotonic(), 0)

    @property
    def expects_relay(self) -> bool:
        return time.monotonic() < self._relay_end
