"""The calls of a job queue: the preset, attempts, counts, keys, and withdrawn jobs."""

import asyncio
import logging
import pickle
import signal
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
from prometheus_client import CollectorRegistry

import cairnlog
from cairnlog import Delivery, InvalidArgumentError, JobState, Message, Store
from cairnlog.aio import AsyncStore
from cairnlog.prometheus import StoreCollector
from conftest import LONG, NEVER, PATIENT, OpenStore, now_ms, run_program, settle, wait_until
from processes import Start


@pytest.fixture
def store(open_store: OpenStore) -> Store:
    return open_store(preset="jobs")


def counts(store: Store) -> tuple[int, int, int, int]:
    backlog = store.backlog("senders", "mails")
    return backlog.ready, backlog.running, backlog.scheduled, backlog.dead


def append(store: Store, body: str, **fields: Any) -> str:
    placed = store.append("mails", body, **fields)
    settle(store)
    return placed.offset_message_id


def reasons(store: Store) -> list[str | None]:
    return [letter.property("CAIRN_ERROR") for letter in store.scan(topic="%DLQ%senders")]


def test_the_preset_chooses_only_the_options_that_the_program_does_not_name(store: Store) -> None:
    for body in "abc":
        append(store, body)
    with store.consumer("preset", "mails") as consumer:
        assert [job.message.text() for job in consumer.poll(timeout=LONG)] == ["a"]
    with store.consumer("many", "mails", max_per_poll=0) as consumer:
        assert len(consumer.poll(timeout=LONG)) == 3
    for group, start in (("last", "last"), ("later", datetime.now() + timedelta(days=1))):
        with store.consumer(group, "mails", start_from=start) as consumer:
            assert consumer.poll(timeout=0) == []


def test_the_options_of_a_group_have_types_and_limits(store: Store) -> None:
    options: dict[str, Any] = {"competing": True, "auto_extend": True, "max_crashes": 2}
    options |= {"retry_jitter_per_cent": 100, "group_max_in_flight": 4, "group_rate": None}
    store.consumer("senders", "mails", **options).close()
    for name, value, error in (
        ("group_rate", "often", InvalidArgumentError),
        ("group_rate", 10, TypeError),
        ("max_crashes", 1, InvalidArgumentError),
        ("auto_extend", "yes", TypeError),
    ):
        with pytest.raises(error, match=name):
            store.consumer("senders", "mails", **{name: value})
    append(store, "a"), append(store, "b")
    with store.consumer("senders", "mails", group_rate="1/h") as consumer:
        assert consumer.poll(timeout=LONG)[0].acknowledge()
        assert consumer.poll(timeout=0) == []


def test_a_job_has_a_state_and_is_counted(store: Store) -> None:
    job_id = append(store, "a")
    assert store.job_state("senders", job_id) is JobState.READY
    assert (counts(store), store.groups()) == ((1, 0, 0, 0), [])
    with store.consumer("senders", "mails") as consumer:
        job = next(consumer)
        assert (job.id, job.redelivered) == (job_id, False)
        assert (store.job_state("senders", job_id), counts(store)) == ("running", (0, 1, 0, 0))
        assert job.give_back()
        job = next(consumer)
        assert (job.redelivered, job.reconsume_times) == (True, 0)
        assert job.give_up()
        assert (store.job_state("senders", job_id), counts(store)) == ("dead", (0, 0, 0, 1))
        assert store.retry_dead_letter("senders", job_id)
        assert not store.delete_dead_letter("senders", job_id)
        assert next(consumer).give_up()
        assert store.delete_dead_letter("senders", job_id)
        assert not store.retry_dead_letter("senders", job_id)
        assert (store.job_state("senders", job_id), counts(store)) == ("finished", (0, 0, 0, 0))
    with pytest.raises(InvalidArgumentError):
        store.job_state("senders", "no id")


def test_readers_and_prometheus_have_the_counts(
    store: Store, open_store: OpenStore, tmp_path: Path
) -> None:
    append(store, "a")
    store.consumer("senders", "mails").close()
    without_queues = open_store(tmp_path / "log", consume_queue_enable=False)
    with Store.open_reader(store.path) as reader:
        assert reader.backlog("senders", "mails") == store.backlog("senders", "mails")
        registry = CollectorRegistry()
        for name, one in (("here", store), ("there", reader), ("log", without_queues)):
            registry.register(StoreCollector(one, name))
        labels = {"group": "senders", "topic": "mails", "state": "ready"}
        for name, count in (("here", 1), ("there", 1), ("log", None)):
            assert registry.get_sample_value("cairnlog_jobs", {"store": name, **labels}) == count


