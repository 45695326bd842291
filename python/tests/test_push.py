"""Push consumers: calls of the listener, its failures, and closing."""

import asyncio
import gc
import itertools
import logging
import sys
import threading
import time
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest

import cairnlog
from cairnlog import Delivery, Store
from cairnlog.aio import AsyncStore
from conftest import LONG, NEVER, OpenStore, mapped_files, wait_until
from test_consumer import NO_DELAY, fill, lag, number

FIRST: Any = {"start_from": "first"}


def consume_threads() -> list[threading.Thread]:
    return [thread for thread in threading.enumerate() if "cairnlog-consume" in thread.name]


@pytest.fixture(autouse=True)
def no_thread_is_left() -> Any:
    yield
    # No call waits for the threads of a listener that has stopped by itself.
    wait_until(lambda: consume_threads() == [])


def test_a_listener_gets_every_message_and_its_failures_come_again(
    open_store: OpenStore, caplog: pytest.LogCaptureFixture
) -> None:
    store = open_store(message_delay_level=NO_DELAY)
    fill(store, 4, range(100))
    done: Counter[int] = Counter()
    running: list[int] = []
    most: list[int] = []
    # The first two calls wait for each other. This proves that they run at the same time.
    two, calls = threading.Barrier(2), itertools.count()

    def listen(delivery: Delivery) -> bool | None:
        running.append(0)
        most.append(len(running))
        if next(calls) < 2:
            two.wait(LONG)
        time.sleep(0.001)
        running.pop()
        if number(delivery) == 13 and delivery.reconsume_times == 0:
            raise LookupError("on purpose")
        if number(delivery) == 14 and delivery.reconsume_times < 2:
            return False
        done[number(delivery)] += 1
        return None if number(delivery) % 2 else True

    with (
        caplog.at_level(logging.ERROR, "cairnlog"),
        store.subscribe("billing", "orders", listen, threads=3, start_from="first") as push,
    ):
        wait_until(lambda: len(done) == 100)
        assert (push.group, push.closed) == ("billing", False)
        assert repr(push) == "PushConsumer('billing', open)"
        assert len(consume_threads()) == 3
    assert set(done.values()) == {1}
    assert 2 <= max(most) <= 3
    (logged,) = [record for record in caplog.records if record.name == "cairnlog"]
    assert "billing" in logged.getMessage()
    assert logged.exc_info is not None and logged.exc_info[0] is LookupError
    del logged
    assert push.closed and push.consumer.closed
    assert lag(store, "billing") == 0
    # The logged exceptions refer to their frames, and so to messages that keep files mapped.
    caplog.clear()


def test_batches_and_order(store: Store) -> None:
    fill(store, 1, range(20))
    seen: list[int] = []
    sizes: list[int] = []

    def listen(deliveries: list[Delivery]) -> bool:
        sizes.append(len(deliveries))
        for delivery in deliveries:
            if number(delivery) == 7 and seen.count(7) == 0:
                seen.append(7)
                return False
            seen.append(number(delivery))
        return True

    with store.subscribe(
        "billing",
        "orders",
        listen,
        max_batch=6,
        order="orderly",
        start_from="first",
        suspend_queue_ms=1,
    ):
        wait_until(lambda: seen[-1:] == [19])
    # The whole batch failed, so it is delivered again from its first message.
    assert seen == [*range(6), 6, 7, 6, *range(7, 20)]
    assert max(sizes) == 6
    assert lag(store, "billing") == 0


def test_closing_waits_for_a_running_call(store: Store) -> None:
    began, ended = threading.Event(), threading.Event()

    def listen(delivery: Delivery) -> None:
        began.set()
        time.sleep(0.3)
        ended.set()

    push = store.subscribe("billing", "orders", listen, threads=2)
    fill(store, 1, range(1))
    assert began.wait(LONG)
    push.close()
    assert ended.is_set()
    assert consume_threads() == []
    # The message is acknowledged, because the consumer left the group after its last call.
    assert lag(store, "billing") == 0
    push.close()


