"""One call of ``AsyncStore`` that appends, from its arguments until its messages are in the log."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection, Iterable
from concurrent.futures import Future
from contextlib import suppress
from typing import Generic, TypeVar

from ._native import Message, take_messages

_T = TypeVar("_T")

# The loop's own thread writes up to so many messages and bytes, in about a millisecond.
_SHORT_MESSAGES = 256
_SHORT_BYTES = 1 << 20


class Turn(Generic[_T]):
    """Takes the messages of a call, and gives them to the function that writes them."""

    def __init__(self, write: Callable[[list[Message]], _T], messages: Iterable[Message]) -> None:
        self.outcome: Future[_T] = Future()
        #: The loop in which the call has begun. None before that.
        self.loop: asyncio.AbstractEventLoop | None = None
        #: Whether the iterator is running. It can make calls of its own.
        self.is_taking = False
        self._write = write
        self._rest: Iterable[Message] | None = messages
        self._taken: list[Message] = []
        self._error: BaseException | None = None

    @property
    def is_complete(self) -> bool:
        """Whether all messages are taken."""
        return self._rest is None

    @property
    def is_short(self) -> bool:
        """Whether writing takes only a moment."""
        if not self.is_complete or len(self._taken) > _SHORT_MESSAGES:
            return False
        return sum(len(one.body) for one in self._taken if type(one) is Message) <= _SHORT_BYTES

    def take_some(self) -> None:
        """Copies a collection, which the program may change later. Runs an iterator for a moment.

        If the iterator fails, its exception is the outcome, and nothing is written."""
        if (rest := self._rest) is None:
            return
        self.is_taking, self._rest = True, None
        try:
            if isinstance(rest, Collection):
                self._taken = list(rest)
                return
            # `take_messages` fails again, and names the argument.
            with suppress(TypeError):
                rest = iter(rest)
            self._rest = rest
            if take_messages(rest, self._taken):
                self._rest = None
        except BaseException as error:
            self._rest, self._error = None, error
            if not isinstance(error, Exception):
                raise
        finally:
            self.is_taking = False

    def stop_taking(self) -> None:
        """Leaves the other messages in the iterator."""
        self._rest = None

    def write(self) -> _T:
        """Writes the messages that were taken."""
        if self._error is not None:
            raise self._error
        return self._write(self._taken)

    def run(self) -> None:
        """Writes the messages and sets the outcome, unless that was cancelled."""
        if self.outcome.running() or self.outcome.set_running_or_notify_cancel():
            try:
                self.outcome.set_result(self.write())
            except BaseException as error:
                self.outcome.set_exception(error)
