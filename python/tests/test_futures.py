"""Appends that return a future."""

import concurrent.futures
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from unittest import mock

import pytest

import cairnlog
from cairnlog import AppendResult, Status
from conftest import LONG, OpenStore, run_program


@contextmanager
def completions_held() -> Iterator[None]:
    """Completes no future before the end of the block.

    So a callback that the block adds runs on the thread of the store, not at once on this one."""
    released = threading.Event()
    original = concurrent.futures.Future.set_result

    def set_result(future: concurrent.futures.Future[object], result: object) -> None:
        released.wait()
        original(future, result)

    with mock.patch.object(concurrent.futures.Future, "set_result", set_result):
        try:
            yield
        finally:
            released.set()


@pytest.mark.parametrize("flush_mode", ["async", "sync"])
def test_futures_give_where_the_message_lies(open_store: OpenStore, flush_mode: str) -> None:
    store = open_store(flush_mode=flush_mode)
    futures = [store.append_async("orders", b"%d" % n) for n in range(1000)]
    placed = [future.result(LONG) for future in futures]
    assert [p.queue_offset for p in placed] == list(range(1000))
    assert bytes(store.read_at(placed[500].physical_offset).body) == b"500"
    if flush_mode == "sync":
        assert store.positions().durable_offset >= placed[-1].end_offset


def test_futures_work_with_the_standard_library(open_store: OpenStore) -> None:
    store = open_store(flush_mode="sync")
    futures = [store.append_async("orders", b"x") for _ in range(10)]
    done, waiting = concurrent.futures.wait(futures, LONG)
    assert (len(done), len(waiting)) == (10, 0)
    assert not futures[0].cancel()


def test_closing_completes_every_future(open_store: OpenStore) -> None:
    store = open_store(flush_mode="sync")
    futures = [store.append_async("orders", b"x") for _ in range(500)]
    store.close()
    assert all(future.done() for future in futures)
    assert [future.result().queue_offset for future in futures] == list(range(500))


def test_a_callback_may_append(open_store: OpenStore) -> None:
    store = open_store(flush_mode="sync")
    second: concurrent.futures.Future[AppendResult] = concurrent.futures.Future()

    def again(first: concurrent.futures.Future[AppendResult]) -> None:
        try:
            second.set_result(store.append("orders", b"second"))
        except BaseException as failure:
            second.set_exception(failure)

    with completions_held():
        store.append_async("orders", b"first").add_done_callback(again)
    assert second.result(LONG).queue_offset == 1


def test_a_callback_must_not_close_the_store(open_store: OpenStore) -> None:
    store = open_store(flush_mode="sync")
    outcomes: list[BaseException | None] = []

    def try_to_close(_: object) -> None:
        try:
            store.close()
        except BaseException as failure:
            outcomes.append(failure)
        else:
            outcomes.append(None)

    with completions_held():
        later = store.append_async("orders", b"second")
        later.add_done_callback(try_to_close)
    later.result(LONG)
    store.flush()
    store.append("orders", b"third")
    store.append_async("orders", b"fourth").result(LONG)
    (failure,) = outcomes
    assert isinstance(failure, cairnlog.InvalidArgumentError)
    assert failure.status is Status.INVALID_ARGUMENT
    assert not store.closed


def test_the_last_reference_may_go_in_a_callback(directory: Path) -> None:
    code = (
        "import cairnlog, sys, threading\n"
        "from concurrent.futures import Future\n"
        "ready, done = threading.Event(), threading.Event()\n"
        "sync = {'flush_mode': 'sync', 'sync_flush_timeout_ms': '1h'}\n"
        "holder = [cairnlog.Store.open(sys.argv[1], segment_size_bytes='1M', **sync)]\n"
        "set_result = Future.set_result\n"
        "Future.set_result = lambda future, placed: ready.wait() and set_result(future, placed)\n"
        "def drop(_): holder.clear(); done.set()\n"
        "holder[0].append_async('orders', b'y').add_done_callback(drop)\n"
        "ready.set()\n"
        "done.wait()\n"
    )
    run = run_program(code, directory)
    assert run.returncode == 0, run.stderr


def test_the_flusher_goes_on_while_a_callback_runs(open_store: OpenStore) -> None:
    store = open_store(flush_mode="sync")
    called, release = threading.Event(), threading.Event()

    def hold(_: object) -> None:
        called.set()
        release.wait()

    with completions_held():
        store.append_async("orders", b"x").add_done_callback(hold)
    try:
        assert called.wait(LONG)
        placed = [store.append("orders", b"y") for _ in range(20)]
        assert store.positions().durable_offset >= placed[-1].end_offset
    finally:
        release.set()
