"""Ends consumers and closes stores when Python exits.

A handler of ``logging`` can use a store, and the errors of closing a store go to handlers. So the
stores close in the middle of ``logging.shutdown``:

1. The consumers end, because their threads call Python code. The queued diagnostics are logged.
2. ``logging.shutdown`` flushes and closes the handlers that may use a store.
3. The stores close, and their last diagnostics are logged.
4. ``logging.shutdown`` closes the handlers that only write to files.

``logging`` has registered its hook of ``atexit`` before this package, and no hook can run in the
middle of another one. So step 1 puts a handler for the steps 2 and 3 into the list that
``logging.shutdown`` goes through. Before the exit, ``dictConfig`` would close that handler.
"""

import atexit
import io
import logging
import os
import sys
import weakref
from collections.abc import Callable, Iterator
from contextlib import suppress
from typing import Any

from . import _diagnostics, _native, push
from .errors import ClosedError

_Handlers = list[weakref.ref[logging.Handler]]


class _StoreCloser(logging.Handler):
    """Closes the handlers that may use a store, and then the stores."""

    def __init__(self, handlers: _Handlers) -> None:
        self._handlers = handlers
        self._has_closed_stores = False
        # This adds the object at the end of the list, where `logging.shutdown` begins.
        super().__init__()

    def close(self) -> None:
        try:
            while self._handlers:
                # Another handler can have closed the store. `logging` ignores a closed file, too.
                with suppress(ClosedError):
                    logging.shutdown([self._handlers.pop()])
        finally:
            self._close_stores()

    def __del__(self) -> None:
        # `logging.shutdown` may not run, as in a child of multiprocessing. Then `atexit` drops this
        # object after its last hook.
        self._close_stores()

    def _close_stores(self) -> None:
        if self._has_closed_stores:
            return
        self._has_closed_stores = True
        _native.close_all()
        logger = logging.getLogger("cairnlog")
        has_open_handler = any(map(_needs_no_store, _handlers_of(logger)))
        if logger.hasHandlers() and not has_open_handler and logging.lastResort:
            logger.addHandler(logging.lastResort)
        # A handler whose store is closed would print a traceback for each line.
        raises, logging.raiseExceptions = logging.raiseExceptions, False
        try:
            _diagnostics.stop()
        finally:
            logging.raiseExceptions = raises


def _handlers_of(logger: logging.Logger) -> Iterator[logging.Handler]:
    yield from logger.handlers
    if logger.propagate and logger.parent is not None:
        yield from _handlers_of(logger.parent)


def _needs_no_store(handler: Any) -> bool:
    """Whether a handler writes with the code of Python's library, to a file or nowhere."""
    for name in ("handle", "emit", "flush", "close"):
        method = getattr(handler, name, None)
        if getattr(method, "__module__", None) not in ("logging", "logging.handlers"):
            return False
    if isinstance(handler, logging.StreamHandler):
        # A file handler has no stream before it has opened its file.
        return isinstance(getattr(handler, "stream", None), io.TextIOWrapper | None)
    if hasattr(handler, "target"):
        return _needs_no_store(handler.target)
    return isinstance(handler, logging.NullHandler)


def _begin(kept: list[_StoreCloser]) -> None:
    push._close_all()
    _diagnostics.pause()
    handlers: _Handlers = logging._handlerList  # type: ignore[attr-defined]
    may_use_store = [handler for handler in handlers[:] if not _needs_no_store(handler())]
    for handler in may_use_store:
        with suppress(ValueError):
            handlers.remove(handler)
    kept.append(_StoreCloser(may_use_store))


def _add_hook(hook: Callable[[list[_StoreCloser]], None]) -> None:
    atexit.unregister(hook)
    atexit.register(hook, [])


def _after_fork_in_child() -> None:
    """A child of multiprocessing is about to drop the hooks of `atexit` that it has inherited."""
    if util := sys.modules.get("multiprocessing.util"):
        util.register_after_fork(_begin, _add_hook)


def register() -> None:
    """Lets the exit of Python close the stores."""
    _add_hook(_begin)
    os.register_at_fork(after_in_child=_after_fork_in_child)