def test_a_listener_may_close_its_consumer(store: Store) -> None:
    fill(store, 1, range(3))
    seen: list[int] = []
    joined = threading.Event()

    def listen(delivery: Delivery) -> None:
        joined.wait(LONG)
        seen.append(number(delivery))
        push.close()

    push = store.subscribe("billing", "orders", listen, threads=1, start_from="first")
    joined.set()
    wait_until(lambda: push.consumer.closed)
    wait_until(lambda: consume_threads() == [])
    assert seen == [0]
    assert lag(store, "billing") == 2


def test_an_exit_waits_once(store: Store, monkeypatch: pytest.MonkeyPatch) -> None:
    """Closing the store has waited for the listener. The exit must not do so again."""
    monkeypatch.setattr(cairnlog.push, "_EXIT_SECONDS", 0.05)
    began, release = threading.Event(), threading.Event()
    waits: list[float | None] = []

    def listen(delivery: Delivery) -> None:
        began.set()
        release.wait()

    keep = store.subscribe("billing", "orders", listen, threads=1)
    fill(store, 1, range(1))
    assert began.wait(LONG)
    closer = threading.Thread(target=store.close)
    closer.start()
    wait_until(lambda: keep.consumer._closing_seconds() > 0.05)
    with monkeypatch.context() as patched:
        patched.setattr(threading.Thread, "join", lambda _, timeout=None: waits.append(timeout))
        cairnlog.push._close_all()
    release.set()
    closer.join()
    assert waits == [0]
    wait_until(lambda: consume_threads() == [])
    assert keep.closed


def test_closing_the_store_waits_for_a_running_call(open_store: OpenStore) -> None:
    began, ended = threading.Event(), threading.Event()

    def listen(delivery: Delivery) -> None:
        began.set()
        time.sleep(0.3)
        store.append("charged", delivery.message.body)
        ended.set()

    store = open_store()
    push = store.subscribe("billing", "orders", listen)
    fill(store, 1, range(1))
    assert began.wait(LONG)
    store.close()
    assert ended.is_set()
    wait_until(lambda: consume_threads() == [])
    assert push.closed
    push.close()
    assert lag(open_store(), "billing") == 0


def test_a_listener_may_close_the_store(open_store: OpenStore) -> None:
    def listen(delivery: Delivery) -> None:
        store.close()

    store = open_store()
    push = store.subscribe("billing", "orders", listen)
    store.append("orders", b"0")
    wait_until(lambda: store.closed)
    push.close()
    assert lag(open_store(), "billing") == 1


def test_a_hanging_job_does_not_take_all_threads(open_store: OpenStore) -> None:
    store = open_store(message_delay_level=NO_DELAY)
    tried: list[int] = []
    done: list[int] = []
    release = threading.Event()

    def listen(delivery: Delivery) -> None:
        if number(delivery) == 0:
            tried.append(delivery.reconsume_times)
            release.wait()
        done.append(number(delivery))

    limits: Any = {"consume_timeout_ms": 100, "max_reconsume_times": 3}
    fill(store, 1, range(1))
    with store.subscribe("billing", "orders", listen, threads=3, **limits, **FIRST):
        assert store.wait_message("%DLQ%billing", 0, 0, LONG)
        wait_until(lambda: len(tried) >= 2)
        assert len(tried) == 2
        fill(store, 1, range(1, 9))
        # On a slow machine these messages time out, too, and are delivered twice.
        wait_until(lambda: set(done) == set(range(1, 9)))
        release.set()
        wait_until(lambda: lag(store, "billing") == 0)


def test_a_damaged_message_stops_its_queue_alone(
    open_store: OpenStore, directory: Path, caplog: pytest.LogCaptureFixture
) -> None:
    store = open_store()
    store.append("orders", b"damaged")
    store.append("orders", b"0", queue_id=1)
    store.close()
    (log,) = (directory / "commitlog").iterdir()
    with log.open("r+b") as file:
        file.seek(file.read(200).index(b"damaged"))
        file.write(b"D")
    store = open_store()
    done: list[int] = []

    def failures() -> list[logging.LogRecord]:
        return [record for record in caplog.records if record.exc_info]

    with store.subscribe("billing", "orders", lambda one: done.append(number(one)), **FIRST):
        wait_until(failures)
        for count in range(1, 6):
            store.append("orders", b"%d" % count, queue_id=1)
            # Each thread has failed to read the damaged queue several times.
            time.sleep(0.1)
        wait_until(lambda: sorted(done) == [*range(6)])
    (failure,) = failures()
    assert failure.exc_info and failure.exc_info[0] is cairnlog.CorruptionError
    caplog.clear()