def decide(job: Delivery) -> None:
    """Makes the call that the job names. A job that ends with `!` fails afterwards."""
    order = job.message.text()
    if order.startswith("retry"):
        assert job.retry_later(delay=timedelta(hours=5))
    elif order.startswith("give up"):
        assert job.give_up("no address")
    elif job.redelivered:
        assert job.reconsume_times == 0
        return
    else:
        assert job.give_back()
    assert not any((job.give_back(), job.give_up(), job.retry_later(delay=0), job.acknowledge()))
    if order.endswith("!"):
        raise OSError(order)


@pytest.mark.parametrize("has_listener", [False, True], ids=["with", "listener"])
@pytest.mark.parametrize("end", ["", "!"], ids=["returns", "raises"])
def test_the_call_of_the_program_decides(
    store: Store, has_listener: bool, end: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    # pytest would keep the logged exceptions, and with them the messages and their log file.
    monkeypatch.setattr(logging.getLogger("cairnlog"), "disabled", True)
    before_ms = now_ms()
    for order in ("retry", "give up", "give back"):
        append(store, order + end)
    if has_listener:
        with store.subscribe("senders", "mails", decide):
            wait_until(lambda: counts(store) == (0, 0, 1, 1))
    else:
        with store.consumer("senders", "mails") as consumer:
            for _ in range(4):
                try:
                    with next(consumer) as job:
                        decide(job)
                except OSError:
                    continue
    assert (counts(store), reasons(store)) == ((0, 0, 1, 1), ["no address"])
    (retry,) = store.delays().first
    assert before_ms <= retry.deliver_at_ms - 5 * 3_600_000 <= now_ms() + 1


def test_a_wrong_delay_or_a_closed_consumer_is_refused(store: Store) -> None:
    append(store, "a")
    with store.consumer("senders", "mails") as consumer:
        job = next(consumer)
        with pytest.raises(ValueError, match="delay"):
            job.retry_later(delay=-1)
        assert consumer.retry_later(job, delay=0)
        job = next(consumer)
    for call in (job.give_up, job.give_back, job.retry_later):
        with pytest.raises(cairnlog.ClosedError):
            call()


@pytest.mark.parametrize("is_pickled", [False, True])
def test_keys_replace_a_job_or_keep_it_unique(store: Store, is_pickled: bool) -> None:
    def is_repeated(body: str, **fields: Any) -> bool:
        if is_pickled:
            message = pickle.loads(pickle.dumps(Message("mails", body, **fields)))
            return store.append_many([message])[0].repeated
        return store.append("mails", body, **fields).repeated

    for body in ("old", "new"):
        assert not is_repeated(body, debounce_key="d", delay=NEVER)
    assert [job.message.text() for job in store.delays().first] == ["new"]
    unique = {"unique_key": "u", "unique": "until_finished"}
    assert [is_repeated("a", **unique), is_repeated("b", **unique)] == [False, True]
    with store.consumer("senders", "mails") as consumer:
        assert next(consumer).acknowledge()
    assert not is_repeated("c", **unique)


@pytest.mark.parametrize(
    ("fields", "text"),
    [
        ({"unique": "until_finished"}, "needs a unique_key"),
        ({"unique": "always", "unique_key": "u"}, '"window" or "until_finished"'),
        ({"debounce_key": "d", "unique_key": "u"}, "only one of unique_key and debounce_key"),
    ],
)
def test_keys_that_contradict_are_refused(store: Store, fields: dict[str, Any], text: str) -> None:
    for call in (store.append, Message):
        with pytest.raises(InvalidArgumentError, match=text):
            call("mails", "a", **fields)


def test_a_series_without_overlap_is_another_one(store: Store) -> None:
    results = [
        store.every("1d", "mails", "a", key="k", overlap=one) for one in (True, False, False)
    ]
    assert [result.repeated for result in results] == [False, False, True]


def test_jobs_are_cancelled_and_purged(store: Store) -> None:
    first, second = append(store, "a", keys=["k"]), append(store, "b")
    assert [store.cancel("mails", "k"), store.cancel("mails", "k", ready=True)] == [0, 1]
    assert (store.job_state("senders", first), counts(store)) == ("cancelled", (1, 0, 0, 0))
    store.purge_topic("mails")
    assert (store.job_state("senders", second), counts(store)) == ("cancelled", (0, 0, 0, 0))
    assert [store.delete_topic("mails"), store.delete_topic("mails")] == [True, False]
    assert "mails" not in store.topics()


def test_asyncio_has_the_calls(directory: Path) -> None:
    async def main() -> None:
        async with await AsyncStore.open(directory, preset="jobs", **PATIENT) as store:
            placed = await store.append("mails", "a", unique_key="u", unique="until_finished")
            async with await store.consumer("senders", "mails") as consumer:
                assert await consumer.retry_later(await anext(consumer), delay=NEVER)
            assert (await store.backlog("senders", "mails")).scheduled == 1
            assert await store.cancel("mails", placed.offset_message_id, ready=True) == 1
            assert await store.job_state("senders", placed.offset_message_id) == "cancelled"

    asyncio.run(asyncio.wait_for(main(), LONG))


WORKER = """
import contextlib, os, signal, sys
import cairnlog

store = cairnlog.Store.open(sys.argv[1])
for job in (consumer := store.consumer("senders", "mails", max_crashes=2)):
    print(job.message.json(), job.reconsume_times, flush=True)
    {end}
"""


@pytest.mark.parametrize("is_leader", [False, True], ids=["client", "leader"])
@pytest.mark.parametrize(
    "end",
    [
        "break",
        "sys.exit()",
        "signal.raise_signal(signal.SIGINT)",
        "with job: sys.exit()",
        "with job: signal.raise_signal(signal.SIGINT)",
    ],
)
def test_a_normal_stop_is_no_crash(store: Store, end: str, is_leader: bool) -> None:
    store.append("mails", {"order": 42})
    if is_leader:
        store.close()
    # After two crashes, the third worker would wait for ever.
    for _ in range(3):
        assert run_program(WORKER.format(end=end), store.path).stdout == "{'order': 42} 0\n"


@pytest.mark.parametrize(
    ("end", "status"),
    [
        ("signal.raise_signal(signal.SIGKILL)", -signal.SIGKILL),
        ("1 / 0", 1),
        ("with contextlib.suppress(Exception), store: 1 / 0\n    break", 0),
        ("with contextlib.suppress(Exception), consumer: 1 / 0\n    break", 0),
    ],
)
def test_a_job_that_kills_its_workers_is_a_dead_letter(store: Store, end: str, status: int) -> None:
    store.append("mails", {"order": 42})
    worker = WORKER.format(end=end)
    for _ in range(2):
        assert run_program(worker, store.path).returncode == status
    with store.consumer("senders", "mails", max_crashes=2) as consumer:
        wait_until(lambda: consumer.poll(timeout=0) or counts(store) == (0, 0, 0, 1))
        assert counts(store) == (0, 0, 0, 1)
    assert all(reasons(store))


def test_a_job_that_has_not_started_is_not_blamed(store: Store) -> None:
    store.append("mails", {"order": 42})
    worker = WORKER.format(end="assert job.set_started(False); signal.raise_signal(signal.SIGKILL)")
    for _ in range(3):
        assert run_program(worker, store.path).returncode == -signal.SIGKILL


def test_a_child_can_use_a_store_that_remembers_the_preset(store: Store, start: Start) -> None:
    process = start()
    process.run("store = cairnlog.Store.open(path)")
    child = "cairnlog.Store.open(path).append('mails', 'a'); store.append('mails', 'b')"
    process.run(f"if not (child := os.fork()):\n  try: {child}\n  finally: os._exit(0)")
    process.run("os.waitpid(child, 0)")
    settle(store)
    assert counts(store) == (2, 0, 0, 0)


def test_a_group_forgets_a_filter(open_store: OpenStore) -> None:
    store = open_store(preset="jobs")
    store.consumer("senders", "notes", filter="mail || sms").close()
    for tag in ("sms", "mail"):
        store.append("notes", tag, tag=tag)
    with store.consumer("senders", "notes", filter="mail", forget_filter="mail || sms") as worker:
        (job,) = worker.poll(1, LONG)
        assert job.message.text() == "mail" and job.acknowledge()
        assert store.backlog("senders", "notes").ready == 0
