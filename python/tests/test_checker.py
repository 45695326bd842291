"""The transaction checker, which decides about transactions that stay open."""

import asyncio
import logging
import threading
from pathlib import Path

import pytest

import cairnlog
from cairnlog import (
    InvalidArgumentError,
    Message,
    Store,
    TransactionAnswer,
    TransactionCheck,
    TransactionError,
)
from cairnlog.aio import AsyncStore
from conftest import LONG, OpenStore, run_program, wait_until

COMMIT, ROLLBACK, UNKNOWN = (
    TransactionAnswer.COMMIT,
    TransactionAnswer.ROLLBACK,
    TransactionAnswer.UNKNOWN,
)


@pytest.fixture
def checked(open_store: OpenStore) -> Store:
    """A store that soon asks about an open transaction, and at most three times."""
    return open_store(
        transaction_timeout_ms=20, transaction_check_interval_ms=20, transaction_check_max=3
    )


def begin(store: Store, body: bytes) -> int:
    message = Message("orders", body, queue_id=2, properties={"UNIQ_KEY": "id-7"})
    return store.begin_transaction(message).half_offset


def bodies(store: Store, topic: str, queue_id: int, count: int) -> list[bytes]:
    """Waits until a queue has `count` messages, and returns their bodies."""
    if count > 0:
        assert store.wait_message(topic, queue_id, count - 1, LONG)
    with store.read(topic, queue_id, 0) as batch:
        return [bytes(message.body) for message in batch]


def test_answers(checked: Store) -> None:
    asked: list[tuple[bytes, int]] = []

    def check(check: TransactionCheck) -> TransactionAnswer:
        body = bytes(check.message.body)
        asked.append((body, check.times))
        assert (check.topic, check.queue_id, check.id) == ("orders", 2, "id-7")
        assert check.half_offset in checked.open_transactions()
        answers = {b"commit": COMMIT, b"rollback": ROLLBACK}
        return answers.get(body, COMMIT if check.times == 2 else UNKNOWN)

    for body in (b"commit", b"rollback", b"later"):
        begin(checked, body)
    checked.set_transaction_checker(check)
    assert bodies(checked, "orders", 2, 2) == [b"commit", b"later"]
    # A transaction ends shortly after its message can be read.
    wait_until(lambda: checked.open_transactions() == [])
    assert sorted(asked) == [(b"commit", 1), (b"later", 1), (b"later", 2), (b"rollback", 1)]


def test_what_fails_is_not_known(checked: Store, caplog: pytest.LogCaptureFixture) -> None:
    answers: list[object] = [LookupError("no database"), SystemExit(), "commit", 1, None]
    again = threading.Event()

    def check(check: TransactionCheck) -> TransactionAnswer | None:
        if not answers:
            again.set()
            return COMMIT
        answer = answers.pop(0)
        if isinstance(answer, BaseException):
            raise answer
        return answer  # type: ignore[return-value]

    with caplog.at_level(logging.ERROR, "cairnlog"):
        for number in range(2):
            begin(checked, str(number).encode())
        checked.set_transaction_checker(check)
        assert again.wait(LONG)
        assert bodies(checked, "orders", 2, 1)[0] in (b"0", b"1")
        checked.close()
    logged = [record for record in caplog.records if record.levelno == logging.ERROR]
    assert len(logged) == 4
    raised = [record.exc_info[0] for record in logged if record.exc_info]
    assert raised == [LookupError, SystemExit]
    assert 'from the checker for TransactionCheck("orders"' in logged[2].getMessage()
    assert "'commit'" in logged[2].getMessage() and logged[3].getMessage().endswith("but 1")
    # The logged exceptions refer to their frames, and so to messages that keep files mapped.
    caplog.clear()


def test_a_stopped_check_does_not_count(checked: Store, caplog: pytest.LogCaptureFixture) -> None:
    """After three counted checks without an answer, the message would be given up."""
    times: list[int] = []

    def check(check: TransactionCheck) -> TransactionAnswer:
        times.append(check.times)
        if len(times) <= 5:
            raise SystemExit
        return COMMIT

    begin(checked, b"one")
    checked.set_transaction_checker(check)
    assert bodies(checked, "orders", 2, 1) == [b"one"]
    assert times == [1] * 6
    # The logged exceptions refer to their frames, and so to messages that keep files mapped.
    caplog.clear()