def test_a_listener_that_is_not_kept_runs_until_its_store_is_closed(
    store: Store, caplog: pytest.LogCaptureFixture
) -> None:
    done: list[int] = []
    store.subscribe("billing", "orders", lambda delivery: done.append(number(delivery)))
    gc.collect()
    store.append("orders", b"7")
    wait_until(lambda: done == [7])
    store.close()
    wait_until(lambda: consume_threads() == [])
    assert "did not keep" not in caplog.text


def test_a_listener_of_asyncio_that_is_not_kept_gets_its_messages(store: Store) -> None:
    async def main() -> int:
        done: asyncio.Queue[int] = asyncio.Queue()
        await AsyncStore(store).subscribe("g", "orders", lambda one: done.put(number(one)))
        gc.collect()
        store.append("orders", b"7")
        try:
            return await asyncio.wait_for(done.get(), LONG)
        finally:
            await asyncio.to_thread(store.close)

    assert asyncio.run(main()) == 7


def test_only_a_listener_that_is_kept_keeps_its_store_open(
    directory: Path, caplog: pytest.LogCaptureFixture
) -> None:
    push = Store.open(directory).subscribe("billing", "orders", print)
    gc.collect()
    assert not push.closed
    del push
    gc.collect()
    Store.open(directory).close()
    wait_until(lambda: "did not keep its store" in caplog.text)


def test_wrong_use(store: Store) -> None:
    for options in ({"threads": 0}, {"threads": 1025}, {"max_batch": 0}):
        with pytest.raises(cairnlog.InvalidArgumentError, match="1 to 1024"):
            store.subscribe("billing", "orders", print, **options)  # type: ignore[call-overload]
    with pytest.raises(TypeError):
        store.subscribe("billing", "orders", "listener")  # type: ignore[call-overload]
    with pytest.raises(TypeError, match="colour"):
        store.subscribe("billing", "orders", print, colour=1)  # type: ignore[call-overload]
    with pytest.raises(cairnlog.GroupError):
        store.subscribe("", "orders", print)


def test_coroutines_share_an_event_loop(store: Store) -> None:
    fill(store, 1, range(40))
    loops: set[asyncio.AbstractEventLoop] = set()
    done: list[int] = []
    four = asyncio.Barrier(4)

    async def listen(delivery: Delivery) -> None:
        await four.wait()
        loops.add(asyncio.get_running_loop())
        done.append(number(delivery))

    with store.subscribe("billing", "orders", listen, **FIRST):
        wait_until(lambda: len(done) == 40)
    assert sorted(done) == list(range(40))
    assert len(loops) == 1
    assert lag(store, "billing") == 0


def test_a_failed_coroutine_gets_its_messages_again(
    open_store: OpenStore, caplog: pytest.LogCaptureFixture
) -> None:
    store = open_store(message_delay_level=NO_DELAY)
    fill(store, 1, range(1))
    tried: list[int] = []

    async def listen(deliveries: list[Delivery]) -> bool:
        tried.append(deliveries[0].reconsume_times)
        if len(tried) == 1:
            raise LookupError("on purpose")
        if len(tried) == 2:
            sys.exit("also not an end of the event loop")
        return len(tried) > 3

    with store.subscribe("billing", "orders", listen, max_batch=5, **FIRST):
        wait_until(lambda: len(tried) == 4)
    assert tried == [0, 1, 2, 3]
    logged = [record for record in caplog.records if "listener of group" in record.getMessage()]
    assert [record.exc_info[0] for record in logged] == [LookupError, SystemExit]
    del logged
    assert lag(store, "billing") == 0
    caplog.clear()


