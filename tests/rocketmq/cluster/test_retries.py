"""Each retry reaches a worker of its topic, also one that version 0.2.0 has left.

SPDX-License-Identifier: Apache-2.0
"""

import json
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest

import cairnlog
from cairnlog.tasks import Snooze, current_job
from cluster_jobs import crash, take, texts
from harness.build_outputs import CHECKOUT, built
from rocketmq.stock_broker import BROKER_RELEASES
from servers import (
    DELETE_VALUE,
    FOR_TESTS,
    LIMIT_SECONDS,
    LIST_VALUES,
    Cluster,
    new_port,
    wait_for,
    write_settings,
)

TOPICS = ["mails", "videos"]
# The numbers of two requests to a broker.
SEND, CREATE_TOPIC = 10, 17
RELEASED_RETRY = CHECKOUT / "tests" / "fixtures" / "cluster-retry-72ff93a.json"
WORKER = """
import cairnlog, sys
address, group, topic = sys.argv[1:]
with cairnlog.Store.open(address, preset="jobs", cluster_timeout_ms=60_000) as store:
    with store.consumer(group, topic, retry_delays=["1s"] * 9) as consumer:
        [job] = consumer.poll(1, 120)
        print(job.message.text(), job.reconsume_times)
        assert job.acknowledge()
"""


@pytest.fixture(scope="module", params=BROKER_RELEASES)
def cluster(request, tmp_path_factory):
    """Its broker has a directory in which the group `inherited` has a retry of each topic."""
    work = tmp_path_factory.mktemp("retries")
    data = work / "data"
    with cairnlog.Store.open(data, preset="jobs") as store:
        for topic in TOPICS:
            store.append(topic, topic)
            fail(store, "inherited", topic)
    with Cluster(work / "cluster", request.param) as cluster:
        command = [built("cairnlog"), "handover", data, "--namesrv", cluster.name_servers]
        subprocess.run([*command, "--address", f"127.0.0.1:{new_port()}"], check=True)
        cluster.add_configured_broker(write_settings(data / "broker.conf", FOR_TESTS, "a"))
        cluster.wait_for_masters(1)
        yield cluster


@pytest.fixture
def store(cluster):
    with cluster.open(preset="jobs") as store:
        yield store


def join(store, group, topics):
    return store.consumer(group, topics, retry_delays=["1s"] * 9, max_in_flight=9)


def fail(store, group, topic):
    with join(store, group, topic) as consumer:
        assert take(consumer, 1)[0].retry_later()


def work(cluster, group, topic):
    """Runs a worker that finishes one job. Returns the text and the failed attempts of that job."""
    command = [sys.executable, "-c", WORKER, cluster.address, group, topic]
    return subprocess.check_output(command, text=True).strip()


def send_recorded(cluster, retry):
    """Gives the broker the topic and the record that a fixture describes."""
    broker, topic, queues = cluster.servers[-1], retry["topic"], retry["queue_count"]
    named = {"topic": topic, "defaultTopic": "TBW102"}
    kind = {"perm": 6, "topicFilterType": "SINGLE_TAG", "order": "false"}
    assert broker.ask(CREATE_TOPIC, **named, **kind, readQueueNums=queues, writeQueueNums=queues)
    wait_for(lambda: cluster.masters_of(topic))
    assert broker.ask(
        SEND,
        retry["body"],
        **named,
        producerGroup=retry["group"],
        defaultTopicQueueNums=queues,
        queueId=retry["queue_id"],
        flag=retry["flag"],
        sysFlag=retry["sys_flag"],
        bornTimestamp=retry["born_timestamp_ms"],
        reconsumeTimes=retry["reconsume_times"],
        properties="".join(f"{name}\x01{it}\x02" for name, it in retry["properties"].items()),
    )


def copies(cluster, group):
    """The number of records in each queue of a group's retry topic that has any."""
    with cluster.open() as store:
        queues = [it for it in store.group_progress(group) if it.topic == f"%CAIRN_RETRY%{group}"]
    return {queue.queue_id: queue.max_offset for queue in queues}


def record(cluster, group):
    listed = cluster.names[0].ask(LIST_VALUES, namespace=f"CAIRNLOG_RETRIES_{group}")
    return set(json.loads(listed)["table"]) if listed else set()


def test_idle_workers_of_another_topic_leave_the_retries_of_a_busy_one_alone(cluster, store):
    store.append_many([cairnlog.Message("backlog", str(number)) for number in range(100)])
    with join(store, "busy", "idle") as idle, join(store, "busy", "backlog") as worker:
        assert all(job.retry_later() for job in take(worker, 3))
        wait_for(lambda: sum(copies(cluster, "busy").values()) == 3)
        assert not idle.poll(9, 3)
        assert copies(cluster, "busy") == {1: 3}
        assert store.backlog("busy", "idle").ready == 0
        store.wait_dispatched(0, LIMIT_SECONDS)
        assert sum(take(worker, 1)[0].reconsume_times for _ in range(8)) == 3


