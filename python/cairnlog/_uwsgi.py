"""Tells how uWSGI runs, and defers threads of its master to the processes that it forks.

uWSGI loads the application in its master, and forks in C at any later time. It calls no hook before
a fork, so a thread cannot release its locks or close its connections first.
"""

import os
import re
import sys
import threading
from collections.abc import Callable
from functools import partial
from types import ModuleType
from typing import Any

from . import _native
from ._log import logger

_HOOK = "post_fork_hook"
_deferred: list[Callable[[], object]] = []


def _module() -> Any:
    """The module that uWSGI gives to its applications. None in other programs."""
    return sys.modules.get("uwsgi")


def is_master() -> bool:
    """Whether uWSGI will fork this process."""
    uwsgi = _module()
    if not hasattr(uwsgi, "worker_id") or uwsgi.worker_id() != 0:
        return False
    # Mules and spoolers have no worker id either. Without `--master`, the master's id is 0.
    return not hasattr(uwsgi, "masterpid") or uwsgi.masterpid() in (0, os.getpid())


def _has_master() -> bool:
    """Whether this process only manages the workers. Without `--master`, it becomes the first."""
    return getattr(_module(), "masterpid", int)() == os.getpid()


def has_one_worker() -> bool:
    return getattr(_module(), "numproc", None) == 1


def is_only_process() -> bool:
    return has_one_worker() and not _has_master()


def can_lack_workers() -> bool:
    """Whether the master can run while no worker has the application."""
    return (
        getattr(_module(), "numproc", None) == 0
        or _is_on("cheap")
        or (_is_on("idle") and not _is_on("die-on-idle"))
        or _is_on("worker-exec")
        or _is_on("worker-exec2")
    )


def _is_on(option: str) -> bool:
    """uWSGI gives True, the bytes of a value, or a list of them in which the last one counts."""
    value = getattr(_module(), "opt", {}).get(option, False)
    if isinstance(value, list):
        value = value[-1]
    text = os.fsdecode(value) if isinstance(value, bytes) else str(value)
    return not re.fullmatch("false|off|no|0+", text.lower())


def stalls_threads() -> bool:
    """Whether uWSGI keeps the interpreter's lock between two requests."""
    return not getattr(_module(), "has_threads", True)


def warn_if_threads_stall(what: str) -> None:
    if stalls_threads():
        effect = "does not run" if _has_master() else "runs only during requests"
        logger.warning("%s %s: start uWSGI with --enable-threads", what, effect)


def call_after_fork(call: Callable[[], object]) -> None:
    """Calls a function in each process that the master forks, after the application's own hook."""
    if not _deferred:
        _install_hook()
    if call not in _deferred:
        _deferred.append(call)


def call_in_workers(call: Callable[[], object]) -> None:
    """Like `call_after_fork`, but leaves out mules and spoolers."""
    call_after_fork(lambda: call() if _module().worker_id() != 0 else None)


def before_fork() -> None:
    """Lets the master leave its stores, unless a thread of the application could be using them.

    A reload closes all descriptors of the master. A leader there would continue without its lock.
    """
    if _has_master() and threading.active_count() == 1:
        _native.suspend_all()


def _after_fork(own_hook: Callable[[], object] | None) -> None:
    try:
        if own_hook is not None:
            own_hook()
    finally:
        while _deferred:
            try:
                _deferred.pop(0)()
            except Exception:
                logger.exception("cannot start a thread in this process of uWSGI")


class _ModuleWithHook(ModuleType):
    """uWSGI has only one hook, which the application or `uwsgidecorators` can set later."""

    def __setattr__(self, name: str, value: Any) -> None:
        super().__setattr__(name, partial(_after_fork, value) if name == _HOOK else value)


def _install_hook() -> None:
    _native.watch_forks()
    os.register_at_fork(before=before_fork)
    uwsgi = _module()
    setattr(uwsgi, _HOOK, partial(_after_fork, getattr(uwsgi, _HOOK, None)))
    if type(uwsgi) is ModuleType:
        uwsgi.__class__ = _ModuleWithHook
