"""The processes of a shared store fail over when their leader closes it or dies."""

import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import cairnlog
from conftest import LONG, SHARED, OpenStore, wait_until
from processes import Start


def test_the_leader_closes_while_others_append_and_consume(
    open_store: OpenStore, start: Start
) -> None:
    leader = start().open()
    producer, worker = open_store(**SHARED), open_store(**SHARED)
    heard: list[int] = []
    polled: list[int] = []
    has_closed = threading.Event()

    def append() -> int:
        count, left = 0, 50
        while left:
            producer.append("orders", str(count))
            count, left = count + 1, left - has_closed.is_set()
        return count

    def listen(delivery: cairnlog.Delivery) -> None:
        heard.append(int(delivery.message.text()))

    def poll_until(count: int) -> None:
        while len(polled) < count:
            (delivery,) = consumer.poll(1, LONG)
            polled.append(int(delivery.message.text()))
            assert delivery.acknowledge()

    with (
        worker.subscribe("billing", "orders", listen, start_from="first"),
        worker.consumer("shipping", "orders", start_from="first") as consumer,
        ThreadPoolExecutor(1) as thread,
    ):
        appended = thread.submit(append)
        try:
            poll_until(20)
            leader.begin("store.close()")
            while not leader.has_answer(0):
                poll_until(len(polled) + 1)
            assert leader.answer() is None
        finally:
            has_closed.set()
        count = appended.result(LONG)
        poll_until(count)
        wait_until(lambda: len(heard) >= count)
    stored = [int(message.text()) for message in worker.scan(topic="orders")]
    assert stored == polled == sorted(heard) == list(range(count))


def test_a_process_that_only_reads_takes_over_for_delayed_jobs(
    open_store: OpenStore, start: Start
) -> None:
    leader = start().open()
    store = open_store(**SHARED)
    leader.run("store.append('mails', 'remind Ada', delay=1); store.close()")
    assert next(store.follow(0, topic="mails", timeout=LONG)).text() == "remind Ada"


def test_a_reader_does_not_take_over(open_store: OpenStore, start: Start, directory: Path) -> None:
    leader = start().open()
    with cairnlog.Store.open_reader(directory) as reader:
        leader.run("store.append('mails', 'remind Ada', delay=3600)")
        assert leader.exit() == 0
        assert list(reader.follow(0, topic="mails", timeout=0.1)) == []
        # Any leader would keep this opening out.
        open_store().close()


COUNT = 20_000
JOBS = f"""
jobs = [cairnlog.Message("jobs", str(n)) if n % 20 else cairnlog.Message("later", "x", delay=0.001)
        for n in range({COUNT})]
"""


def test_append_many_stores_each_message_once(
    open_store: OpenStore, start: Start, tmp_path: Path
) -> None:
    """The next leader appends copies of the delayed messages before the sender continues."""
    wanted = [str(number) for number in range(COUNT) if number % 20]
    paths = (tmp_path / str(number) for number in range(1000))

    def kill_during_the_call() -> bool:
        """Returns False if the leader had already stored all messages."""
        path = next(paths)
        leader, sender = start(path).open(), start(path).open()
        sender.run(JOBS)
        with cairnlog.Store.open_reader(path) as reader:

            def has_stored_some() -> bool:
                """Lets the leader run for a moment. It can store all messages in a few ms."""
                leader.resume()
                time.sleep(0.0002)
                leader.stop()
                return reader.max_offset > 20_000

            leader.stop()
            sender.begin("len(store.append_many(jobs))")
            wait_until(has_stored_some)
            sender.stop()
            leader.kill()
        with open_store(path, **SHARED) as store:
            assert store.wait_message("later", 0, 0, LONG)
            before = len(list(store.scan(topic="jobs")))
            sender.resume()
            assert sender.answer() == COUNT
            assert [message.text() for message in store.scan(topic="jobs")] == wanted
        sender.kill()
        return before < len(wanted)

    wait_until(kill_during_the_call)
