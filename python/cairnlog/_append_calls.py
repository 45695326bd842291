"""The calls of ``send`` and ``append_many`` whose coroutines have not started.

A coroutine does nothing before the first step of its task. But no later call of its maker may
overtake an ``append_many`` that the maker has given to a task, and that call may not overtake an
earlier task for ``send``.
"""

from __future__ import annotations

import asyncio
import weakref
from collections.abc import Coroutine
from dataclasses import dataclass, field
from typing import Any, TypeAlias

from ._append_turn import ManyTurn, Turn
from ._waits import running_loop

_Caller: TypeAlias = asyncio.Task[Any] | None


@dataclass
class _Calls:
    """The calls of one task, in their order."""

    coroutines: dict[Turn[Any], weakref.ref[Coroutine[Any, Any, Any]]] = field(default_factory=dict)
    many_count: int = 0


class UnstartedCalls:
    """Knows these calls by the tasks that have made them."""

    def __init__(self) -> None:
        self._calls: dict[_Caller, _Calls] = {}
        self._callers: dict[Turn[Any], _Caller] = {}

    def add(self, turn: Turn[Any], coroutine: Coroutine[Any, Any, Any]) -> None:
        """Notes the coroutine of a turn, until it is dropped or `remove` is called."""
        if running_loop():
            reference = weakref.ref(coroutine, lambda _: self.remove(turn))
            caller = self._callers[turn] = asyncio.current_task()
            calls = self._calls.pop(caller, None) or _Calls()
            calls.coroutines[turn] = reference
            calls.many_count += isinstance(turn, ManyTurn)
            self._calls[caller] = calls

    def remove(self, turn: Turn[Any]) -> None:
        """Forgets a turn, if it is known."""
        if turn in self._callers:
            caller = self._callers.pop(turn)
            if (calls := self._calls.get(caller)) and calls.coroutines.pop(turn, None):
                calls.many_count -= isinstance(turn, ManyTurn)
                if not calls.coroutines:
                    self._calls.pop(caller, None)

    def has_many(self) -> bool:
        """Whether the running task has such a call of ``append_many``."""
        if not (self._calls and running_loop()):
            return False
        calls = self._calls.get(asyncio.current_task())
        return calls is not None and calls.many_count > 0

    def take_due(self) -> list[Turn[Any]]:
        """Removes the turns that the running task has given to tasks, up to its last
        ``append_many``, and returns them."""
        if not self.has_many():
            return []
        in_tasks = {task.get_coro() for task in asyncio.all_tasks() if not task.cancelling()}
        calls = self._calls.get(asyncio.current_task(), _Calls()).coroutines.copy()
        due = [turn for turn, coroutine in calls.items() if coroutine() in in_tasks]
        while due and not isinstance(due[-1], ManyTurn):
            due.pop()
        for turn in due:
            self.remove(turn)
        return due
