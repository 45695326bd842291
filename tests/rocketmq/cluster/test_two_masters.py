"""Python, the tool and RocketMQ's own client on a cluster with two masters.

SPDX-License-Identifier: Apache-2.0
"""

import asyncio
import json
import os
import signal
import subprocess
import time

import pytest

import cairnlog
import cairnlog.aio
from cluster_jobs import crash, take, texts
from harness.build_outputs import built
from rocketmq.stock_broker import BROKER_RELEASES
from servers import LIMIT_SECONDS, ROUTE, UPDATE_BROKER, Cluster, allow_consuming, wait_for


@pytest.fixture(scope="module", params=BROKER_RELEASES)
def cluster(request, tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("cluster"), request.param) as cluster:
        for name in "ab":
            cluster.add_broker(name)
        cluster.wait_for_masters(2)
        yield cluster


@pytest.fixture
def store(cluster):
    with cluster.open(preset="jobs") as store:
        yield store


def test_a_new_topic_avoids_a_read_only_master(cluster, store):
    names, *masters = cluster.servers

    def make_read_only(count):
        for number, master in enumerate(masters):
            assert master.ask(UPDATE_BROKER, f"brokerPermission={4 if number < count else 6}")
        wait_for(lambda: names.ask(ROUTE, topic="SELF_TEST_TOPIC").count('"perm":4') == count)

    try:
        make_read_only(1)
        store.create_topic("new2", 2)
        for topic in ("new0", "new1", "new2"):
            hosts = {
                store.append(topic, "job", keys=[key]).offset_message_id[:16] for key in "abcd"
            }
            assert hosts == {f"7F000001{masters[1].port:08X}"}
        make_read_only(2)
        with pytest.raises(cairnlog.Error, match="read-only"):
            store.append("new3", "job")
        with pytest.raises(cairnlog.Error, match="read-only"):
            store.create_topic("new3", 2)
    finally:
        make_read_only(0)


def test_we_read_what_the_stock_client_sends(cluster, store):
    store.create_topic("from-stock", 1)
    cluster.stock_client("send", "from-stock", 0)
    with store.consumer("ours", "from-stock") as consumer:
        jobs = []
        for _ in range(5):
            [job] = take(consumer, 1)
            jobs.append(job)
            job.acknowledge()
    expected = ["plain", "long " * 2000, "first of a batch", "second of a batch", "delayed"]
    assert sorted(texts(jobs)) == sorted(expected)
    for message in (job.message for job in jobs):
        assert (message.tag, message.keys) == ("red", ["k1", "k2"])
        assert message.properties["colour"] == "gr\u00fcn"


def test_the_stock_client_reads_what_we_send(cluster, store):
    store.create_topic("to-stock", 2)
    fields = {"tag": "red", "keys": ["k1", "k2"], "properties": {"colour": "gr\u00fcn"}}
    futures = [store.append_async("to-stock", f"\u20ac{number}", **fields) for number in range(50)]
    store.append("to-stock", "delayed", delay=1, **fields)
    assert all(future.result() for future in futures)
    seen = [json.loads(line) for line in cluster.stock_client("print", "to-stock", 51)[:-1]]
    assert {it["body"] for it in seen} == {"delayed", *(f"\u20ac{n}" for n in range(50))}
    assert {(it["TAGS"], it["KEYS"], it["colour"]) for it in seen} == {
        ("red", "k1 k2", "gr\u00fcn")
    }
    assert len({it["id"] for it in seen}) == 51


def test_the_stock_client_and_ours_read_compressed_messages_and_packs(cluster, store):
    store.create_topic("packed", 1)
    text, orders = "20 pears, " * 50, [f"order {number}" for number in range(1000)]
    store.append("packed", text, compression="lz4")
    store.append_async("packed", text, compression="zstd").result()
    store.append_packed("packed", orders)
    store.append_packed("packed", orders, compression="lz4", delay=1)
    expected = [[text]] * 2 + [orders] * 2
    seen = [json.loads(line) for line in cluster.stock_client("print", "packed", 4)[:-1]]
    assert sorted(it["unpacked"] for it in seen) == expected
    with store.consumer("ours", "packed") as consumer:
        jobs = take(consumer, 4)
    assert sorted([it.text() for it in job.message.unpack()] for job in jobs) == expected
    assert all(int.from_bytes(job.message.record[36:40]) & 1 for job in jobs)


