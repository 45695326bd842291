"""Methods of ``cairnlog.aio`` that pass their arguments on to a method of the native module.

They take its signature and its help, also for editors and type checkers.
"""

import asyncio
from collections.abc import Callable, Coroutine
from functools import update_wrapper
from typing import Any, Concatenate


def like[**P, R](
    method: Callable[Concatenate[Any, P], object], own: Callable[..., R]
) -> Callable[Concatenate[Any, P], R]:
    """Returns ``own`` with the arguments and the help of ``method``."""
    return update_wrapper(own, method)


async def ask[R](is_here: bool, call: Callable[..., R], *arguments: Any) -> R:
    """Makes a call that takes microseconds if the store is written in this process. Otherwise it
    waits for another process, so it runs in the loop's default executor."""
    return call(*arguments) if is_here else await asyncio.to_thread(call, *arguments)


def in_thread[**P, R](
    method: Callable[Concatenate[Any, P], R], *, appends: bool = False
) -> Callable[Concatenate[Any, P], Coroutine[Any, Any, R]]:
    """Returns an ``async`` method that calls ``method`` of the object in ``self._native``. The call
    runs in the loop's default executor.

    It comes after the earlier appends in ``self._order``. If these wait for another process, that
    holds only with ``appends``, so that a stopped leader holds up no read. It also comes
    after the names in ``self._openings``."""

    async def call(self: Any, /, *arguments: Any, **named: Any) -> R:
        order = getattr(self, "_order", None)
        if order is not None and (appends or self._is_here()):
            await order.wait()
        if openings := getattr(self, "_openings", None):
            await openings.wait()
        own: Callable[..., R] = getattr(self._native, method.__name__)
        return await asyncio.to_thread(own, *arguments, **named)

    return like(method, call)