@pytest.mark.parametrize("stop", [KeyboardInterrupt, SystemExit, asyncio.CancelledError])
@pytest.mark.parametrize("kind", ["function", "coroutine", "future"])
def test_an_exception_is_a_stop_only_while_the_consumer_stops(
    store: Store, caplog: pytest.LogCaptureFixture, stop: type[BaseException], kind: str
) -> None:
    tried: list[tuple[int, int]] = []

    def work(delivery: Delivery) -> None:
        tried.append((number(delivery), delivery.reconsume_times))
        if len(tried) == 2:
            push.stop()
        raise stop

    async def work_later(delivery: Delivery) -> None:
        work(delivery)

    def begin(delivery: Delivery) -> Future[None]:
        future: Future[None] = Future()
        try:
            work(delivery)
            future.set_result(None)
        except asyncio.CancelledError:
            future.cancel()
        except BaseException as error:
            future.set_exception(error)
        return future

    listener = {"function": work, "coroutine": work_later, "future": begin}[kind]
    with store.subscribe("billing", "orders", listener, threads=1, max_reconsume_times=0) as push:
        fill(store, 1, range(2))
        wait_until(lambda: push.state().threads == 0)
    assert tried == [(0, 0), (1, 0)]
    assert caplog.text.count("stopped the listener") == caplog.text.count("billing failed") == 1
    backlog = store.backlog("billing", "orders")
    assert (backlog.dead, backlog.ready) == (1, 1)
    caplog.clear()


def test_a_coroutine_may_close_its_consumer(store: Store) -> None:
    fill(store, 1, range(3))
    joined = threading.Event()
    cancelled = threading.Event()

    async def stay() -> None:
        try:
            await asyncio.sleep(3600)
        finally:
            cancelled.set()

    async def listen(delivery: Delivery) -> None:
        left_behind.append(asyncio.create_task(stay()))
        await asyncio.sleep(0)
        joined.wait(LONG)
        push.close()

    left_behind: list[asyncio.Task[None]] = []
    push = store.subscribe("billing", "orders", listen, threads=1, **FIRST)
    joined.set()
    wait_until(lambda: push.consumer.closed)
    push.close()
    assert cancelled.is_set()
    assert lag(store, "billing") == 2


def test_a_future_is_waited_for(store: Store) -> None:
    fill(store, 1, range(2))
    begun: list[Future[bool]] = []

    def listen(delivery: Delivery) -> Future[bool]:
        begun.append(Future())
        return begun[-1]

    with store.subscribe("billing", "orders", listen, threads=1, **FIRST):
        wait_until(lambda: begun)
        assert lag(store, "billing") == 2
        begun[0].set_result(True)
        wait_until(lambda: len(begun) == 2)
        assert lag(store, "billing") == 1
        begun[1].set_result(True)
    assert lag(store, "billing") == 0


def test_a_listener_with_a_yield_fails(store: Store, caplog: pytest.LogCaptureFixture) -> None:
    fill(store, 1, range(1))

    def listen(delivery: Delivery) -> Iterator[int]:
        yield number(delivery)

    with store.subscribe("billing", "orders", listen, max_reconsume_times=0, **FIRST):
        assert store.wait_message("%DLQ%billing", 0, 0, LONG)
    assert "yield" in caplog.text
    caplog.clear()


def test_a_dead_letter_says_why_it_failed(store: Store, caplog: pytest.LogCaptureFixture) -> None:
    fill(store, 1, range(1))

    def fail(_: Delivery) -> None:
        raise ValueError("no such card")

    def error_of(group: str) -> str | None:
        with store.tail(f"%DLQ%{group}", 0, timeout=LONG) as letters:
            return next(letters).property("CAIRN_ERROR")

    with store.subscribe("called", "orders", fail, max_reconsume_times=0, **FIRST):
        assert error_of("called") == "ValueError: no such card"
    caplog.clear()
    with store.consumer("with", "orders", max_reconsume_times=0, **FIRST) as consumer:
        with pytest.raises(ValueError, match="card"), consumer.poll(1, LONG)[0] as delivery:
            fail(delivery)
        assert error_of("with") == "ValueError: no such card"
    with store.consumer("own", "orders", max_reconsume_times=0, **FIRST) as consumer:
        [delivery] = consumer.poll(1, LONG)
        delivery.note_error("caf\xe9 \ud800")
        assert delivery.retry_later()
        assert str(error_of("own")).startswith("caf\xe9 \ufffd")


