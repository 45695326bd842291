"""The functions of a program that run around each enqueue and each attempt."""

import inspect
import logging
from collections.abc import Callable, Generator, Iterator, Mapping
from contextlib import AbstractContextManager, ExitStack, contextmanager, nullcontext
from dataclasses import dataclass
from typing import Any

from ._identity import Identity

logger = logging.getLogger("cairnlog.tasks")
type Hook[Subject] = Callable[[Subject], Iterator[object] | AbstractContextManager[object]]


@dataclass
class NewJob:
    """What a hook of :meth:`Tasks.around_enqueue` gets."""

    task: str
    """The name of the task."""
    properties: dict[str, str]
    """What you add before the ``yield`` travels with the job."""
    id: str | None = None
    """The id of the job, after the ``yield``."""


@dataclass
class Attempt:
    """What a hook of :meth:`Tasks.around_attempt` gets."""

    task: str
    """The name of the task."""
    id: str
    """The id of the job."""
    number: int
    """1 for the first attempt."""
    properties: Mapping[str, str]
    """The properties of the job."""
    is_last: bool
    """Whether a failure makes the job a dead letter. After ``GiveUp``, this is True, too."""


class Hooks[Subject]:
    """The first one is the outermost."""

    def __init__(self) -> None:
        self._hooks: list[tuple[Identity | None, Any]] = []

    def __len__(self) -> int:
        return len(self._hooks)

    def add(self, hook: Hook[Subject]) -> None:
        """A module that runs again replaces its hook."""
        inner = inspect.unwrap(hook)
        is_async = inspect.iscoroutinefunction(inner) or inspect.isasyncgenfunction(inner)
        if is_async or not callable(hook):
            raise TypeError(f"a hook must be a plain function with one yield: found {hook!r}")
        new = Identity(hook) if inspect.isfunction(hook) or inspect.ismethod(hook) else None
        manager = contextmanager(hook) if inspect.isgeneratorfunction(hook) else hook
        for index, (old, _) in enumerate(self._hooks):
            if old and new and (old.is_same(new) or old.is_defined_again_by(new)):
                self._hooks[index] = new, manager
                return
        self._hooks.append((new, manager))

    def around(self, subject: Subject) -> AbstractContextManager[None]:
        """Once the block has begun, no hook changes its outcome."""
        return self._around(subject) if self._hooks else nullcontext()

    @contextmanager
    def _around(self, subject: Subject) -> Generator[None]:
        with ExitStack() as stack:
            for _, hook in self._hooks:
                stack.enter_context(_Observer(hook(subject)))
            yield


class _Observer:
    """A context manager whose exit can neither hide an error nor raise one."""

    def __init__(self, manager: AbstractContextManager[object]) -> None:
        if not isinstance(manager, AbstractContextManager):
            raise TypeError("a hook must have one yield, or return a context manager")
        self._manager = manager

    def __enter__(self) -> None:
        self._manager.__enter__()

    def __exit__(self, *raised: Any) -> None:
        try:
            self._manager.__exit__(*raised)
        except Exception:
            logger.exception("a hook has failed after its yield")
