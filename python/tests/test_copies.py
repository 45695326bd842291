"""Results, messages and filters can be copied, and sent to other processes."""

import copy
import inspect
import multiprocessing
import pickle
from typing import Any

import pytest

import cairnlog
from cairnlog import Filter, Message, Store, _native
from conftest import LONG, OpenStore, settle


def every_result(store: Store) -> list[Any]:
    """One object of each class that has only attributes."""
    store.append("orders", b"x")
    settle(store)
    store.commit_offset("billing", "orders", 0, 1)
    told: list[cairnlog.RecoveryProgress] = []
    plan = Store.plan_recovery(store.path, on_recovery_progress=told.append)
    results = [
        store.backlog("billing", "orders"),
        cairnlog.backup(store.path, store.path.with_name("copy")),
        *store.group_progress("billing"),
        store.metrics(),
        store.metrics().append,
        store.positions(),
        store.queue_range("orders", 0),
        told[-1],
        plan,
        store.remove_before(0),
        store.replication_status(),
        store.stats(),
        store.stats().topics["orders"],
    ]
    peer = _native._restore("ReplicationPeer", PEER)
    store.append("mails", b"x")
    store.every("1d", "mails", b"x", key="daily")
    with store.consumer("senders", "mails", start_from="first", retry_delays=["1h"]) as consumer:
        (delivery,) = consumer.poll(1, LONG)
        delivery.note_error("refused")
        delivery.retry_later()
        page = store.job_page("senders", "mails", "retrying")
        results += [page, *page.jobs, *page.jobs[0].errors, *store.series()]
        results += store.workers("senders")
        store.scan(name="uplink").close()
        results += store.followers()
    with store.subscribe("billing", "orders", print) as push:
        return [*results, peer, push.state()]


class PEER:
    """What a slave looks like. Without a master, a store has none."""

    address, end, lag_bytes, lag_seconds = "10.0.0.1:10912", 7, 1, 0.5


def test_results_can_be_copied_and_pickled(open_store: OpenStore) -> None:
    results = every_result(open_store(segment_size_bytes=1 << 16))
    assert sorted(type(result).__name__ for result in results) == sorted(_native.RESTORED)
    for result in results:
        for again in (copy.copy(result), copy.deepcopy(result), pickle.loads(pickle.dumps(result))):
            assert type(again) is type(result)
            assert again == result
            assert repr(again) == repr(result)


def test_no_class_of_results_is_forgotten() -> None:
    others = {
        "AppendResult",
        "Call",
        "CompletionGroup",
        "MappedBytes",
        "Message",
        "TransactionCheck",
    }
    # Their messages can be copied.
    others |= {"DelayedMessage", "DelayedMessages"}
    for name, kind in vars(_native).items():
        if inspect.isclass(kind) and name not in others | set(_native.RESTORED):
            members = [member for name, member in vars(kind).items() if not name.startswith("_")]
            assert any(map(inspect.ismethoddescriptor, members)), f"restore.rs does not list {name}"


def length(message: cairnlog.MessageView) -> tuple[int, str | None]:
    return len(message.body), message.tag


def test_messages_go_to_other_processes(store: Store) -> None:
    store.append("orders", b"20 pears", tag="new")
    store.append("orders", b"apples", keys=["1"])
    with multiprocessing.get_context("spawn").Pool(1) as workers:
        assert workers.map(length, store.scan()) == [(8, "new"), (6, None)]


def test_a_copied_message_needs_no_log_file(store: Store) -> None:
    placed = store.append(
        "orders", {"fruit": "pears"}, tag="new", keys=["1", "2"], properties={"p": "v"}
    )
    message = store.read_at(placed.physical_offset)
    again = copy.copy(message)
    assert again == message
    assert hash(again) == hash(message)
    for name in vars(type(message)):
        if not name.startswith("_") and not callable(getattr(message, name)):
            assert getattr(again, name) == getattr(message, name), name
    assert (again.json(), again.text(), again.property("p")) == (
        {"fruit": "pears"},
        '{"fruit":"pears"}',
        "v",
    )
    assert Filter.tags("new").matches(again)
    assert copy.deepcopy(again) == message
    with pytest.raises(ValueError, match="not the record"):
        type(message)._copy(bytes(message.record)[:-1])  # type: ignore[attr-defined]


@pytest.mark.parametrize(
    "message",
    [
        Message("orders", b"x"),
        Message(
            "orders",
            "text",
            queue_id=3,
            tag="t",
            keys=["a", "b"],
            properties={"p": "v"},
            wait_store_ok=False,
            flag=7,
            sys_flag=2,
            born_timestamp_ms=9,
            reconsume_times=2,
            born_host=("10.0.0.1", 80),
            prepared_transaction_offset=5,
        ),
    ],
)
def test_messages_to_append_can_be_pickled(store: Store, message: Message) -> None:
    again = pickle.loads(pickle.dumps(message))
    first, second = (
        store.read_at(placed.physical_offset) for placed in store.append_many([message, again])
    )
    for name in (
        "topic",
        "queue_id",
        "body",
        "properties",
        "flag",
        "sys_flag",
        "reconsume_times",
        "prepared_transaction_offset",
    ):
        assert getattr(first, name) == getattr(second, name), name
    if message.queue_id:
        assert (second.born_timestamp_ms, second.born_host) == (9, ("10.0.0.1", 80))


def test_filters_can_be_pickled(store: Store) -> None:
    store.append("orders", b"x", tag="a AND b", properties={"weight": "6"})
    (message,) = store.scan()
    for given in (Filter.all(), Filter.tags("a AND b"), Filter.sql("weight > 5 AND TRUE")):
        again = pickle.loads(pickle.dumps(given))
        assert (str(again), again.is_all) == (str(given), given.is_all)
        assert again.matches(message)


def test_others_say_what_to_copy(store: Store) -> None:
    store.append("orders", b"x")
    with store.consumer("billing", "orders", start_from="first") as consumer:
        (delivery,) = consumer.poll(timeout=LONG)
        objects = {"open_reader": store, "list": store.read("orders", 0, 0), "message": delivery}
        for advice, given in objects.items():
            with pytest.raises(TypeError, match=advice):
                pickle.dumps(given)
