"""Transactions: when consumers see their messages, and which transactions stay open."""

import asyncio
import resource
import threading
from pathlib import Path

import pytest

import cairnlog
from cairnlog import Message, Store, TransactionAnswer, TransactionCheck, TransactionError
from cairnlog.aio import AsyncStore
from conftest import LONG, OpenStore, wait_until


def bodies(store: Store) -> list[bytes]:
    assert store.wait_dispatched(store.positions().max_offset, LONG)
    with store.read("orders", 2, 0) as batch:
        return [bytes(message.body) for message in batch]


def order(body: bytes) -> Message:
    return Message("orders", body, queue_id=2, tag="new", properties={"UNIQ_KEY": "id-7"})


def test_commit_and_rollback(store: Store) -> None:
    kept, dropped = store.begin_transaction(order(b"kept")), store.begin_transaction(order(b"no"))
    assert store.open_transactions() == [kept.half_offset, dropped.half_offset]
    assert (kept.id, kept.half.physical_offset) == ("id-7", kept.half_offset)
    assert repr(kept) == f"Transaction(half_offset={kept.half_offset})"
    assert bodies(store) == []
    dropped.rollback()
    placed = kept.commit()
    message = store.read_at(placed.physical_offset)
    assert (message.topic, message.queue_id, message.tag) == ("orders", 2, "new")
    assert bodies(store) == [b"kept"]
    assert store.open_transactions() == []
    for end in (kept.commit, dropped.commit, kept.rollback):
        with pytest.raises(TransactionError) as refused:
            end()
        assert refused.value.status is cairnlog.Status.NO_SUCH_TRANSACTION
    with pytest.raises(TransactionError):
        store.commit_transaction(1)


def test_a_with_statement_ends_what_is_open(store: Store) -> None:
    with store.begin_transaction(order(b"one")):
        assert bodies(store) == []
    with pytest.raises(LookupError), store.begin_transaction(order(b"two")):
        raise LookupError
    with store.begin_transaction(order(b"three")) as transaction:
        transaction.rollback()
    assert (bodies(store), store.open_transactions()) == ([b"one"], [])


def test_a_failed_commit_leaves_the_transaction_open(open_store: OpenStore) -> None:
    """The work is done when a program calls `commit`. So nothing may roll it back after that."""
    store = open_store(segment_size_bytes="4M", reserve_ahead_bytes="1M")
    soft, hard = resource.getrlimit(resource.RLIMIT_FSIZE)
    message = Message("orders", bytes(3 << 20), queue_id=2)
    with pytest.raises(cairnlog.StorageError), store.begin_transaction(message) as transaction:
        # The message does not fit into the first log file, and there is no room for another one.
        resource.setrlimit(resource.RLIMIT_FSIZE, (1 << 20, hard))
        try:
            transaction.commit()
        finally:
            resource.setrlimit(resource.RLIMIT_FSIZE, (soft, hard))
    assert store.open_transactions() == [transaction.half_offset]
    transaction.commit()
    assert [len(body) for body in bodies(store)] == [3 << 20]


class Checker:
    """Always gives the same answer. `wait` returns when the store has asked."""

    def __init__(self, store: Store, answer: TransactionAnswer) -> None:
        self.answer = answer
        self.asked = threading.Semaphore(0)
        store.set_transaction_checker(self)

    def __call__(self, _: TransactionCheck) -> TransactionAnswer:
        self.asked.release()
        return self.answer

    def wait(self) -> None:
        assert self.asked.acquire(timeout=LONG)


def test_a_block_ends_its_transaction_however_long_it_took(open_store: OpenStore) -> None:
    store = open_store(transaction_timeout_ms=100, transaction_check_interval_ms=3_600_000)
    checker = Checker(store, TransactionAnswer.UNKNOWN)
    with store.begin_transaction(order(b"one")) as transaction:
        checker.wait()
        assert store.open_transactions() != [transaction.half_offset]
    with pytest.raises(LookupError), store.begin_transaction(order(b"two")):
        checker.wait()
        raise LookupError
    assert (bodies(store), store.open_transactions()) == ([b"one"], [])


def test_a_block_says_that_its_message_is_lost(open_store: OpenStore) -> None:
    store = open_store(transaction_timeout_ms=100, transaction_check_interval_ms=3_600_000)
    checker = Checker(store, TransactionAnswer.ROLLBACK)

    def wait_for_the_end() -> None:
        wait_until(lambda: not store.open_transactions())

    with (
        pytest.raises(TransactionError, match="without its message"),
        store.begin_transaction(order(b"refused")),
    ):
        wait_for_the_end()
    with pytest.raises(LookupError), store.begin_transaction(order(b"failed")):
        wait_for_the_end()
        raise LookupError
    checker.answer = TransactionAnswer.COMMIT
    with store.begin_transaction(order(b"paid")):
        wait_for_the_end()
    assert bodies(store) == [b"paid"]


def test_with_asyncio(directory: Path) -> None:
    async def main() -> None:
        async with await AsyncStore.open(directory, segment_size_bytes="1M") as store:
            one = await store.begin_transaction(order(b"one"))
            two = await store.begin_transaction(order(b"two"))
            await store.rollback_transaction(one.half_offset)
            assert await store.open_transactions() == [two.half_offset]
            placed = await store.commit_transaction(two.half_offset)
            assert bytes((await store.read_at(placed.physical_offset)).body) == b"two"

    asyncio.run(main())


def test_an_open_transaction_whose_message_is_removed_is_reported(
    open_store: OpenStore, caplog: pytest.LogCaptureFixture
) -> None:
    store = open_store(segment_size_bytes="64K", file_reserved_time_hours=72)
    store.begin_transaction(Message("orders", b"from 1970", born_timestamp_ms=1))
    kept = store.begin_transaction(order(b"new"))
    for _ in range(100):
        store.append("filler", bytes(1000))
    store.flush()
    assert store.wait_dispatched(store.max_offset, LONG)
    assert store.remove_before(64 * 1024).files == 1

    def reports() -> list[str]:
        texts = [record.getMessage() for record in caplog.records]
        return [text for text in texts if "message of an open transaction is removed" in text]

    wait_until(reports)
    assert len(reports()) == 1 and "half=0" in reports()[0]
    kept.commit()
    assert bodies(store) == [b"new"]
