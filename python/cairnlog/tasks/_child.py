"""The program of a child process: it imports the tasks, and runs their attempts."""

from __future__ import annotations

import importlib
import io
import logging
import multiprocessing.spawn
import sys
import threading
import traceback
from functools import partial
from typing import Any, NamedTuple, cast

from .._children.environment import inherit_path, take_descriptor
from .._children.parent import Parent, flush_output
from .._native import Delivery
from . import _attempt, _loading
from ._outcome import Failed
from ._registry import Registry, registries
from ._source import Source

LOG_FORMAT = "%(asctime)s %(levelname)s [%(process)d] %(name)s: %(message)s"
COPIED = ("id", "topic", "reconsume_times", "redelivered", "message")
"""The attributes of a delivery that a child gets with its job."""
BEGINS = "begins"


class Program(NamedTuple):
    """What a child needs to find the tasks of its worker."""

    modules: list[str]
    script: dict[str, str]
    """How `multiprocessing` imports the module `__main__`."""
    arguments: list[str]
    store: str
    group: str
    topics: list[str]
    hooks: int
    log_level: str | None


class Question(NamedTuple):
    """Asks the worker for an attribute of the delivery, or with arguments for a call."""

    name: str
    arguments: tuple[Any, ...] | None
    named: dict[str, Any]


class Failure(NamedTuple):
    """A failed attempt as text, because not every exception can be pickled."""

    module: str
    name: str
    text: str
    traceback: str
    is_last: bool

    @classmethod
    def of(cls, failed: Failed) -> Failure:
        error, kind = traceback.TracebackException.from_exception(failed.error), type(failed.error)
        lines = "".join(error.format()).rstrip()
        return cls(kind.__module__, kind.__qualname__, str(error), lines, failed.is_last)

    def as_outcome(self) -> Failed:
        error = type(self.name, (Exception,), {"__module__": self.module})(self.text)
        error.add_note(self.traceback)
        return Failed(error, self.is_last)


class _RemoteDelivery:
    """The delivery that the worker has."""

    def __init__(self, parent: Parent, attributes: dict[str, Any]) -> None:
        vars(self).update(attributes)
        self._parent: Parent | None = parent
        self._asking = threading.Lock()

    def __getattr__(self, name: str) -> Any:
        if callable(getattr(Delivery, name)):
            return partial(self._call, name)
        return self._ask(Question(name, None, {}))

    def _call(self, name: str, /, *arguments: Any, **named: Any) -> Any:
        return self._ask(Question(name, arguments, named))

    def _ask(self, question: Question) -> Any:
        with self._asking:
            if self._parent is None:
                return False
            self._parent.send(question)
            answer = self._parent.receive()
        if isinstance(answer, Exception):
            raise answer
        return answer

    def end(self) -> None:
        """A thread that the task has left must not take the next job for its answer."""
        with self._asking:
            self._parent = None


def serve() -> None:
    """Runs attempts until the worker closes the connection."""
    inherit_path()
    parent = Parent(cast("int", take_descriptor()), on_terminate=lambda: None)
    try:
        registry = _load(parent.receive())
    except Exception as error:
        parent.send(f"{type(error).__name__}: {error}")
        return
    if isinstance(sys.stdout, io.TextIOWrapper):
        # The worker can kill this process at any time.
        sys.stdout.reconfigure(line_buffering=True)
    parent.send(None)
    with _attempt.loop_on_this_thread() as wait:
        while attributes := parent.receive():
            remote = _RemoteDelivery(parent, attributes)
            job = cast("Delivery", remote)
            task = registry._task_of(job)
            assert task is not None
            parent.send(BEGINS)
            outcome = _attempt.run(registry, task, job, wait)
            remote.end()
            flush_output()
            parent.send(Failure.of(outcome) if isinstance(outcome, Failed) else outcome)


def _load(program: Program) -> Registry:
    sys.argv = program.arguments
    for name in program.modules:
        _loading.module = name
        if name == "__main__":
            multiprocessing.spawn.prepare(program.script)
        else:
            importlib.import_module(name)
    _loading.module = None
    if program.log_level:
        logging.basicConfig(level=program.log_level, format=LOG_FORMAT)
    registry = _find(program)
    if registry._source.path != program.store:
        registry._source = Source(program.store, {})
    for topic in program.topics:
        registry._tasks[topic]._signature.check()
    return registry


def _find(program: Program) -> Registry:
    found = [it for it in registries if it.group == program.group]
    found = [it for it in found if it._tasks.keys() >= set(program.topics)]
    found = [it for it in found if it._source.path == program.store] or found
    advice = "at the top level of a module, so that its import defines them"
    if len({it._source.path for it in found}) != 1:
        raise LookupError(f"define these tasks {advice}: {', '.join(program.topics)}")
    if len(found[0]._attempt_hooks) + len(found[0]._enqueue_hooks) < program.hooks:
        raise LookupError(f"add the hooks {advice}")
    return found[0]