def test_the_error_has_its_causes(store: Store, caplog: pytest.LogCaptureFixture) -> None:
    async def send() -> None:
        raise RuntimeError("x" * 2000) from LookupError("no such mailbox")

    async def listen(delivery: Delivery) -> None:
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(send())

    with store.subscribe("billing", "orders", listen, max_reconsume_times=0):
        store.append("orders", b"0")
        assert store.wait_message("%DLQ%billing", 0, 0, LONG)
    error = store.read("%DLQ%billing", 0, 0)[0].property("CAIRN_ERROR") or ""
    assert error.startswith("ExceptionGroup: ")
    assert error.endswith("x...; caused by LookupError: no such mailbox")
    caplog.clear()


@pytest.mark.parametrize("kind", ["function", "coroutine"])
def test_a_call_that_outlasts_its_timeout_is_interrupted(
    store: Store, caplog: pytest.LogCaptureFixture, kind: str
) -> None:
    done: list[int] = []

    def shorten_the_first(delivery: Delivery) -> None:
        """The short timeout begins in the call, so that it cannot end before the call begins."""
        if number(delivery) == 0:
            delivery.extend(0.2)

    def work(delivery: Delivery) -> None:
        shorten_the_first(delivery)
        while number(delivery) == 0:
            time.sleep(0.01)
        done.append(number(delivery))

    async def work_later(delivery: Delivery) -> None:
        shorten_the_first(delivery)
        await asyncio.sleep(LONG * 10 if number(delivery) == 0 else 0)
        done.append(number(delivery))

    options: Any = {"threads": 1, "consume_timeout_ms": NEVER * 1000, "interrupt_on_timeout": True}
    with store.subscribe(
        "billing", "orders", work if kind == "function" else work_later, **options
    ):
        id = store.append("orders", b"0").offset_message_id
        store.append("orders", b"1")
        wait_until(lambda: done == [1] and id in caplog.text)
    caplog.clear()


@pytest.mark.parametrize("kind", ["function", "coroutine", "future"])
def test_failed_calls_free_their_log_file_without_the_garbage_collector(
    open_store: OpenStore, tmp_path: Path, caplog: pytest.LogCaptureFixture, kind: str
) -> None:
    def function(delivery: Delivery) -> None:
        raise LookupError

    async def coroutine(delivery: Delivery) -> None:
        raise LookupError

    # A record of the log would keep the exception.
    caplog.set_level(logging.CRITICAL, "cairnlog")
    store = open_store()
    gc.disable()
    try:
        with ThreadPoolExecutor() as pool:
            listeners: Any = {"function": function, "coroutine": coroutine}
            listener = listeners.get(kind, lambda one: pool.submit(function, one))
            with store.subscribe("billing", "orders", listener, max_reconsume_times=0):
                store.append("orders", b"0")
                wait_until(lambda: store.backlog("billing", "orders").dead == 1)
        store.close()
        wait_until(lambda: not mapped_files(tmp_path))
    finally:
        gc.enable()


