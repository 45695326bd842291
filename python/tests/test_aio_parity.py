"""One table of calls gives the same results and errors with `Store` and with `AsyncStore`."""

import asyncio
import enum
import inspect
import itertools
import math
import re
from collections.abc import AsyncIterable, Callable, Iterator
from datetime import datetime
from pathlib import Path
from typing import Any

import pytest

import cairnlog
from cairnlog import Message, Store
from cairnlog.aio import AsyncConsumer, AsyncPushConsumer, AsyncStore
from conftest import LONG, SHARED, OpenStore

# The store checks no transaction during the test, because that would append a record.
EXCLUSIVE = SHARED | {"shared": False, "transaction_timeout_ms": "1h"}
ROLES: dict[str, dict[str, Any]] = {
    "async flush": EXCLUSIVE,
    "sync flush": EXCLUSIVE | {"flush_mode": "sync"},
    "without queues": EXCLUSIVE | {"consume_queue_enable": False},
    "leader": EXCLUSIVE | {"shared": True, "flush_mode": "sync"},
    "client": EXCLUSIVE | {"shared": True, "flush_mode": "sync"},
}

GOOD, EMPTY = Message("orders", "x", keys=["key"]), Message("orders", "")
# The id of the first message in a store.
HOST = "127.0.0.1:10911"
FIRST = "7F00000100002A9F0000000000000000"
FAR = 1 << 40