def test_a_wrong_answer_shows_on_standard_error(directory: Path) -> None:
    """The program has not set up logging."""
    program = """
import sys, cairnlog
options = {"transaction_timeout_ms": 50, "transaction_check_interval_ms": 50}
store = cairnlog.Store.open(sys.argv[1], segment_size_bytes=65536, **options)
answers = [True, False, cairnlog.TransactionAnswer.COMMIT]
store.set_transaction_checker(lambda check: answers.pop(0))
store.begin_transaction(cairnlog.Message("orders", b"one"))
store.wait_message("orders", 0, 0)
store.close()
"""
    ended = run_program(program, directory)
    lines = ended.stderr.splitlines()
    assert [line.rpartition(" ")[2] for line in lines] == ["True", "False"], ended.stderr


def test_it_may_use_the_store(checked: Store) -> None:
    refused: list[Exception] = []

    def check(check: TransactionCheck) -> TransactionAnswer:
        checked.append("told", check.id.encode() if check.id else b"none")
        checked.flush()
        assert checked.wait_message("told", 0, 0, LONG)
        for close in (checked.close, lambda: checked.__exit__(None, None, None)):
            try:
                close()
            except InvalidArgumentError as error:
                refused.append(error)
        # The checker ends the transaction itself. Its answer then changes nothing.
        checked.commit_transaction(check.half_offset)
        return ROLLBACK

    checked.set_transaction_checker(check)
    half = begin(checked, b"own")
    assert bodies(checked, "orders", 2, 1) == [b"own"]
    assert bodies(checked, "told", 0, 1) == [b"id-7"]
    assert [str(error).count("wait for itself") for error in refused] == [1, 1]
    with pytest.raises(TransactionError):
        checked.commit_transaction(half)


def test_closing_waits_for_a_check(checked: Store, open_store: OpenStore) -> None:
    asked, may_answer = threading.Event(), threading.Event()

    def check(_: TransactionCheck) -> TransactionAnswer:
        asked.set()
        # Other threads run Python code meanwhile. Otherwise the store could not be closed.
        assert may_answer.wait(LONG)
        assert checked.closed
        return COMMIT

    half = begin(checked, b"late")
    checked.set_transaction_checker(check)
    assert asked.wait(LONG)
    closing = threading.Thread(target=checked.close)
    closing.start()
    while not checked.closed:
        closing.join(0.01)
    closing.join(0.2)
    assert closing.is_alive()
    may_answer.set()
    closing.join(LONG)
    assert not closing.is_alive()
    # The answer came too late, so the transaction is still open.
    store = open_store()
    (moved,) = store.open_transactions()
    assert moved > half and bodies(store, "orders", 2, 0) == []


def test_another_takes_the_place(checked: Store) -> None:
    class Checker:
        def __call__(self, _: TransactionCheck) -> TransactionAnswer:
            raise AssertionError

    checked.set_transaction_checker(Checker())
    checked.set_transaction_checker(lambda _: COMMIT)
    begin(checked, b"one")
    assert bodies(checked, "orders", 2, 1) == [b"one"]
    with pytest.raises(TypeError):
        checked.set_transaction_checker(COMMIT)  # type: ignore[arg-type]
    checked.close()
    with pytest.raises(cairnlog.ClosedError):
        checked.set_transaction_checker(lambda _: COMMIT)


def test_with_asyncio(directory: Path) -> None:
    async def main() -> None:
        options = {"segment_size_bytes": "1M", "transaction_timeout_ms": 100}
        async with await AsyncStore.open(directory, **options) as store:
            await store.begin_transaction(Message("orders", b"one", queue_id=2))
            await store.set_transaction_checker(lambda check: COMMIT)
            assert await store.wait_message("orders", 2, 0, LONG)

    asyncio.run(main())


def test_an_async_def_function_is_awaited(checked: Store) -> None:
    async def check(check: TransactionCheck) -> TransactionAnswer:
        await asyncio.sleep(0)
        return COMMIT if check.times == 2 else UNKNOWN

    begin(checked, b"one")
    checked.set_transaction_checker(check)
    assert bodies(checked, "orders", 2, 1) == [b"one"]


def test_a_program_may_end_while_it_is_asked(directory: Path) -> None:
    program = """
import sys, threading, time, cairnlog
store = cairnlog.Store.open(sys.argv[1], transaction_timeout_ms=50, segment_size_bytes=65536)
asked = threading.Event()
def check(check):
    asked.set()
    while not store.closed:
        time.sleep(0.01)
    print("answered", store.closed, flush=True)
    return cairnlog.TransactionAnswer.COMMIT
store.set_transaction_checker(check)
store.begin_transaction(cairnlog.Message("orders", b"one"))
asked.wait()
"""
    ended = run_program(program, directory)
    assert (ended.stdout, ended.stderr) == ("answered True\n", "")
    assert not (directory / "abort").exists()
