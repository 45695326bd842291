"""Backends for the tests of an application. They take every task that `TaskBackend` takes, ignore
its `OPTIONS`, and open no store."""

from collections.abc import Mapping, Sequence
from typing import Any

from django.tasks.backends import dummy, immediate
from django.tasks.exceptions import TaskResultDoesNotExist

from ._backend import Task, validate_options


class DummyBackend(dummy.DummyBackend):
    """Runs no task. The list `results` has those that were enqueued, until `clear`.

    It takes every task that `TaskBackend` takes, ignores `OPTIONS`, and opens no store.
    """

    task_class = Task

    def validate_task(self, task: Any) -> None:
        """Refuses a task that `TaskBackend` would refuse."""
        super().validate_task(task)
        validate_options(task)


class ImmediateBackend(immediate.ImmediateBackend):
    """Runs each task once, inside `enqueue`: without waiting for `run_after` or a commit, without
    retries, and without a time limit.

    It takes every task that `TaskBackend` takes, ignores `OPTIONS`, and opens no store.
    """

    task_class = Task
    supports_defer = True

    def __init__(self, alias: str, params: Mapping[str, Any]) -> None:
        super().__init__(alias, params)
        self._results: dict[str, Any] = {}

    def validate_task(self, task: Any) -> None:
        """Refuses a task that `TaskBackend` would refuse."""
        super().validate_task(task)
        validate_options(task)

    def enqueue(self, task: Any, args: Sequence[Any], kwargs: Mapping[str, Any]) -> Any:
        """Runs the task, and keeps its result."""
        result = super().enqueue(task, args, kwargs)
        self._results[result.id] = result
        return result

    def get_result(self, result_id: str) -> Any:
        """Returns the result of a task that this thread has enqueued."""
        if result_id not in self._results:
            raise TaskResultDoesNotExist(result_id)
        return self._results[result_id]
