"""Methods of ``cairnlog.aio`` that pass their arguments on to a method of the native module.

They take its signature and its help, also for editors and type checkers.
"""

from __future__ import annotations

import asyncio
import inspect
import sys
from collections.abc import Callable, Coroutine
from functools import update_wrapper
from typing import Any, Concatenate, ParamSpec, TypeVar

_P = ParamSpec("_P")
_R = TypeVar("_R")
_F = TypeVar("_F", bound=Callable[..., Coroutine[Any, Any, Any]])


def like(
    method: Callable[Concatenate[Any, _P], object], own: Callable[..., _R]
) -> Callable[Concatenate[Any, _P], _R]:
    """Returns ``own`` with the arguments and the help of ``method``."""
    return update_wrapper(own, method)


async def ask(is_here: bool, call: Callable[..., _R], *arguments: Any) -> _R:
    """Makes a call that takes microseconds if the store is written in this process. Otherwise it
    waits for another process, so it runs in the loop's default executor."""
    return call(*arguments) if is_here else await asyncio.to_thread(call, *arguments)


def in_thread(
    method: Callable[Concatenate[Any, _P], _R], *, appends: bool = False
) -> Callable[Concatenate[Any, _P], Coroutine[Any, Any, _R]]:
    """Returns an ``async`` method that calls ``method`` of the object in ``self._native``. The call
    runs in the loop's default executor.

    It comes after the earlier appends in ``self._order``. If these wait for another process, that
    holds only with ``appends``, so that a stopped leader holds up no read."""

    async def call(self: Any, /, *arguments: Any, **named: Any) -> _R:
        order = getattr(self, "_order", None)
        if order is not None and (appends or self._is_here()):
            await order.wait()
        own: Callable[..., _R] = getattr(self._native, method.__name__)
        return await asyncio.to_thread(own, *arguments, **named)

    return like(method, call)


def returns_coroutine(function: _F) -> _F:
    """Lets ``inspect`` and ``unittest.mock`` take a function for an ``async def`` function."""
    if sys.version_info >= (3, 12):
        inspect.markcoroutinefunction(function)
    else:
        # In Python 3.11, this flag does not change how the function runs.
        code = function.__code__
        function.__code__ = code.replace(co_flags=code.co_flags | inspect.CO_COROUTINE)
    return function
