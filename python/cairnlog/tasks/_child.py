"""The program of a child process: it imports the tasks, and runs their attempts."""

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
from ._registry import Function, Registry, registries
from ._source import Source

LOG_FORMAT = "%(asctime)s %(levelname)s [%(process)d] %(name)s: %(message)s"
COPIED = ("id", "topic", "reconsume_times", "redelivered", "message")
"""The attributes of a delivery that a child gets with its job."""
BEGINS = "begins"
UNKNOWN = "unknown"
ADVICE = "at the top level of a module other than __main__.py, so that its import defines them"


class Program(NamedTuple):
    """What a child needs to find the tasks of its worker."""

    modules: list[str]
    script: dict[str, str]
    """How `multiprocessing` imports the module `__main__`."""
    arguments: list[str]
    store: str
    group: str
    functions: dict[str, Function]
    """By topic."""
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
    program = parent.receive()
    try:
        registry = _load(program)
    except Exception as error:
        parent.send(f"{type(error).__name__}: {error}")
        return
    if isinstance(sys.stdout, io.TextIOWrapper):
        # The worker can kill this process at any time.
        sys.stdout.reconfigure(line_buffering=True)
    parent.send(_missing_in(registry, program))
    with _attempt.loop_on_this_thread() as wait:
        while attributes := parent.receive():
            task = registry._find(attributes["topic"], attributes.pop("function"))
            if task is None:
                parent.send(UNKNOWN)
                continue
            remote = _RemoteDelivery(parent, attributes)
            job = cast("Delivery", remote)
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
    for topic in program.functions.keys() & registry._tasks.keys():
        registry._tasks[topic]._signature.check()
    return registry


def _find(program: Program) -> Registry:
    def distance(registry: Registry) -> tuple[int, bool]:
        return len(_missing_in(registry, program)), registry._source.path != program.store

    of_group = sorted((it for it in registries if it.group == program.group), key=distance)
    found = [it for it in of_group if distance(it) == distance(of_group[0])]
    if len({it._source.path for it in found}) != 1:
        raise LookupError(f"define the tasks {ADVICE}")
    if len(found[0]._attempt_hooks) + len(found[0]._enqueue_hooks) < program.hooks:
        raise LookupError(f"add the hooks {ADVICE}")
    return found[0]


def _missing_in(registry: Registry, program: Program) -> list[str]:
    return [topic for topic, it in program.functions.items() if not registry._find(topic, it)]
