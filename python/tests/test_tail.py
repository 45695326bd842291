"""Tails of a queue: iteration, several threads, and closing. The table in tests/languages/scans
has the rules that all languages share."""

import contextlib
import gc
import shutil
import threading
import time
import weakref
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

import cairnlog
from cairnlog import Filter, Store
from conftest import (
    LONG,
    NEVER,
    OpenStore,
    mapped_files,
    run_program,
    settle,
    take_turns,
    wait_until,
)


def test_a_tail_gives_what_is_there_and_what_comes(store: Store) -> None:
    store.append("orders", b"before")
    writer = threading.Thread(target=lambda: [store.append("orders", b"%d" % n) for n in range(99)])
    tail = store.tail("orders", timeout=LONG)
    writer.start()
    found = [bytes(next(tail).body) for _ in range(100)]
    writer.join()
    assert found == [b"before", *(b"%d" % n for n in range(99))]
    assert (tail.offset, tail.topic, tail.queue_id) == (100, "orders", 0)


def test_a_tail_stops_in_time_and_goes_on(store: Store) -> None:
    tail = store.tail("orders", 2, timeout=0.05)
    assert list(tail) == []
    store.append("orders", b"x", queue_id=2)
    store.append("orders", b"other queue")
    settle(store)
    assert [bytes(message.body) for message in tail] == [b"x"]
    assert (tail.offset, repr(tail)) == (1, 'Tail("orders", 2, filter="*")')
    started = time.monotonic()
    assert tail.next_message(0.05) is None
    assert time.monotonic() - started >= 0.04


def test_a_tail_tells_where_to_go_on(store: Store) -> None:
    for number in range(80):
        store.append("orders", b"%d" % number)
    settle(store)
    with store.tail("orders", 0, 5) as tail:
        assert tail.offset == 5
        for number in range(5, 50):
            assert bytes(next(tail).body) == b"%d" % number
            assert tail.offset == number + 1
        offset = tail.offset
    tail.close()
    for use in (lambda: next(tail), lambda: tail.next_message(0), lambda: tail.offset):
        with pytest.raises(cairnlog.ClosedError):
            use()
    with store.tail("orders", 0, offset) as later:
        assert bytes(next(later).body) == b"50"


def test_a_filter_that_wants_little_does_not_stop_a_tail(open_store: OpenStore) -> None:
    store = open_store(segment_size_bytes="4M")
    for number in range(2500):
        store.append("orders", b"x", properties={"a": str(number)})
    settle(store)
    last = Filter.sql("a = 2499")
    # One read checks 800 messages. The timeout applies only at the end of the queue.
    with store.tail("orders", filter=last, timeout=0) as tail:
        assert [message.queue_offset for message in tail] == [2499]
        assert tail.offset == 2500
    assert list(store.tail("orders", filter="no-such-tag", timeout=0)) == []


def test_no_tail_of_what_can_be_no_queue(store: Store) -> None:
    with pytest.raises(cairnlog.InvalidMessageError):
        store.tail("")
    with pytest.raises(OverflowError):
        store.tail("orders", 0, -1)


@pytest.mark.parametrize("round", range(5))
def test_closing_the_store_ends_endless_tails(open_store: OpenStore, round: int) -> None:
    """A tail ends with ClosedError, whatever it does while the store closes."""
    store = open_store()
    ended: list[BaseException] = []

    def follow(topic: str) -> None:
        try:
            while True:
                for message in store.tail(topic, timeout=0):
                    assert len(message.body) == 100
        except BaseException as error:
            ended.append(error)

    topics = ["orders", "orders", "orders", "empty"]
    threads = [threading.Thread(target=follow, args=(topic,)) for topic in topics]
    for _ in range(500):
        store.append("orders", bytes(100))
    for thread in threads:
        thread.start()
    time.sleep(0.05 + round / 50)
    store.close()
    for thread in threads:
        thread.join(LONG)
    assert [type(error) for error in ended] == [cairnlog.ClosedError] * 4, ended


def test_closing_a_tail_ends_its_wait(store: Store) -> None:
    tail = store.tail("orders")
    closer = threading.Timer(0.1, tail.close)
    closer.start()
    with pytest.raises(cairnlog.ClosedError, match="tail"):
        next(tail)
    closer.join()


def test_the_store_closed_with_messages_read_ahead(open_store: OpenStore, directory: Path) -> None:
    store = open_store()
    for _ in range(3):
        store.append("orders", b"x")
    settle(store)
    tail = store.tail("orders")
    next(tail)
    store.close()
    with pytest.raises(cairnlog.ClosedError):
        next(tail)
    tail.close()
    gc.collect()
    assert mapped_files(directory) == []


def test_threads_share_a_tail(store: Store) -> None:
    for number in range(400):
        store.append("orders", b"%d" % number)
    settle(store)
    tail = store.tail("orders")
    found: list[bytes] = []

    def take() -> None:
        with contextlib.suppress(cairnlog.ClosedError):
            for message in tail:
                found.append(bytes(message.body))

    threads = [threading.Thread(target=take) for _ in range(4)]
    for thread in threads:
        thread.start()
    for number in range(400, 800):
        store.append("orders", b"%d" % number)
    wait_until(lambda: len(found) == 800)
    tail.close()
    for thread in threads:
        thread.join()
    assert sorted(found, key=int) == [b"%d" % number for number in range(800)]


def test_the_place_can_be_asked_for_during_a_wait(store: Store) -> None:
    store.append("orders", b"x")
    tail = store.tail("orders", 0, 1)
    with ThreadPoolExecutor(1) as waiter, tail:
        waiting = waiter.submit(tail.next_message, NEVER)
        take_turns(lambda: tail.offset)
        assert (tail.offset, waiting.done()) == (1, False)


