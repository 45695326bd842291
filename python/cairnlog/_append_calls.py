"""The calls of ``send`` and ``append_many`` whose coroutines have not started.

A coroutine does nothing before the first step of its task. But no later call of its maker may
overtake an ``append_many`` that the maker has given to a task, and that call may not overtake an
earlier task for ``send``.
"""

import asyncio
import weakref
from collections.abc import Coroutine
from dataclasses import dataclass, field
from typing import Any

from ._append_request import AppendRequest, ManyRequest
from ._waits import running_loop

type _Caller = asyncio.Task[Any] | None


@dataclass
class _Calls:
    """The calls of one task, in their order."""

    coroutines: dict[AppendRequest[Any], weakref.ref[Coroutine[Any, Any, Any]]] = field(
        default_factory=dict
    )
    many_count: int = 0


class UnstartedCalls:
    """Knows these calls by the tasks that have made them."""

    def __init__(self) -> None:
        self._calls: dict[_Caller, _Calls] = {}
        self._callers: dict[AppendRequest[Any], _Caller] = {}

    def add(self, request: AppendRequest[Any], coroutine: Coroutine[Any, Any, Any]) -> None:
        """Records the coroutine of a request, until it is dropped or `remove` is called."""
        if running_loop():
            reference = weakref.ref(coroutine, lambda _: self.remove(request))
            caller = self._callers[request] = asyncio.current_task()
            calls = self._calls.pop(caller, None) or _Calls()
            calls.coroutines[request] = reference
            calls.many_count += isinstance(request, ManyRequest)
            self._calls[caller] = calls

    def remove(self, request: AppendRequest[Any]) -> None:
        """Forgets a request, if it is known."""
        if request in self._callers:
            caller = self._callers.pop(request)
            if (calls := self._calls.get(caller)) and calls.coroutines.pop(request, None):
                calls.many_count -= isinstance(request, ManyRequest)
                if not calls.coroutines:
                    self._calls.pop(caller, None)

    def has_many(self) -> bool:
        """Whether the running task has such a call of ``append_many``."""
        if not (self._calls and running_loop()):
            return False
        calls = self._calls.get(asyncio.current_task())
        return calls is not None and calls.many_count > 0

    def take_due(self) -> list[AppendRequest[Any]]:
        """Removes the requests that the running task has given to tasks, up to its last
        ``append_many``, and returns them."""
        if not self.has_many():
            return []
        in_tasks = {task.get_coro() for task in asyncio.all_tasks() if not task.cancelling()}
        calls = self._calls.get(asyncio.current_task(), _Calls()).coroutines.copy()
        due = [request for request, coroutine in calls.items() if coroutine() in in_tasks]
        while due and not isinstance(due[-1], ManyRequest):
            due.pop()
        for request in due:
            self.remove(request)
        return due
