"""Which function has which name, and the store and the hooks that all of them share."""

import asyncio
import weakref
from collections.abc import Iterable
from typing import NamedTuple

from .._native import Delivery, Store
from ._definition import PRIORITIES, Definition, invalid
from ._hooks import Attempt, Hooks, NewJob
from ._identity import ModuleRun
from ._source import Source

MARK = "TASK_FUNCTION"
"""The property of a job with the mark of its function."""

registries: weakref.WeakSet[Registry] = weakref.WeakSet()
"""A child process finds that of its worker here."""


class Function(NamedTuple):
    """Names the function of a task for a child process."""

    name: str
    mark: str | None
    """Only if the name is not enough, because a bound value can differ in each process."""


class Registry:
    """The part of `Tasks` that its tasks, handles and workers use."""

    group: str
    """The consumer group of the workers."""

    def __init__(self, source: Source, group: str) -> None:
        self.group = group
        self._source = source
        self._tasks: dict[str, Definition] = {}
        # By topic and mark. Their jobs can be older, or come from a process with fewer modules.
        self._displaced: dict[tuple[str, str | None], Definition] = {}
        self._enqueue_hooks: Hooks[NewJob] = Hooks()
        self._attempt_hooks: Hooks[Attempt] = Hooks()
        # The modules that have added hooks, which a child process must import, too.
        self._modules_of_hooks: list[ModuleRun | None] = []
        registries.add(self)

    @property
    def store(self) -> Store:
        """The store of the jobs."""
        return self._source.open()

    @property
    def _is_on_cluster(self) -> bool:
        return self._source.is_cluster

    def _add(self, task: Definition) -> None:
        if known := self._tasks.get(task.topic):
            old, new = known._identity, task._identity
            if not old.has_name_of(new):
                both = f"{old.name} and {new.name}"
                raise invalid(f"{both} are both named {task.name}: give one of them another name=")
            if not (old.is_same(new) or old.is_of_another_run(new)):
                known._is_displaced = True
                self._displaced[task.topic, old.mark] = known
        self._tasks[task.topic] = task

    def _check_not_displaced(self, task: Definition) -> None:
        own, present = task._identity, self._tasks.get(task.topic, task)._identity
        if own is present or own.is_same(present):
            return
        if task._is_displaced or not own.is_defined_again_by(present):
            what = f"another function has taken the name of task {task.name}"
            raise invalid(f"{what}: give each of them its own name=")

    def _task_of(self, job: Delivery) -> Definition | None:
        task = self._tasks.get(job.topic)
        if task and self._displaced:
            mark = job.message.property(MARK)
            if mark and mark != task._identity.mark:
                return self._displaced.get((job.topic, mark), task)
        return task

    def _function_of(self, task: Definition) -> Function:
        is_ambiguous = any(topic == task.topic for topic, _ in self._displaced)
        return Function(task._function.__qualname__, task._identity.mark if is_ambiguous else None)

    def _find(self, topic: str, function: Function) -> Definition | None:
        for task in filter(
            None, [self._tasks.get(topic), self._displaced.get((topic, function.mark))]
        ):
            has_mark = function.mark in (None, task._identity.mark)
            if has_mark and function.name == task._function.__qualname__:
                return task
        return None

    def _named(self, names: Iterable[str] | None) -> list[Definition]:
        by_name = {task.name: task for task in self._tasks.values()}
        if not by_name:
            raise invalid("there is no task: import the modules that define them")
        chosen = list(by_name if names is None else [names] if isinstance(names, str) else names)
        for name in chosen:
            if name not in by_name:
                raise invalid(f"there is no task {name!r}, only {', '.join(by_name)}")
        return [by_name[name] for name in chosen]

    def _store_with(self, task: Definition) -> Store:
        """The store, with the topic of a task."""
        source = self._source
        store = source.open()
        if task.topic not in source.topics:
            task._signature.check()
            store.create_topic(task.topic, priorities=PRIORITIES)
            if not source.is_cluster:
                # Retention keeps jobs for ever only in a topic that has a group.
                store.consumer(self.group, task.topic).close()
            source.topics.add(task.topic)
        return store

    async def _store_in_loop(self) -> Store:
        return self.store if self._source.is_open else await asyncio.to_thread(self._source.open)


class Registered(Definition):
    """A task, with the registry that it belongs to."""

    _registry: Registry