def test_a_group_with_one_topic_has_each_retry_in_the_queue_of_its_priority(cluster, store):
    store.create_topic("alone", priorities=3)
    store.append("alone", "x", priority=2)
    fail(store, "alone", "alone")
    assert wait_for(lambda: copies(cluster, "alone")) == {2: 1}


def test_topics_that_fail_at_the_same_time_get_different_queues(cluster, store):
    topics = [f"racing{number}" for number in range(4)]
    for topic in topics:
        store.append(topic, topic)
    with ExitStack() as stack, ThreadPoolExecutor(len(topics)) as pool:
        workers = [stack.enter_context(join(store, "racing", topic)) for topic in topics]
        jobs = [take(worker, 1)[0] for worker in workers]
        assert all(pool.map(lambda job: job.retry_later(), jobs))
        assert texts(take(worker, 1)[0] for worker in workers) == topics
        wait_for(lambda: list(copies(cluster, "racing").values()) == [1] * len(topics))


def test_a_retry_of_0_2_0_moves_once_and_then_waits_for_its_worker(cluster, store):
    store.create_topic("clips", queues=1)
    send_recorded(cluster, json.loads(RELEASED_RETRY.read_text()))
    with join(store, "upgraded", "idle") as idle:
        assert wait_for(lambda: idle.poll(1, 0) or len(copies(cluster, "upgraded")) == 2) is True
        assert not idle.poll(1, 4)
    assert copies(cluster, "upgraded") == {0: 1, 1: 1}
    assert work(cluster, "upgraded", "clips") == "clips 1"


def test_the_retries_of_a_directory_go_to_the_workers_of_their_topics(cluster, store):
    with join(store, "inherited", "idle") as idle:
        assert wait_for(lambda: idle.poll(1, 0) or len(copies(cluster, "inherited")) == 2) is True
        assert not idle.poll(1, 4)
    assert copies(cluster, "inherited") == {1: 1, 2: 1}
    for topic in TOPICS:
        assert work(cluster, "inherited", topic) == f"{topic} 1"


def test_a_retry_whose_worker_has_died_returns_to_its_topic(cluster, store):
    with join(store, "dying", "idle") as idle:
        fail(store, "dying", "videos")
        crash(cluster, "dying", "videos")
        assert wait_for(lambda: idle.poll(1, 1) or copies(cluster, "dying") == {1: 2}) is True
    assert work(cluster, "dying", "videos") == "videos 1"


def test_a_worker_restores_the_record_of_the_queues_and_no_retry_depends_on_it(cluster):
    def lose_record():
        keys = record(cluster, "lost")
        for key in keys:
            assert cluster.names[0].ask(DELETE_VALUE, namespace="CAIRNLOG_RETRIES_lost", key=key)
        return keys

    with cluster.open(preset="jobs") as store, join(store, "lost", "idle") as idle:
        fail(store, "lost", "videos")
        keys = lose_record()
        assert keys
        assert wait_for(lambda: idle.poll(1, 0) or record(cluster, "lost") >= keys) is True
    lose_record()
    assert work(cluster, "lost", "videos") == "videos 1"


def test_another_group_can_subscribe_to_all_retries(store):
    with join(store, "observed", TOPICS) as worker:
        assert all(job.retry_later() for job in take(worker, 2))
    with join(store, "observer", "%CAIRN_RETRY%observed") as observer:
        assert sorted(texts(take(observer, 2))) == TOPICS


def test_a_worker_for_dead_letters_gets_its_retries(store):
    with join(store, "failing", "videos") as worker:
        assert take(worker, 1)[0].give_up()
    with join(store, "repairing", "%DLQ%failing") as worker:
        for _ in range(3):
            assert take(worker, 1)[0].retry_later()


def test_tasks_run_without_results_and_the_retry_of_an_unknown_one_waits(store):
    old, new = (cairnlog.Tasks(store, group="functions") for _ in range(2))
    old.task(lambda: None, name="known")
    attempts = []

    @new.task(retry_delays=["1s"])
    def added(number: int) -> int:
        attempts.append(current_job().reconsume_times)
        if len(attempts) < 3:
            raise ConnectionError if len(attempts) == 1 else Snooze("1s")
        return number

    with old.worker(), new.worker():
        handle = added.using(priority=9).enqueue(7)
        with pytest.raises(cairnlog.UnsupportedError, match="result"):
            handle.result()
        wait_for(lambda: len(attempts) == 3)
    assert attempts == [0, 1, 1]