def test_a_tail_keeps_its_store_and_goes_with_it(directory: Path) -> None:
    store = cairnlog.Store.open(directory, segment_size_bytes="1M")
    store.append("orders", b"x")
    gone = weakref.ref(store)
    tail = store.tail("orders")
    del store
    gc.collect()
    assert bytes(next(tail).body) == b"x"
    assert gone() is not None
    del tail
    gc.collect()
    assert gone() is None


def bodies(messages: Iterable[cairnlog.MessageView]) -> list[int]:
    return [int(message.body) for message in messages]


@pytest.mark.parametrize("beside", [False, True], ids=["store", "reader"])
def test_a_tail_without_a_queue_follows_the_topic(store: Store, beside: bool) -> None:
    """It gives the messages of all queues, also of those that the topic gets meanwhile."""
    reader = Store.open_reader(store.path) if beside else store
    with reader.tail("orders") as tail:
        assert (tail.offset, tail.queue_id) == (0, 0)
        assert tail.next_message(0) is None
        for number in range(3):
            store.append("orders", str(number))
        assert bodies(next(tail) for _ in range(3)) == [0, 1, 2]
        assert (tail.offset, tail.queue_id) == (3, 0)

        # The tail waits while the topic gets its second queue.
        later = threading.Timer(0.1, lambda: store.append("orders", "3", queue_id=7))
        later.start()
        assert bodies([next(tail)]) == [3]
        later.join()
        for use in (lambda: tail.offset, lambda: tail.queue_id):
            with pytest.raises(cairnlog.InvalidArgumentError, match="2 queues: follow one queue"):
                use()
        for number in range(4, 400):
            store.append("orders", str(number), queue_id=number % 5)
        # What is new comes in the order of each queue.
        found = bodies(next(tail) for _ in range(396))
        assert sorted(found, key=lambda number: number % 5) == [
            number for queue_id in range(5) for number in range(4, 400) if number % 5 == queue_id
        ]
    settle(store)
    # What is there comes in the order of the log.
    assert bodies(reader.tail("orders", timeout=0)) == list(range(400))
    assert bodies(reader.tail("orders", 7, timeout=0)) == [3]
    with pytest.raises(cairnlog.InvalidArgumentError, match="needs a queue_id: it has 6 queues"):
        reader.tail("orders", offset=3)
    if beside:
        reader.close()


def test_an_offset_without_a_queue(store: Store) -> None:
    """It is that of the only queue, as before the topic gets more."""
    for number in range(5):
        store.append("orders", str(number))
    settle(store)
    with store.tail("orders", offset=3) as tail:
        store.append("orders", "5", queue_id=1)
        settle(store)
        assert bodies(next(tail) for _ in range(3)) == [3, 4, 5]


def test_a_busy_queue_does_not_hold_up_others(store: Store) -> None:
    """The tail looks at all queues again before it continues in one of them."""
    with store.tail("orders") as tail:
        for _ in range(100):
            store.append("orders", "0", queue_id=0)
        settle(store)
        assert bodies([next(tail)]) == [0]
        store.append("orders", "1", queue_id=1)
        settle(store)
        found = []
        while 1 not in found:
            store.append("orders", "0", queue_id=0)
            found += bodies([next(tail)])
        assert len(found) <= 101


def test_a_tail_resumes_in_a_light_queue(open_store: OpenStore, directory: Path) -> None:
    with open_store() as store:
        store.append("devices", "other")
        for offset in "012":
            light = {"INNER_MULTI_DISPATCH": "%LMQ%a", "INNER_MULTI_QUEUE_OFFSET": offset}
            # Only the copy of a record can name its place in a light queue.
            born = {"born_timestamp_ms": 1_700_000_000_000, "born_host": ("10.0.0.1", 4711)}
            store.append("devices", offset, properties=light, **born)
    # An opening builds the light queues, if it finds no queues.
    shutil.rmtree(directory / "consumequeue")
    tail = open_store().tail("%LMQ%a", 0, 0, timeout=LONG)
    assert next(tail).text() == "0"
    assert tail.offset == 1


def test_the_tail_of_results_skips_and_asks_for_no_sync(open_store: OpenStore) -> None:
    store = open_store(flush_interval_ms=3_600_000, segment_size_bytes="64K")
    tail = store._own_tail("orders", 0, 0)
    for _ in range(60):
        store.append("orders", bytes(4000))
    store.flush()
    store.remove_before(store.max_offset)
    store.append("orders", "last")
    *_, last = iter(lambda: tail.next_message(0), None)
    assert last.text() == "last"
    assert store.positions().durable_offset < store.max_offset


def test_follow_needs_an_offset(store: Store) -> None:
    for arguments in (), (None,):
        with pytest.raises(cairnlog.InvalidArgumentError, match=r"0 for .* max_offset"):
            store.follow(*arguments, topic="orders")


FORKS = """
import cairnlog, os, sys
store = cairnlog.Store.open(sys.argv[1], segment_size_bytes="1M", shared=sys.argv[2] == "shared")
tails = [store.tail("orders"), store.tail("orders", 0), store.follow(0), store.scan(name="uplink")]
if os.fork() == 0:
    for tail in tails:
        try:
            if sys.argv[2] == "shared":
                store.append("orders", "new")
            print(tail.next_message(0.01).text(), flush=True)
        except cairnlog.ForkedError:
            print("refused", flush=True)
    os._exit(0)
os.wait()
"""


@pytest.mark.parametrize(("kind", "expected"), [("shared", "new"), ("exclusive", "refused")])
def test_a_forked_child_continues_only_in_a_shared_store(
    directory: Path, kind: str, expected: str
) -> None:
    assert run_program(FORKS, directory, kind).stdout.split() == [expected] * 4
