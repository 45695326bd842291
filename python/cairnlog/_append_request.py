"""One call of ``AsyncStore`` that appends, from its arguments until its messages are in the log."""

import asyncio
from abc import ABC, abstractmethod
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from concurrent.futures import Future
from contextlib import contextmanager

from ._native import AppendResult, Message, PendingAppends, Store
from ._waits import results_in_loop
from .errors import Error

type _Sent = asyncio.Future[AppendResult]

# The loop's own thread writes up to so many messages and bytes, in about a millisecond.
_SHORT_MESSAGES = 256
_SHORT_BYTES = 1 << 20
# The bodies that an iterator may give before they are written.
_HELD_BYTES = 16 << 20


class AppendRequest[T](ABC):
    """Takes the messages of a call on the thread of its loop, and writes them on any thread."""

    def __init__(self) -> None:
        self.outcome: Future[T] = Future()
        self.has_begun = False
        self._taken: list[Message] = []

    @abstractmethod
    def take(self) -> None:
        """Gets the messages from the arguments, which the program may change afterwards."""

    @abstractmethod
    def _write(self) -> T:
        """Writes the messages that were taken."""

    @property
    def is_short(self) -> bool:
        """Whether writing takes only a moment."""
        if len(self._taken) > _SHORT_MESSAGES:
            return False
        return sum(len(one.body) for one in self._taken if type(one) is Message) <= _SHORT_BYTES

    def commit(self) -> bool:
        """Lets no cancellation stop the writing from now on. Returns False if one has."""
        return self.outcome.running() or self.outcome.set_running_or_notify_cancel()

    def run(self) -> None:
        """Writes the messages and sets the outcome, unless that was cancelled."""
        if self.commit():
            try:
                self.outcome.set_result(self._write())
            except BaseException as error:
                self.outcome.set_exception(error)


class SendRequest(AppendRequest[_Sent]):
    """A call of ``send``. Its outcome is the future of the append."""

    def __init__(
        self, make: Callable[[], Message], append: Callable[[Message, _Sent], _Sent]
    ) -> None:
        super().__init__()
        self._make, self._append = make, append

    def take(self) -> None:
        self._taken = [self._make()]
        self._sent: _Sent = asyncio.get_running_loop().create_future()

    def _write(self) -> _Sent:
        return self._append(self._taken[0], self._sent)


class ManyRequest(AppendRequest[PendingAppends]):
    """A call of ``append_many``."""

    def __init__(
        self, store: Store, messages: Iterable[Message], wait_for_earlier: Callable[[], None]
    ) -> None:
        super().__init__()
        self._store, self._messages, self._wait_for_earlier = store, messages, wait_for_earlier
        #: The results of the messages that were written while the iterator ran.
        self._results: list[AppendResult] = []
        self._iterator_error: BaseException | None = None
        #: The error for an oversized message, after which the iterator was not continued.
        self._refusal: Error | None = None

    def take(self) -> None:
        """Runs an iterator to its end. If it fails, the messages that it has given are kept."""
        if isinstance(self._messages, Mapping):
            # This raises the error that names the argument.
            self._store._begin_append_many(self._messages)
        try:
            iterator = iter(self._messages)
        except TypeError:
            # This raises the error that names the argument.
            self._store._begin_append_many(self._messages)
            raise
        if isinstance(self._messages, Collection):
            with self._keeping_iterator_error():
                self._taken.extend(iterator)
        else:
            while self._take_part(iterator):
                self._write_part()

    def _take_part(self, iterator: Iterator[Message]) -> bool:
        """Takes messages, and returns whether to write them before the iterator continues."""
        held_bytes = 0
        with self._keeping_iterator_error():
            for message in iterator:
                if type(message) is not Message:
                    # This raises the error that names the argument.
                    self._store._begin_append_many([message])
                try:
                    self._store._check_size(message)
                except Error as error:
                    self._refusal = error
                    return False
                self._taken.append(message)
                held_bytes += len(message.body)
                # The loop must not wait for another process.
                if held_bytes > _HELD_BYTES and self._store._is_written_here():
                    return True
        return False

    def _write_part(self) -> None:
        self.commit()
        self._wait_for_earlier()
        with self._adding_earlier_results():
            self._results += self._store.append_many(self._taken)
        self._taken = []

    def _write(self) -> PendingAppends:
        return self._store._begin_append_many(self._taken)

    async def results(self, pending: PendingAppends) -> list[AppendResult]:
        """Waits until the messages are safe. Raises the error of the store, or of the iterator."""
        with self._adding_earlier_results():
            results = await results_in_loop(pending)
        if self._iterator_error is not None:
            raise self._iterator_error
        if self._refusal is not None:
            self._refusal.results = self._results + results
            raise self._refusal
        return self._results + results

    @contextmanager
    def _keeping_iterator_error(self) -> Iterator[None]:
        try:
            yield
        except BaseException as error:
            if not self._taken:
                raise
            self._iterator_error = error

    @contextmanager
    def _adding_earlier_results(self) -> Iterator[None]:
        try:
            yield
        except Error as error:
            if self._results:
                error.results = [*self._results, *error.results]
            raise
