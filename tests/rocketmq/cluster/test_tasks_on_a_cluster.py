"""What `Tasks` does only on a cluster. `workload_tasks.py` has what is the same in a directory.

SPDX-License-Identifier: Apache-2.0
"""

import multiprocessing
import signal
import sqlite3
import subprocess
import sys
import threading
from contextlib import closing, contextmanager
from functools import partial

import pytest

import cairnlog
from cairnlog.testing import drain
from cluster_jobs import take
from servers import Cluster, wait_for

WITH_TIME_LIMIT = """
import cairnlog, time
tasks = cairnlog.Tasks({address!r}, group="children")

@tasks.task(name="limited-time", time_limit=5, retry_delays=[1])
def first():
    if cairnlog.tasks.current_job().reconsume_times == 0:
        time.sleep(3600)
    successor.enqueue()

@tasks.task
def successor():
    open("successor", "w").close()
"""


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("cluster"), "550") as cluster:
        cluster.add_broker("a", flushCommitLogThoroughInterval=500)
        cluster.wait_for_masters(1)
        yield cluster


@pytest.fixture
def store(cluster):
    with cluster.open(preset="jobs") as store:
        yield store


def nothing() -> None:
    pass


@contextmanager
def inserting_alone(cluster, connect):
    """Yields a store, an outbox and a transaction of a program that ends without a broker."""
    broker = cluster.servers[-1].process
    broker.send_signal(signal.SIGSTOP)
    try:
        with cluster.open() as own, closing(connect()) as connection, connection:
            outbox = cairnlog.Outbox(own, connect)
            outbox.create_tables()
            yield own, outbox, connection
    finally:
        broker.send_signal(signal.SIGCONT)


def test_the_relay_creates_the_topic_of_a_task(cluster, store, tmp_path):
    connect = partial(sqlite3.connect, tmp_path / "shop.db")
    with inserting_alone(cluster, connect) as (own, outbox, connection):
        task = cairnlog.Tasks(own).task(nothing, name="relayed")
        for priority in (0, 9):
            task.using(outbox=outbox, connection=connection, priority=priority).enqueue()
    assert cairnlog.Outbox(store, connect).relay() == 2
    with store.consumer("tasks", "relayed", max_in_flight=2) as consumer:
        messages = [job.message for job in take(consumer, 2)]
    assert [it.queue_id for it in messages] == [9, 0]
    assert "CAIRN_TOPIC_PRIORITIES" not in messages[0].properties


def test_a_refused_call_has_no_effect(store):
    tasks = cairnlog.Tasks(store)
    task = tasks.periodic("1s", name="refused")(nothing)
    tasks.periodic("1s", name="refused-alone", overlap=False)(nothing)
    limited = cairnlog.Tasks(store, consumer_options={"group_max_in_flight": 1})
    limited.periodic("1s", name="limited")(nothing)
    ran = []
    store.append("real", "job")
    for call in (
        tasks.drain,
        tasks.worker,
        limited.worker,
        task.using(unique_key="k").enqueue,
        task.using(debounce_key="k", delay=5).enqueue,
        partial(drain, store, "g", "real", ran.append),
    ):
        with pytest.raises(cairnlog.UnsupportedError):
            call()
    assert not ran and not {"refused", "limited"} & set(store.topics())


@pytest.mark.parametrize("start", [threading.Thread, multiprocessing.get_context("fork").Process])
def test_the_inserting_process_creates_topics_for_a_relay_that_cannot(store, tmp_path, start):
    connect = partial(sqlite3.connect, tmp_path / "shop.db")
    outbox = cairnlog.Outbox(store, connect)
    outbox.create_tables()
    plain, of_task = f"plain-{start.__name__}", f"task-{start.__name__}"
    task = cairnlog.Tasks(store).task(nothing, name=of_task)
    may_end = multiprocessing.get_context("fork").Event()

    def insert():
        with closing(connect()) as connection, connection:
            outbox.append(connection, plain, "job")
            task.using(outbox=outbox, connection=connection).enqueue()
        may_end.wait()

    inserter = start(target=insert)
    inserter.start()
    try:
        wait_for(lambda: {plain, of_task} <= set(store.topics()))
    finally:
        may_end.set()
        inserter.join()
    assert store.append(of_task, {}, priority=9).queue_id == 9


def test_the_row_of_a_task_does_not_wait_with_a_plain_one(cluster, store, tmp_path):
    connect = partial(sqlite3.connect, tmp_path / "shop.db")
    with inserting_alone(cluster, connect) as (own, outbox, connection):
        task = cairnlog.Tasks(own).task(nothing, name="mixed")
        outbox.append(connection, "mixed", {}, priority=3)
        task.using(outbox=outbox, connection=connection, priority=9).enqueue()
    with cairnlog.Outbox(store, connect) as outbox:
        wait_for(lambda: outbox.metrics().waiting == 0)


def test_without_the_preset_a_new_group_gets_the_earlier_jobs(cluster):
    ran = []
    with cluster.open() as without_preset:
        for group, count in ("old", 1), ("added", 3):
            tasks = cairnlog.Tasks(without_preset, group=group)
            task = tasks.task(lambda name: ran.append([name]), name="once")
            with tasks.worker(1):
                task.enqueue(group)
                wait_for(lambda count=count: len(ran) >= count)
    assert sorted(ran) == [["added"], ["old"], ["old"]]


def test_a_task_with_a_time_limit_fails_and_is_retried_in_a_child(cluster, store, tmp_path):
    (tmp_path / "app.py").write_text(WITH_TIME_LIMIT.format(address=cluster.address))
    store.append("limited-time", {})
    command = [sys.executable, "-m", "cairnlog", "worker", "app:tasks", "--processes", "2"]
    with subprocess.Popen(command, cwd=tmp_path) as worker:
        try:
            wait_for((tmp_path / "successor").exists)
        finally:
            worker.terminate()
