"""Each way to read returns the messages that were appended, all of them, and no other record."""

import signal
from collections.abc import Iterable
from itertools import product
from pathlib import Path

import pytest

from cairnlog import Filter, Message, MessageView, Store
from conftest import LONG, SHARED, OpenStore, run_program
from processes import Start

KILLED_WRITER = """
import cairnlog, os, sys
store = cairnlog.Store.open(sys.argv[1], segment_size_bytes="1M", flush_mode="sync")
store.append("orders", "20 pears")
store.read("orders", 0, 0)
store.append_many([cairnlog.Message("orders", b"3 plums")] * 4)
os.kill(os.getpid(), 9)
"""


def texts(messages: Iterable[MessageView]) -> list[str]:
    return [message.text() for message in messages]


def test_a_scan_has_no_message_that_was_taken_back_or_is_not_due(store: Store) -> None:
    store.append("orders", "plain")
    store.begin_transaction(Message("orders", b"rolled back")).rollback()
    store.begin_transaction(Message("orders", b"committed")).commit()
    store.append("orders", "cancelled", delay="1h", keys=["ada"])
    store.cancel("orders", "ada")
    store.append("orders", "not due", delay="1h")
    store.append("orders", "delayed", delay="1ms")
    assert store.wait_message("orders", 0, 2, timeout=LONG)
    wanted = ["plain", "committed", "delayed"]
    with Store.open_reader(store.path) as reader:
        for source in (store, reader):
            assert texts(source.scan()) == texts(source.follow(0, timeout=0)) == wanted
            assert texts(source.scan(reverse=True)) == wanted[::-1]
            assert texts(source.scan(topic="RMQ_SYS_TRANS_HALF_TOPIC")) == [
                "rolled back",
                "committed",
            ]
            assert "not due" in texts(source.read_log(0, max_messages=99))


def test_retries_and_dead_letters_have_the_id_of_their_job(store: Store) -> None:
    job = store.append("mails", "welcome")
    with store.consumer("senders", "mails", max_reconsume_times=1) as consumer:
        for _ in range(2):
            (delivery,) = consumer.poll(1, LONG)
            delivery.retry_later(delay=0.001)
    assert [message.topic for message in store.scan()] == ["mails"]
    for topic in ("%RETRY%senders", "%DLQ%senders"):
        (copy,) = store.scan(topic=topic)
        assert (copy.property("CAIRN_JOB") or copy.property("ORIGIN_MESSAGE_ID")) == job.id


def test_a_look_up_by_key_has_only_the_limit_of_its_caller(store: Store) -> None:
    numbers = [str(number) for number in range(100)]
    for number in numbers:
        store.append("bookings", number, keys=["account-7"])
    assert texts(store.query_key("bookings", "account-7")) == numbers
    assert texts(store.query_key("bookings", "account-7", max_messages=2)) == numbers[-2:]


@pytest.mark.parametrize("flush_mode", ["async", "sync"])
@pytest.mark.parametrize("role", ["exclusive", "leader", "client"])
def test_a_page_has_or_counts_each_message_whose_append_has_returned(
    open_store: OpenStore, start: Start, role: str, flush_mode: str
) -> None:
    if role == "client":
        start().open()
    store = open_store(**SHARED | {"shared": role != "exclusive"}, flush_mode=flush_mode)
    for number, (dispatched, wanted) in enumerate([*product((1, 2), (1, 2, 3, 4))] * 3):
        topic = f"orders-{number}"
        for count in (1, 2, 3):
            if number < 8:
                store.append(topic, f"{count} pears")
            else:
                store.append_many([Message(topic, b"1 fig")])
            if count == dispatched:
                store.read(topic, 0, 0)
        page = store.read(topic, 0, 0, max_messages=wanted)
        assert (len(page), page.max_offset) == (min(wanted, 3), 3)
    store.delete_topic(topic)
    for end in range(4, 20):
        store.append(topic, "1 fig")
        assert store.read(topic, 0, 0).max_offset == end
    # After the end of the leader, closing would have to wait for a failover.
    store.close()


def test_a_short_page_counts_the_appends_of_a_client_beside_a_stopped_leader(
    open_store: OpenStore, start: Start
) -> None:
    leader = start().open()
    store = open_store(**SHARED)
    for number in range(5):
        topic = f"orders-{number}"
        store.append(topic, "20 pears")
        store.append(topic, "3 plums")
        store.read(topic, 0, 0)
        store.append(topic, "1 fig")
        leader.stop()
        page = store.read(topic, 0, 0, max_messages=1)
        assert (texts(page), page.max_offset) == (["20 pears"], 3)
        leader.resume()
    store.close()


@pytest.mark.parametrize("is_own", [True, False])
def test_a_client_reads_all_messages_beside_a_stopped_leader(
    open_store: OpenStore, start: Start, is_own: bool
) -> None:
    leader = start().open()
    store = open_store(**SHARED)
    for number in range(3):
        topic = f"orders-{number}"
        store.append(topic, "20 pears")
        store.read(topic, 0, 0)
        if is_own:
            store.append(topic, "3 plums")
        else:
            leader.ask(f"store.append({topic!r}, '3 plums').queue_offset")
        leader.stop()
        assert texts(store.read(topic, 0, 0)) == ["20 pears", "3 plums"]
        assert store.queue_range(topic, 0).next == 2
        leader.resume()
    store.close()


@pytest.mark.parametrize("_round", range(3))
def test_a_reader_has_the_durable_messages_of_a_killed_writer(directory: Path, _round: int) -> None:
    assert run_program(KILLED_WRITER, directory).returncode == -signal.SIGKILL
    with Store.open_reader(directory) as reader:
        assert len(reader.read("orders", 0, 0)) == 5
        assert len(list(reader.tail("orders", timeout=0))) == 5
        found = reader.queue_range("orders", 0)
        assert found is not None
        assert found.next == 5


def test_a_new_topic_has_no_message_of_a_deleted_one(open_store: OpenStore) -> None:
    with open_store() as store:
        store.append("customer-7", "of Ada", keys=["card"])
        store.delete_topic("customer-7")
        store.append("customer-7", "of Bob", keys=["card"])
    store = open_store()
    assert texts(store.tail("customer-7", timeout=0)) == texts(store.scan()) == ["of Bob"]
    assert texts(store.query_key("customer-7", "card")) == ["of Bob"]
    page = store.read("customer-7", 0, 0)
    assert (len(page), page.min_offset, page.next_offset) == (0, 1, 1)
    for mode in ("clustering", "broadcasting"):
        with store.consumer(mode, "customer-7", start_from="first", mode=mode) as consumer:
            assert [delivery.message.text() for delivery in consumer.poll(1, LONG)] == ["of Bob"]


def test_a_filter_compares_numbers_by_their_value(store: Store) -> None:
    for price in ("9", "9.99", "20.5", "cheap", "9007199254740993"):
        store.append("orders", price, properties={"price": price})
    assert texts(store.scan(filter=Filter.sql("price < 15"))) == ["9", "9.99"]
    assert texts(store.scan(filter="price > 9007199254740992")) == ["9007199254740993"]