def test_messages_of_one_key_keep_their_order_while_many_are_in_flight(store):
    store.create_topic("keyed", 2)
    futures = [store.append_async("keyed", str(n), keys=[f"k{n % 8}"]) for n in range(4000)]
    assert {future.result().queue_id for future in futures} == {0, 1, 2, 3}
    for queue_id in range(4):
        with store.tail("keyed", queue_id, 0) as tail:
            numbers = [int(next(tail).text()) for _ in range(1000)]
        assert numbers == sorted(set(numbers))
    assert store.query_key("keyed", "k3", max_messages=1)[0].text() == "3995"


def test_filters_are_exact_and_expired_jobs_are_skipped(store):
    store.create_topic("mixed", 1)
    store.append("mixed", "expired", tag="Aa", expires=0.001, properties={"weight": "9"})
    # These two tags have the same hash.
    for number, tag in enumerate(["BB", "Aa", "BB", "Aa"]):
        store.append("mixed", str(number), tag=tag, properties={"weight": str(number)})
    store.wait_dispatched(store.max_offset)
    for group, wanted, expected in [("tags", "Aa", "13"), ("sql", "weight > 1", "23")]:
        with store.consumer(group, "mixed", filter=wanted, max_in_flight=9) as consumer:
            assert sorted(texts(take(consumer, 2))) == list(expected)
            assert not consumer.poll(9, 1)
            with pytest.raises(cairnlog.UnsupportedError, match="two filters"):
                store.consumer(group, "mixed", filter="BB")


def test_a_filter_compares_numbers_by_their_value(store: cairnlog.Store) -> None:
    store.create_topic("priced", 1)
    for price in ("9", "9.99", "20.5", "cheap"):
        store.append("priced", price, properties={"price": price})
    with store.consumer("bargains", "priced", filter="price < 15", max_in_flight=9) as consumer:
        assert sorted(texts(take(consumer, 2))) == ["9", "9.99"]


def test_a_look_up_by_key_finds_more_than_a_broker_returns_at_once(store: cairnlog.Store) -> None:
    store.create_topic("bookings", 2)
    for number in range(300):
        store.append("bookings", str(number), keys=["account-7"])
    store.wait_dispatched(store.max_offset)
    found = store.query_key("bookings", "account-7")
    assert sorted(int(message.text()) for message in found) == list(range(300))
    assert len(store.query_key("bookings", "account-7", max_messages=100)) == 100


def test_a_long_job_keeps_its_lease_and_a_dead_worker_loses_it(cluster, store):
    """The leases of retries come first, because a broker stops at a lease that it cannot read."""
    ids = {body: store.append("leased", body).offset_message_id for body in ("long", "orphan")}
    with (
        cluster.open(preset="jobs", cluster_lease_ms="2s") as hasty,
        hasty.consumer("others", "leased") as consumer,
    ):
        for _ in range(32):
            take(consumer, 1)[0].give_back()
    with (
        cluster.open(preset="jobs", cluster_lease_ms="6s") as patient,
        patient.consumer("leases", "leased") as slow,
    ):
        [running] = take(slow, 1)
        crash(cluster, "leases", "leased")
        with store.consumer("leases", "leased") as other:
            [orphan] = take(other, 1)
            assert (orphan.id, orphan.reconsume_times) == (ids["orphan"], 0)
            assert orphan.redelivered and orphan.acknowledge()
            assert running.acknowledge()
            assert not other.poll(1, 12)


def test_a_retry_outlives_its_worker_and_keeps_its_attempts(cluster, store):
    job_id = store.append("crashing", "job").offset_message_id
    with store.consumer("crashing", "crashing", retry_delays=["0s"]) as consumer:
        take(consumer, 1)[0].retry_later()
    crash(cluster, "crashing", "crashing")
    with store.consumer("crashing", "crashing") as consumer:
        [job] = take(consumer, 1)
        assert (job.id, job.topic, job.reconsume_times) == (job_id, "crashing", 1)


