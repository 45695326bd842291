"""Appends that name their queue offset, and batches that are a list of messages."""

import itertools
import pickle
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

import cairnlog
from cairnlog import Message
from conftest import LONG, SHARED, OpenStore, wait_until
from processes import Start


def bodies(store: cairnlog.Store) -> list[str]:
    return [message.text() for message in store.scan(topic="events")]


def test_only_the_append_that_names_the_next_offset_is_stored(store: cairnlog.Store) -> None:
    assert store.append_if("events", "a", queue_offset=0, tag="new").queue_offset == 0
    batch = [Message("events", "b"), Message("events", "c")]
    assert store.append_batch_if("events", batch, queue_offset=1).message_count == 2
    with pytest.raises(cairnlog.ConflictError, match="queue offset 1, but at 3") as late:
        store.append_if("events", "late", queue_offset=1)
    assert pickle.loads(pickle.dumps(late.value)).next_queue_offset == 3
    with pytest.raises(cairnlog.ConflictError):
        store.append_batch_if("events", cairnlog.encode_batch(batch), 4)
    with pytest.raises(cairnlog.InvalidArgumentError, match="no delay"):
        store.append_if("events", "later", 3, delay=5)
    assert bodies(store) == ["a", "b", "c"]


def test_a_batch_is_a_list_of_messages_of_its_topic(store: cairnlog.Store) -> None:
    store.create_topic("events", 4)
    of_key = store.append("events", "a", keys=["account-7"]).queue_id
    for body in "bc":
        batch = [Message("events", body, keys=["account-7"])] * 2
        assert store.append_batch("events", batch).queue_id == of_key
    assert store.append_batch("events", iter([Message("events", "d", queue_id=3)])).queue_id == 3
    for other in Message("others", "x"), Message("events", "x", queue_id=1):
        with pytest.raises(cairnlog.Error, match="than its batch"):
            store.append_batch("events", [Message("events", "x", queue_id=2), other])
    assert bodies(store) == list("abbccd")


def test_each_offset_has_one_winner_across_failovers(open_store: OpenStore, start: Start) -> None:
    """An append whose answer the dead leader owes must not conflict with itself."""
    won: dict[int, str] = {}
    is_over = threading.Event()

    def append(store: cairnlog.Store, name: str) -> None:
        offset = store.next_queue_offset("events", 0)
        for attempt in itertools.takewhile(lambda _: not is_over.is_set(), itertools.count()):
            body = f"{name} {attempt}"
            try:
                assert store.append_if("events", body, offset).queue_offset == offset
            except cairnlog.ConflictError as error:
                offset = error.next_queue_offset
            else:
                assert won.setdefault(offset, body) == body
                offset += 1

    def wait_for_appends() -> None:
        count = len(won) + 200
        wait_until(lambda: len(won) > count)

    for round_ in range(5):
        is_over.clear()
        leader = start().open()
        with open_store(**SHARED) as store, ThreadPoolExecutor() as threads:
            racing = [threads.submit(append, store, f"{round_}{name}") for name in "abc"]
            try:
                wait_for_appends()
                leader.kill()
                wait_for_appends()
            finally:
                is_over.set()
            for thread in racing:
                thread.result(LONG)
            assert bodies(store) == [won[offset] for offset in range(len(won))]
