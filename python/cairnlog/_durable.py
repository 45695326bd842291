"""Makes a new task durable before its enqueue returns.

The store keeps its asynchronous flush, because results and acknowledgements need no sync. All
callers that wait at the same time share one sync.
"""

import select
import selectors
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, closing
from contextvars import ContextVar
from dataclasses import dataclass

from ._delegation import ask
from ._native import Store, Wait, Wakeups
from ._threads import unpatched
from ._waits import woken


@dataclass
class _LeftToLoop:
    store: Store | None = None
    is_open: bool = True


_left_to_loop: ContextVar[_LeftToLoop] = ContextVar("left_to_loop")


def make_durable(store: Store) -> None:
    """Waits for a sync of all earlier appends, unless the program has named `flush_mode` or the
    store is a cluster. Other greenlets run meanwhile."""
    if not store._syncs_tasks():
        return
    if (left := _left_to_loop.get(None)) and left.is_open:
        left.store, left.is_open = store, False
    elif unpatched(select, "select") is select.select:
        store.flush()
    else:
        _wait_in_greenlet(store._flushed())


@asynccontextmanager
async def sync_awaited() -> AsyncIterator[None]:
    """For a block that runs an enqueue on a thread. The task waits for the sync in place of that
    thread, so the size of a pool does not limit how many enqueues share it."""
    left = _LeftToLoop()
    token = _left_to_loop.set(left)
    try:
        yield
    finally:
        left.is_open = False
        _left_to_loop.reset(token)
    if (store := left.store) is not None:
        await woken(await ask(store._is_written_here(), store._flushed), None)


def _wait_in_greenlet(wait: Wait) -> None:
    wakeups = Wakeups()
    with closing(wait), selectors.DefaultSelector() as selector:
        selector.register(wakeups.fileno(), selectors.EVENT_READ)
        while not wait.poll(wakeups, 0):
            selector.select()
            wakeups.take()