def test_a_job_times_out_unless_it_is_extended(store):
    for body in ("extended", "late"):
        store.append("timed", body)
    with store.consumer("timed", "timed", consume_timeout_ms=3000, max_in_flight=9) as consumer:
        extended, late = take(consumer, 2)
        assert extended.extend(LIMIT_SECONDS)
        [again] = take(consumer, 1)
        assert (again.id, again.reconsume_times, again.redelivered) == (late.id, 0, True)
        assert (late.acknowledge(), again.acknowledge(), extended.acknowledge()) == (
            False,
            True,
            True,
        )


def test_a_retry_waits_for_its_backoff(store):
    job_id = store.append("failing", "job").offset_message_id
    with store.consumer("failing", "failing", retry_delays=["3s"]) as consumer:
        [first] = take(consumer, 1)
        begin = time.monotonic()
        first.retry_later()
        [second] = take(consumer, 1)
        assert time.monotonic() - begin >= 3
        assert (second.id, second.topic, second.reconsume_times) == (job_id, "failing", 1)


def test_a_forked_child_connects_anew(store):
    store.append("forked", "parent")
    if (child := os.fork()) == 0:
        signal.alarm(LIMIT_SECONDS)
        os._exit(store.append("forked", "child").queue_offset)
    assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 1
    assert store.append("forked", "parent").queue_offset == 2


def test_tasks_append_flush_and_consume(cluster):
    async def main():
        async with await cairnlog.aio.AsyncStore.open(cluster.address, preset="jobs") as store:
            placed = await asyncio.gather(*(store.append("tasks", str(n)) for n in range(100)))
            assert [one.queue_offset for one in placed] == list(range(100))
            await store.flush()
            seen = []
            async with await store.consumer("tasks", "tasks") as consumer:
                async for job in consumer:
                    seen.append(int(job.message.text()))
                    job.acknowledge()
                    if len(seen) == 100:
                        return seen

    assert asyncio.run(asyncio.wait_for(main(), LIMIT_SECONDS)) == list(range(100))


def test_the_tool_appends_consumes_and_counts(cluster, store):
    def tool(command, *words, text="", status=0):
        words = [built("cairnlog"), command, cluster.address, *words]
        ended = subprocess.run(words, input=text, capture_output=True, text=True)
        assert ended.returncode == status, ended.stderr
        return ended.stderr if status else ended.stdout

    def rows(*words):
        return [
            json.loads(row) for row in tool("groups", "-g", "sh", "--json", *words).splitlines()
        ]

    def lag():
        return sum(row["lag"] or 0 for row in rows("-t", "lines"))

    tool("append", "-t", "lines", "--inflight", "64", text="".join(f"{n}\n" for n in range(500)))
    assert tool("consume", "-g", "sh", "-t", "lines", "--max", "2") == "0\n1\n"
    wait_for(lambda: lag() == 498)
    assert tool("consume", "-g", "sh", "-t", "lines").split() == [str(n) for n in range(2, 500)]
    wait_for(lambda: lag() == 0)
    tool("groups", "-g", "sh", "-t", "lines", "--reset-to", "499")
    with store.consumer("sh", "lines") as consumer:
        [last] = take(consumer, 1)
        last.give_up()
    [letter] = wait_for(lambda: rows("--dead-letters"))
    assert (letter["id"], letter["topic"], letter["body"]) == (last.id, "lines", "499")
    assert [(row["ready"], row["dead"]) for row in rows("--backlog")] == [(0, 1)]
    assert "1 dead letters" in tool("groups", "-g", "sh", "--retry-dead-letters")
    assert tool("consume", "-g", "sh", "-t", "lines") == "499\n"
    assert "cluster" in tool("verify", status=1)


def test_a_job_that_was_taken_in_time_does_not_expire(cluster, store):
    store.consumer("hasty", "hasty").close()
    store.append("hasty", "taken", expires=6)
    crash(cluster, "hasty", "hasty")
    with store.consumer("hasty", "hasty") as consumer:
        assert texts(take(consumer, 1)) == ["taken"]


def test_a_retry_beyond_the_timer_of_a_broker_is_stored(store):
    store.append("distant", "job", keys=["k"])
    with store.consumer("distant", "distant") as consumer:
        assert take(consumer, 1)[0].retry_later(delay=86_400 * 30)
        consumer.commit()
    assert store.delays("%CAIRN_RETRY%distant", key="k").count == 1


