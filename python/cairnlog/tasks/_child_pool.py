"""The child processes of one worker. Each runs one attempt at a time."""

import math
import os
import sys
import threading
from collections import deque
from collections.abc import Collection
from contextlib import suppress

from .._children.environment import PATH_VARIABLE, interpreter_flags
from .._children.process import ChildDiedError, ChildProcess, ChildStartError, OutOfTimeError
from .._native import Delivery
from ..push import _Pool
from . import _attempt
from ._availability import Availability
from ._child import ADVICE, BEGINS, COPIED, UNKNOWN, Failure, Program, Question
from ._definition import Definition, invalid
from ._hooks import logger
from ._outcome import Finished, Outcome, Snoozed, TimeLimitError
from ._registry import Registry

_START = f"""# A child of a worker of cairnlog.Tasks
import json, os, sys
sys.path = json.loads(os.environ["{PATH_VARIABLE}"])
from cairnlog.tasks._child import serve
serve()
"""
_SNOOZE_SECONDS = 10


class _NoChildError(Exception):
    """No child can run a job now."""


class ChildPool:
    """Starts a child when no idle one is left. `module` is that of the worker's command."""

    def __init__(
        self,
        registry: Registry,
        tasks: list[Definition],
        max_tasks: int | None = None,
        module: str | None = None,
        log_level: str | None = None,
    ) -> None:
        runs = [*(task._identity.run for task in tasks), *registry._modules_of_hooks]
        names = ["__main__" if it.name == "__mp_main__" else it.name for it in runs if it]
        self._program = Program(
            modules=[module] if module else list(dict.fromkeys(names)),
            script=_script(),
            arguments=sys.argv,
            store=registry._source.path,
            group=registry.group,
            functions={task.topic: registry._function_of(task) for task in tasks},
            # A command has no other hooks than those of its module, which a deployment can change.
            hooks=0 if module else len(registry._attempt_hooks) + len(registry._enqueue_hooks),
            log_level=log_level,
        )
        self._registry = registry
        self._directory = os.getcwd()
        self._max_tasks = max_tasks
        self._is_closed = False
        self._cannot_start = False
        # The topics whose code the children lack.
        self._missing: frozenset[str] = frozenset()
        self._availability: Availability | None = None
        self._busy: set[ChildProcess] = set()
        # By the thread that has run its last job.
        self._used_up: dict[int, ChildProcess] = {}
        try:
            first, missing = self._start()
        except ChildStartError as error:
            raise invalid(str(error)) from None
        # A later child may lack a task, because a deployment can change the code.
        if missing:
            first.kill()
            what = f"A child process lacks the function of task {missing[0]}"
            raise invalid(f"{what}. Define the tasks {ADVICE}.")
        self._idle = deque([first])

    def attach(self, pool: _Pool, topics: list[str]) -> None:
        """`pool` has the threads of the worker, and `topics` are those of all its tasks."""
        pool.on_end = self.close
        store = self._registry.store
        self._availability = Availability(store, pool, topics, self.blocked, self._repair)

    def runs(self, task: Definition) -> bool:
        return task.topic in self._program.functions

    def run(self, task: Definition, job: Delivery) -> Outcome:
        error: Exception
        try:
            return self._run(task, job)
        except ChildStartError as cause:
            logger.error("%s Job %s of task %s waits.", cause, job.id, task.name)
            self._cannot_start = True
            return self._leave_job()
        except _NoChildError:
            return self._leave_job()
        except OutOfTimeError:
            error = TimeLimitError(f"the task ran for more than {task._time_limit:g} seconds")
        except ChildDiedError as death:
            error = ChildProcessError(str(death))
        return _attempt.fail(self._registry, task, job, error)

    def after_answer(self) -> None:
        """The exit of a child can take seconds, for which its finished job must not wait."""
        if child := self._used_up.pop(threading.get_ident(), None):
            child.close()
        if self._is_closed:
            self.close()

    def suspend(self) -> set[int]:
        """Suspends the children that have a job, with their programs. Returns the ids of all."""
        return {process for child in list(self._busy) for process in child.suspend()}

    def close(self) -> None:
        """Ends the idle children in order. The others are killed in a moment."""
        self._is_closed = True
        idle = list(iter(self._take_idle, None))
        for child in idle:
            child.begin_to_close()
        for child in idle:
            child.close()

    def _leave_job(self) -> Outcome:
        # The first jobs can arrive before `attach`, and then come again.
        if self._availability:
            self._availability.note_failure()
        if self._registry._is_on_cluster:
            # A cluster gives each retry of a group to any of its workers.
            return Snoozed(_SNOOZE_SECONDS)
        raise _attempt.Abandoned

    def blocked(self) -> Collection[str]:
        """The topics whose jobs no child can run now."""
        has_child = bool(self._idle) or not self._cannot_start
        return self._missing if has_child else self._program.functions

    def _repair(self) -> bool:
        """Starts a child on trial. Returns whether it has all tasks."""
        try:
            child, missing = self._start()
        except ChildStartError, _attempt.Abandoned:
            return False
        child.close()
        self._cannot_start, self._missing = False, frozenset(missing)
        if not missing:
            logger.info("child processes can run all tasks again")
        return not missing

    def _run(self, task: Definition, job: Delivery) -> Outcome:
        child = self._take_idle()
        if child is None:
            if self._cannot_start:
                raise _NoChildError
            child, _ = self._start()
        self._busy.add(child)
        try:
            attributes = {it: getattr(job, it) for it in COPIED}
            attributes["function"] = self._registry._function_of(task)
            child.send_job(attributes, task._time_limit or math.inf)
            outcome = self._serve(child, job)
        except BaseException:
            child.kill()
            raise
        finally:
            self._busy.discard(child)
        if child.tasks == self._max_tasks:
            self._used_up[threading.get_ident()] = child
        else:
            self._idle.append(child)
        return outcome

    def _serve(self, child: ChildProcess, job: Delivery) -> Outcome:
        while True:
            message = child.receive(self._check_open, is_continuous=True)
            if isinstance(message, Finished | Snoozed):
                return message
            if isinstance(message, Failure):
                return message.as_outcome()
            if message == UNKNOWN:
                logger.error(
                    "job %s waits, because the code of task %s has gone", job.id, job.topic
                )
                self._missing |= {job.topic}
                raise _NoChildError
            self._check_open()
            if message == BEGINS:
                child.has_begun = True
            else:
                child.send(_answer_to(message, job))

    def _take_idle(self) -> ChildProcess | None:
        with suppress(IndexError):
            while (child := self._idle.pop()).is_inherited or child.has_ended():
                if not child.is_inherited:
                    child.kill()
            return child
        return None

    def _start(self) -> tuple[ChildProcess, list[str]]:
        """Returns a new child, and the topics whose code it lacks."""
        arguments = [sys.executable, *interpreter_flags(), "-P", "-c", _START]
        child = ChildProcess(arguments, self._directory)
        try:
            child.send(self._program)
            answer = child.wait_for_start(self._check_open)
            if isinstance(answer, str):
                raise ChildStartError(f"A child process cannot load the tasks ({answer}).")
        except BaseException:
            child.kill()
            raise
        return child, answer

    def _check_open(self) -> None:
        if self._is_closed:
            raise _attempt.Abandoned


def _script() -> dict[str, str]:
    main = sys.modules["__main__"]
    if spec := getattr(main, "__spec__", None):
        return {"init_main_from_name": spec.name}
    path = getattr(main, "__file__", None)
    return {"init_main_from_path": path} if path else {}


def _answer_to(question: Question, job: Delivery) -> object:
    try:
        found = getattr(job, question.name)
        return found if question.arguments is None else found(*question.arguments, **question.named)
    except Exception as error:
        return error
