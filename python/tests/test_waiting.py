"""Waits let other Python threads run, and signals end them."""

import signal
import threading
from collections.abc import Callable, Iterator
from typing import Any

import pytest

import cairnlog
from cairnlog import Store
from conftest import LONG, NEVER, engine_threads, take_turns, wait_until

WAITS: dict[str, Callable[[Store], Any]] = {
    "tail of the log": lambda store: next(store.follow(store.max_offset)),
    "tail of a queue": lambda store: next(store.tail("orders")),
    "next_message of a queue": lambda store: store.tail("orders", 1).next_message(NEVER),
    "poll": lambda store: store.consumer("billing", "orders").poll(),
    "next of a consumer": lambda store: next(store.consumer("billing", "orders")),
    "wait_message": lambda store: store.wait_message("orders", 0, 0),
    "wait_dispatched": lambda store: store.wait_dispatched(1 << 40),
    "next_message": lambda store: store.scan().next_message(NEVER),
    "read through an iterator": lambda store: list(store.follow(0, timeout=NEVER)),
}


@pytest.fixture
def interruptible() -> Iterator[None]:
    """Makes an alarm raise KeyboardInterrupt in the main thread, as Ctrl-C does."""
    before = signal.signal(signal.SIGALRM, signal.default_int_handler)
    yield
    signal.signal(signal.SIGALRM, before)


@pytest.mark.parametrize("wait", WAITS)
def test_ctrl_c_ends_a_wait(store: Store, interruptible: None, wait: str) -> None:
    with pytest.raises(KeyboardInterrupt):
        signal.setitimer(signal.ITIMER_REAL, 0.05)
        WAITS[wait](store)
    store.append("orders", b"still usable")


def test_ctrl_c_ends_the_wait_for_a_store_in_use(store: Store, interruptible: None) -> None:
    """The thread that opens must end, too. Otherwise it would take the lock when it is free."""
    with pytest.raises(KeyboardInterrupt):
        signal.setitimer(signal.ITIMER_REAL, 0.05)
        Store.open(store.path, lock_timeout_ms="1h")
    wait_until(lambda: "cairnlog-call" not in engine_threads())
    store.append("orders", b"still open")


def test_opening_waits_until_the_store_is_closed(store: Store) -> None:
    path = store.path
    closer = threading.Timer(0.1, store.close)
    closer.start()
    with Store.open(path, lock_timeout_ms="1h") as again:
        again.append("orders", b"x")
    closer.join()


@pytest.mark.parametrize("wait", WAITS)
def test_other_threads_run_during_a_wait(store: Store, wait: str) -> None:
    ended = threading.Event()

    def work() -> None:
        with pytest.raises(cairnlog.Error):
            WAITS[wait](store)
        ended.set()

    waiter = threading.Thread(target=work)
    waiter.start()
    take_turns()
    assert not ended.is_set()
    store.close()
    waiter.join(LONG)
    assert ended.is_set()