def test_a_retry_keeps_its_priority_on_each_master(store):
    store.create_topic("ranked", priorities=3)
    with store.consumer("ranked", "ranked", retry_delays=["1s"], max_in_flight=9) as consumer:
        results = [store.append("ranked", str(it), priority=it) for it in (0, 0, 1, 1, 2, 2)]
        assert len({result.store_host for result in results}) == 2
        assert all(job.retry_later() for job in take(consumer, 6))
        for retry in take(consumer, 6):
            assert (retry.message.property("CAIRN_PRIORITY") or "0") == retry.message.text()


def test_cancelling_a_job_leaves_those_that_have_the_properties_of_the_same_one(store):
    store.append_many([cairnlog.Message("parents", "parent")] * 2)
    with store.consumer("parents", "parents") as consumer:
        properties = take(consumer, 1)[0].message.properties
    due = int(time.time() + 3600) * 1000
    for key in "ab":
        store.append("children", key, keys=[key], deliver_at=due, properties=properties)
    assert store.cancel("children", "a") == 1
    assert [store.delays("children", key=key).count for key in "ab"] == [0, 1]


def test_a_deleted_topic_gets_its_priorities_again(cluster, store):
    store.create_topic("restored", priorities=3)
    cluster.delete_topic("restored", cluster.servers[1:])
    store.append("restored", "job", priority=2)
    with store.consumer("restored", "restored") as consumer:
        assert texts(take(consumer, 1)) == ["job"]


def test_a_worker_waits_while_its_group_is_paused(cluster, store, caplog):
    masters = cluster.servers[1:]
    with store.consumer("paused", "paused") as consumer:
        allow_consuming("paused", masters, is_allowed=False)
        store.append("paused", "job")
        assert not consumer.poll(1, 3)
        wait_for(lambda: "no permission" in caplog.text)
        allow_consuming("paused", masters, is_allowed=True)
        assert texts(take(consumer, 1)) == ["job"]


def test_a_deleted_topic_is_created_again_and_its_workers_continue(cluster, store):
    store.create_topic("deleted", 2)
    with cluster.open(preset="jobs") as other, other.consumer("g", "deleted") as consumer:
        cluster.delete_topic("deleted", cluster.servers[1:])
        assert not consumer.poll(1, 3)
        futures = [store.append_async("deleted", str(n), keys=["k"]) for n in range(20)]
        assert [future.result().queue_offset for future in futures] == list(range(20))
        for number in range(20):
            [job] = take(consumer, 1)
            assert job.acknowledge() and job.message.text() == str(number)


def test_the_workers_of_a_topic_keep_its_series(cluster, store):
    def runs(consumer, count):
        return [
            job.acknowledge() and job.message for _ in range(count) for job in take(consumer, 1)
        ]

    with cluster.open() as admin:
        admin.every("1s", "ticks", "first", key="tick", tag="red", properties={"a": "\u20ac"})
    with store.consumer("g", "ticks") as consumer:
        seen = runs(consumer, 3)
        assert {(it.text(), it.tag, it.property("a")) for it in seen} == {
            ("first", "red", "\u20ac")
        }
        with cluster.open() as admin:
            admin.every("1s", "ticks", "second", key="tick")
        wait_for(lambda: runs(consumer, 1)[0].text() == "second")
        with cluster.open() as admin:
            assert admin.cancel("ticks", "tick") == 1
        wait_for(lambda: not [job.acknowledge() for job in consumer.poll(1, 7)])


@pytest.mark.parametrize("name", ["CLUSTER", "MSG_REGION", "POP_CK", "PGROUP", "TIMER_DELAY_SEC"])
def test_a_property_arrives_or_is_refused(store, name):
    with pytest.raises(cairnlog.InvalidMessageError, match=name):
        store.append("named", "job", properties={name: "7"})
    placed = store.append("named", "job", properties={f"{name}_2": "7"})
    message = store.find_by_message_id("named", placed.offset_message_id)
    assert message.property(f"{name}_2") == "7"
    store.append("named", "passed on", properties=message.properties)