# Each entry makes one call. Later entries use what earlier ones have stored.
TABLE: list[Callable[[Any], Any]] = [
    lambda store: store.append("orders", "x", tag="new", keys=["key"], flag=3),
    lambda store: store.append("orders", {"a": 1}, unique_key="once"),
    lambda store: store.append("orders", {"a": 1}, unique_key="once"),
    lambda store: store.append("orders", "x", wait_store_ok=False),
    lambda store: store.append("orders", ""),
    lambda store: store.append("orders", 7),
    lambda store: store.append(7, "x"),
    lambda store: store.append("orders", "x", queue_id=-1),
    lambda store: store.append("orders", "x", delay=-1),
    lambda store: store.append("orders", "x", priority=-1),
    lambda store: store.append("orders", "x", keys="key"),
    lambda store: store.append_many([GOOD, GOOD]),
    lambda store: store.append_many([]),
    lambda store: store.append_many(GOOD for _ in range(3)),
    lambda store: store.append_many([GOOD] * 300),
    lambda store: store.append_many([EMPTY]),
    lambda store: store.append_many([GOOD, EMPTY, GOOD]),
    lambda store: store.append_many([GOOD] * 300 + [EMPTY, GOOD]),
    lambda store: store.append_many([GOOD, "x"]),
    lambda store: store.append_many(iter(["x", GOOD])),
    lambda store: store.append_many(iter([GOOD, EMPTY, GOOD])),
    lambda store: store.append_many(GOOD),
    lambda store: store.append_many(messages=(GOOD,)),
    lambda store: store.append_if("account", "x", 0),
    lambda store: store.append_if("account", "x", 0),
    lambda store: store.append_batch("orders", [GOOD, GOOD]),
    lambda store: store.append_batch("other", [GOOD]),
    lambda store: store.append_batch_if("orders", [GOOD], 0),
    lambda store: store.append_inner_batch("inner", [Message("inner", "x")]),
    lambda store: store.append_packed("packs", ["x", "y"], tag="new"),
    lambda store: store.create_topic("wide", 2),
    lambda store: store.create_topic("wide", 0),
    lambda store: store.flush(),
    lambda store: store.wait_durable(1),
    lambda store: store.wait_durable(FAR),
    lambda store: store.wait_durable(FAR, 0),
    lambda store: store.wait_durable(-1),
    lambda store: store.wait_durable(1, "soon"),
    lambda store: store.wait_dispatched(1, LONG),
    lambda store: store.wait_dispatched(FAR, 0.01),
    lambda store: store.wait_dispatched(1, math.nan),
    lambda store: store.wait_message("orders", 0, 0, math.inf),
    lambda store: store.wait_message("orders", 0, FAR, "10ms"),
    lambda store: store.wait_message("", 0, 0, 0),
    lambda store: store.wait_message("orders", 0, -1),
    lambda store: store.read_at(0),
    lambda store: store.read_at(1),
    lambda store: store.read_log(0, max_messages=2),
    lambda store: store.read("orders", 0, 0, filter="new"),
    lambda store: store.scan(topic="account"),
    lambda store: store.scan(1),
    lambda store: store.tail("account", timeout=0),
    lambda store: store.tail("account", timeout=[]),
    lambda store: store.follow(0, topic="account", timeout=0),
    lambda store: store.tail_log(0, topic="account", timeout=0),
    lambda store: store.queue_range("orders", 0),
    lambda store: store.offset_at_time("orders", 0, 0),
    lambda store: store.query_key("orders", "key", max_messages=2),
    lambda store: store.find_by_message_id("orders", FIRST),
    lambda store: store.topics(),
    lambda store: store.queues_of("orders"),
    lambda store: store.next_queue_offset("orders", 0),
    lambda store: store.positions(),
    lambda store: store.min_offset,
    lambda store: store.max_offset,
    lambda store: store.dispatched_offset,
    lambda store: store.dispatch_error,
    lambda store: store.failure,
    lambda store: store.path,
    lambda store: store.segment_size_bytes,
    lambda store: store.recovery_report,
    lambda store: store.replication_status(),
    lambda store: store.stats(),
    lambda store: store.metrics(),
    lambda store: store.promote(),
    lambda store: store.set_transaction_checker(lambda check: None),
    lambda store: store.begin_transaction(GOOD),
    lambda store: store.open_transactions(),
    lambda store: store.commit_transaction(0),
    lambda store: store.rollback_transaction(0),
    # From here on, the store can write records of its own, whose sizes vary.
    lambda store: store.consumer("billing", "orders", start_from="first"),
    lambda store: store.consumer("billing", "orders", timeout="soon"),
    lambda store: store.consumer("billing", "orders", order="any"),
    lambda store: store.subscribe("mail", "nothing", print),
    lambda store: store.subscribe("mail", "nothing", None),
    lambda store: store.groups(),
    lambda store: store.workers("nobody"),
    lambda store: store.followers(),
    lambda store: store.delete_follower("nobody"),
    lambda store: store.commit_offset("billing", "orders", 0, 0),
    lambda store: store.consumer_offset("billing", "orders", 0),
    lambda store: store.persist_offsets(),
    lambda store: store.group_progress("billing"),
    lambda store: store.backlog("billing", "orders"),
    lambda store: store.job("billing", FIRST),
    lambda store: store.job_state("billing", FIRST),
    lambda store: store.jobs("billing", "orders", "dead"),
    lambda store: store.jobs("billing", "orders", "asleep"),
    lambda store: store.job_page("billing", "orders", "ready", None, 2),
    lambda store: store.job_page_with_key("billing", "orders", "ready", "key", None, 2),
    lambda store: store.result("billing", FIRST, 0),
    lambda store: store.result("billing", FIRST, 0.01),
    lambda store: store.result("billing", "no id"),
    lambda store: store.pause("billing"),
    lambda store: store.resume("billing"),
    lambda store: store.run_now("billing", FIRST),
    lambda store: store.skip_run(FIRST),
    lambda store: store.retry_jobs("billing", "orders", "dead"),
    lambda store: store.retry_jobs_with_key("billing", "orders", "dead", "key"),
    lambda store: store.delete_jobs("billing", "orders", "running"),
    lambda store: store.delete_jobs_with_key("billing", "orders", "dead", "key"),
    lambda store: store.retry_dead_letters("billing"),
    lambda store: store.retry_dead_letter("billing", FIRST),
    lambda store: store.delete_dead_letter("billing", FIRST),
    lambda store: store.cancel_job(FIRST),
    lambda store: store.result("billing", FIRST, 0),
    lambda store: store.unsubscribe("billing", "orders"),
    lambda store: store.delete_group("billing"),
    lambda store: store.every("never", "reports", "x", key="daily"),
    lambda store: store.run_series_now("reports", "daily"),
    lambda store: store.series(),
    lambda store: store.delays(),
    lambda store: store.cancel("orders", "nothing"),
    lambda store: store.purge_topic("account"),
    lambda store: store.delete_topic("wide"),
    lambda store: store.remove_expired(),
    lambda store: store.remove_consumed(),
    lambda store: store.remove_before(0),
    lambda store: store.open(store.path, flush_mode="soon"),
    lambda store: store.open_reader(store.path / "nothing"),
    lambda store: store.plan_recovery(store.path, flush_mode="soon"),
    lambda store: store.closed,
    lambda store: store.close(),
]

# These fields depend on the clock, or on what the threads of the store have done so far.
VARYING = re.compile(r"_ms$|_at$|seconds$|^record$|^properties$|^cursor$")
VARYING_KINDS = (cairnlog.Metrics, cairnlog.StoreStats)


def fields_of(value: Any) -> Any:
    """All that a program can see of a result or an error, as plain values."""
    if isinstance(value, cairnlog.Batch):
        return value.outcome, value.next_offset, value.max_offset, fields_of(list(value))
    if isinstance(value, list | tuple):
        return type(value), [fields_of(item) for item in value]
    if isinstance(value, memoryview):
        return bytes(value)
    if isinstance(value, (*VARYING_KINDS, datetime)):
        return type(value)
    if isinstance(value, enum.Enum) or not (
        isinstance(value, Exception) or type(value).__module__.startswith("cairnlog")
    ):
        return value
    names = [name for name in dir(value) if not name.startswith("_") and not VARYING.search(name)]
    fields = {name: getattr(value, name, None) for name in names}
    return type(value), {name: fields_of(it) for name, it in fields.items() if not callable(it)}