@pytest.mark.parametrize("kind", ["cleans up", "in an executor"])
def test_an_interrupted_call_keeps_its_thread_until_it_ends(
    store: Store, caplog: pytest.LogCaptureFixture, kind: str
) -> None:
    release, calls = threading.Event(), []

    async def main() -> None:
        async def clean_up(delivery: Delivery) -> None:
            calls.append(delivery.reconsume_times)
            try:
                await asyncio.sleep(LONG * 10)
            finally:
                await asyncio.to_thread(release.wait, LONG)

        def submit(delivery: Delivery) -> Future[bool]:
            calls.append(delivery.reconsume_times)
            future = pool.submit(release.wait, LONG)
            # An interrupt would cancel a future that has not begun.
            wait_until(lambda: future.running() or future.done())
            return future

        options: Any = {"consume_timeout_ms": 200, "interrupt_on_timeout": True}
        options |= {"retry_delays": [0], "max_reconsume_times": 2}
        listener = clean_up if kind == "cleans up" else submit
        async with await AsyncStore(store).subscribe("billing", "orders", listener, **options):
            store.append("orders", b"0")
            await asyncio.to_thread(wait_until, lambda: store.backlog("billing", "orders").dead)
            release.set()

    with ThreadPoolExecutor() as pool:
        asyncio.run(main())
    # On a slow machine, the interrupt can cancel the call before its first step. An idle thread
    # gets the first retry, but one job never holds more than two threads.
    assert len(calls) <= 2
    caplog.clear()


def test_a_call_that_its_loop_never_runs_is_a_stop(
    store: Store, caplog: pytest.LogCaptureFixture
) -> None:
    async def subscribe() -> Any:
        return await AsyncStore(store).subscribe("billing", "orders", asyncio.sleep, concurrency=1)

    loop = asyncio.new_event_loop()
    push = loop.run_until_complete(subscribe())
    store.append("orders", b"0")
    wait_until(lambda: store.backlog("billing", "orders").running == 1)
    loop.close()
    with store.consumer("billing", "orders") as consumer:
        assert consumer.poll(1, LONG)[0].reconsume_times == 0 and push.state().stopped
    caplog.clear()


def test_the_end_of_a_loop_is_a_stop_however_long_it_takes(
    store: Store, caplog: pytest.LogCaptureFixture
) -> None:
    kept: list[Any] = []

    async def main() -> None:
        called = asyncio.Event()

        async def work(delivery: Delivery) -> None:
            called.set()
            await asyncio.sleep(LONG * 10)

        async def other() -> None:
            try:
                await asyncio.sleep(LONG * 10)
            finally:
                await asyncio.to_thread(wait_until, lambda: "group billing" in caplog.text)

        kept.append(await AsyncStore(store).subscribe("billing", "orders", work))
        store.append("orders", b"0")
        await called.wait()
        kept.append(asyncio.create_task(other()))
        await asyncio.sleep(0)

    asyncio.run(main())
    with store.consumer("billing", "orders") as consumer:
        assert consumer.poll(1, LONG)[0].reconsume_times == 0
    caplog.clear()


def test_a_close_with_a_limit_leaves_a_hanging_call_behind(
    store: Store, caplog: pytest.LogCaptureFixture
) -> None:
    release = threading.Event()
    with store.subscribe("billing", "orders", lambda _: release.wait(LONG), threads=2) as push:
        store.append("orders", b"0")
        wait_until(lambda: push.state().busy_threads == 1)
        assert not push.close(0.02)
    state = push.state()
    assert (state.stopped, state.busy_threads) == (True, 1) and state.oldest_call_seconds >= 0.02
    with store.consumer("billing", "orders") as consumer:
        assert consumer.poll(1, LONG)[0].reconsume_times == 0
    release.set()
    wait_until(lambda: consume_threads() == [])
    caplog.clear()


def test_a_cancelled_call_fails_unless_its_event_loop_ends(
    store: Store, caplog: pytest.LogCaptureFixture
) -> None:
    async def main() -> cairnlog.aio.AsyncPushConsumer:
        async def listen(delivery: Delivery) -> None:
            if number(delivery) == 0:
                raise asyncio.CancelledError
            began.set()
            await asyncio.sleep(LONG)

        began, subscribe = asyncio.Event(), cairnlog.aio.AsyncStore(store).subscribe
        push = await subscribe("billing", "orders", listen, concurrency=1, max_reconsume_times=0)
        fill(store, 1, range(2))
        await began.wait()
        return push

    push = asyncio.run(main())
    wait_until(lambda: consume_threads() == [])
    backlog = store.backlog("billing", "orders")
    assert (push.closed, backlog.dead, backlog.ready) == (True, 1, 1)
    caplog.clear()