async def outcome_of(call: Callable[[Any], Any], store: Any) -> Any:
    try:
        value = call(store)
        if inspect.isawaitable(value):
            value = await value
        if isinstance(value, AsyncConsumer | cairnlog.Consumer):
            value.close()
            return value.group
        if isinstance(value, AsyncPushConsumer | cairnlog.PushConsumer):
            await outcome_of(lambda consumer: consumer.close(), value)
            return value.group
        if isinstance(value, AsyncIterable):
            value = [item async for item in value]
        return fields_of(list(value) if isinstance(value, Iterator) else value)
    except Exception as error:
        return fields_of(error)


class Renamed:
    """Makes the appends of the table with another method of `AsyncStore`."""

    def __init__(self, store: AsyncStore, append: Callable[..., Any]) -> None:
        self.append, self._store = append, store

    def __getattr__(self, name: str) -> Any:
        return getattr(self._store, name)


def as_message(store: AsyncStore) -> Callable[..., Any]:
    return lambda *arguments, **fields: store.append_message(Message(*arguments, **fields))


FRONTS: dict[str, Callable[[AsyncStore], Any]] = {
    "append": lambda store: store,
    "send": lambda store: Renamed(store, store.send),
    "append_message": lambda store: Renamed(store, as_message(store)),
}


async def run_table(store: Store, front: Any) -> list[str]:
    """Runs the table until it has closed the store, and once more."""
    outcomes = []
    for call in TABLE * 2:
        outcome = repr(await outcome_of(call, front))
        outcomes.append(outcome.replace(str(store.path), "store"))
        if not store.closed:
            store.flush()
            await outcome_of(lambda it: it.wait_dispatched(it.max_offset, LONG), store)
    return outcomes


@pytest.mark.parametrize("role", ROLES)
def test_each_call_has_the_outcome_of_the_store(
    open_store: OpenStore, tmp_path: Path, role: str
) -> None:
    def opened(name: str) -> Store:
        for attempt in itertools.count():
            path = tmp_path / f"{name}-{attempt}"
            if role == "client":
                open_store(path, store_host=HOST, **ROLES[role])
            store = open_store(path, store_host=HOST, **ROLES[role])
            assert store.append("orders", "first").id == FIRST
            # Each record of a client has its random number. With fewer digits, all offsets differ.
            mark = next(store.follow(0, timeout=LONG)).property("__S")
            if mark is None or mark.index(".") == 10:
                break
        return store

    plain = opened("plain")
    expected = asyncio.run(run_table(plain, plain))
    for name, front in FRONTS.items():
        store = opened(name)
        found = asyncio.run(run_table(store, front(AsyncStore(store))))
        differences = [
            f"{inspect.getsource(call).strip()}\n  Store: {one[:999]}\n  {name}: {other[:999]}"
            for call, one, other in zip(TABLE * 2, expected, found, strict=True)
            if one != other
        ]
        assert not differences, "\n".join(differences)


def failing() -> Iterator[Message]:
    yield GOOD
    raise LookupError("no more orders")


@pytest.mark.parametrize("messages", [failing, lambda: iter([GOOD, "x"])])
def test_only_the_async_store_keeps_what_a_failing_iterator_gave(
    store: Store, messages: Callable[[], Iterator[Any]]
) -> None:
    outcomes = []
    for front, stored in (store, 0), (AsyncStore(store), 1):
        outcomes.append(asyncio.run(outcome_of(lambda it: it.append_many(messages()), front)))
        assert store.next_queue_offset("orders", 0) == stored
    assert outcomes[0] == outcomes[1]


@pytest.mark.parametrize("flush_mode", ["async", "sync"])
@pytest.mark.parametrize("rest", [[], [EMPTY], [EMPTY] + [GOOD] * 9], ids=["good", "last", "early"])
def test_an_iterator_that_is_written_in_parts_has_the_outcome_of_the_store(
    open_store: OpenStore,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    rest: list[Message],
    flush_mode: str,
) -> None:
    def outcome_in(front: Any) -> str:
        outcome = asyncio.run(outcome_of(lambda it: it.append_many(iter([GOOD] * 9 + rest)), front))
        assert front.next_queue_offset("orders", 0) == 9
        return repr(outcome).replace(str(front.path), "store")

    monkeypatch.setattr("cairnlog._append_request._HELD_BYTES", 3)
    plain, wrapped = (
        open_store(tmp_path / name, flush_mode=flush_mode, store_host=HOST) for name in "ab"
    )
    assert outcome_in(AsyncStore(wrapped)) == outcome_in(plain)


def test_the_table_has_each_call() -> None:
    called = {call.__code__.co_names[0] for call in TABLE} | set(FRONTS)
    public = {name for name in dir(AsyncStore) if not name.startswith("_")}
    assert public - called == {"store"}


def test_a_negative_timeout_does_not_wait(store: Store) -> None:
    assert asyncio.run(AsyncStore(store).wait_message("orders", 0, 0, -1)) is False
