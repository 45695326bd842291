"""The first programs of each language's page run before and after `handover`. Only the string that
names the store changes.

SPDX-License-Identifier: Apache-2.0
"""

import json
import re
import subprocess
import sys
from collections import Counter

import pytest

import cairnlog
from cluster_jobs import crash, take
from harness.build_outputs import CHECKOUT, built, c_program, java_program, rust_program
from rocketmq.stock_broker import BROKER_RELEASES
from servers import FOR_TESTS, LIMIT_SECONDS, Cluster, new_port, wait_for, write_settings

SOURCES = {
    "python": "python/examples/mailer/{}.py",
    "java": "java/examples/mailer/{}.java",
    "c": "ffi/examples/mailer/{}.c",
    "rust": "core/examples/mailer/{}.rs",
}


def command(language, name, store, folder):
    source = CHECKOUT / SOURCES[language].format(name.title() if language == "java" else name)
    folder = folder / name
    folder.mkdir(parents=True)
    for header in source.parent.glob("*.h"):
        (folder / header.name).write_text(header.read_text())
    copy = folder / source.name
    assert source.read_text().count('"data"') == 1
    copy.write_text(source.read_text().replace('"data"', f'"{store}"'))
    if language == "python":
        return [sys.executable, copy]
    return {"java": java_program, "c": c_program, "rust": rust_program}[language](copy, folder)


def tool(*words, text=""):
    command = [built("cairnlog"), *words]
    ended = subprocess.run(command, input=text, capture_output=True, text=True)
    assert ended.returncode == 0, ended.stderr
    return ended.stdout


def mails(name, count):
    return [f"{name}{number}@example.com" for number in range(count)]


def append(store, jobs, *options):
    tool("append", store, "-t", "mails", *options, text="".join(f"{job}\n" for job in jobs))


def work(command, workers, store, wanted, output):
    """Lets workers run until they have sent the wanted mails, and no job is ready or running.

    Each prints to a file of its own in `output`, because the parts of their lines could mix.
    """

    def sent():
        text = "".join(file.read_text() + "\n" for file in output.iterdir())
        return Counter(re.findall(r"^sent to (.+)$", text, re.MULTILINE))

    def start(number):
        with (output / str(number)).open("a") as file:
            return subprocess.Popen(command, stdout=file)

    def is_idle():
        counts = tool("groups", store, "-g", "senders", "-t", "mails", "--backlog", "--json")
        return (json.loads(counts)["ready"], json.loads(counts)["running"]) == (0, 0)

    output.mkdir(exist_ok=True)
    running = [start(number) for number in range(workers)]
    try:
        wait_for(lambda: sent() >= Counter(wanted) or any(it.poll() for it in running))
        wait_for(is_idle)
    finally:
        for worker in running:
            worker.terminate()
            worker.wait(LIMIT_SECONDS)
    return sent()


@pytest.mark.parametrize(
    ("language", "release"), [("python", "550"), ("java", "533"), ("c", "550"), ("rust", "533")]
)
def test_each_job_is_finished_once(language, release, tmp_path):
    data, output = tmp_path / "data", tmp_path / "sent"
    producer, worker = (
        command(language, name, data, tmp_path / "before") for name in ("producer", "worker")
    )
    subprocess.run(producer, check=True)
    append(data, mails("early", 20))
    wanted = ["ada@example.com", *mails("early", 20)]
    assert work(worker, 1, data, wanted, output) == Counter(wanted)
    append(data, mails("left", 20))
    append(data, mails("delayed", 3), "--delay", "10s")

    with Cluster(tmp_path / "cluster", release) as cluster:
        broker = f"127.0.0.1:{new_port()}"
        advice = tool("handover", data, "--address", broker, "--namesrv", cluster.name_servers)
        [address] = re.findall(r"^  (rocketmq://\S+)$", advice, re.MULTILINE)
        assert "whole seconds" in advice and "transaction needs" not in advice
        cluster.add_configured_broker(write_settings(data / "broker.conf", FOR_TESTS, "a"))
        producer, worker = (
            command(language, name, address, tmp_path / "after") for name in ("producer", "worker")
        )
        cluster.wait_for_masters(1)
        subprocess.run(producer, check=True)
        append(address, mails("late", 20))
        wanted += ["ada@example.com", *mails("left", 20), *mails("delayed", 3), *mails("late", 20)]
        assert work(worker, 2, address, wanted, output) == Counter(wanted)


def test_queues_retries_and_series_continue(tmp_path):
    def queues(store):
        keyed = [store.append("keyed", "x", keys=[f"k{n}"]).queue_id for n in range(20)]
        plain = [store.append("plain", "x").queue_id for _ in range(9)]
        return keyed, plain, store.append("urgent", "x", priority=7).queue_id

    data = tmp_path / "data"
    with cairnlog.Store.open(data, preset="jobs") as store:
        store.create_topic("keyed", 3)
        store.create_topic("urgent", priorities=3)
        before = queues(store)
        failed_id = store.append("jobs", "failed").offset_message_id
        with store.consumer("g", "jobs", retry_delays=["5s"]) as consumer:
            consumer.poll(1, LIMIT_SECONDS)[0].retry_later()
        store.every("1h", "ticks", "tick", key="hourly")
        store.every("2s", "beats", "beat", key="often", properties={"colour": "red"})
        store.every("2s", "ended", "last", key="often")
    with Cluster(tmp_path / "cluster", "550") as cluster:
        broker = f"127.0.0.1:{new_port()}"
        advice = tool("handover", data, "--address", broker, "--namesrv", cluster.name_servers)
        assert "a recurring job runs only" in advice and "priorities count" in advice
        cluster.add_configured_broker(write_settings(data / "broker.conf", FOR_TESTS, "a"))
        cluster.wait_for_masters(1)
        with cluster.open(preset="jobs") as store:
            assert queues(store) == before
            with store.consumer("g", "jobs") as consumer:
                [retry] = consumer.poll(1, LIMIT_SECONDS)
                assert (retry.id, retry.topic, retry.reconsume_times) == (failed_id, "jobs", 1)
            assert store.delays("ticks", key="hourly").count == 1
            store.every("1h", "ticks", "tick", key="hourly")
            assert store.delays("ticks", key="hourly").count == 0
            wait_for(lambda: store.queue_range("ended", 0))
            assert store.cancel("ended", "often") == 1
            with store.consumer("g", ["beats", "ended"]) as consumer:
                runs = []
                while len(runs) < 5:
                    [run] = consumer.poll(1, LIMIT_SECONDS)
                    runs.append((run.message.text(), run.message.property("colour")))
                    run.acknowledge()
            assert Counter(runs) == {("beat", "red"): 4, ("last", None): 1}


@pytest.mark.parametrize("release", BROKER_RELEASES)
def test_a_job_keeps_its_id_and_its_group_when_its_worker_dies(release, tmp_path):
    data = tmp_path / "data"
    with cairnlog.Store.open(data, preset="jobs") as store:
        ids = [store.append("eu_orders", str(n)).offset_message_id for n in range(3)]
    with Cluster(tmp_path / "cluster", release) as cluster:
        broker = f"127.0.0.1:{new_port()}"
        tool("handover", data, "--address", broker, "--namesrv", cluster.name_servers)
        cluster.add_configured_broker(write_settings(data / "broker.conf", FOR_TESTS, "a"))
        cluster.wait_for_masters(1)
        crash(cluster, "mail", "eu_orders")
        with cluster.open(preset="jobs") as store:
            with store.consumer("mail", "eu_orders", max_in_flight=9) as consumer:
                assert sorted(job.id for job in take(consumer, 3)) == ids
            assert not store.consumer("mail_eu", "orders").poll(1, 3)


def test_moved_jobs_and_the_retries_of_each_topic_continue(tmp_path):
    data, topics, ids = tmp_path / "data", ["mails", "imports"], []
    with cairnlog.Store.open(data, preset="jobs", segment_size_bytes="64K") as store:
        with store.consumer("g", topics, retry_delays=["1s"]) as consumer:
            for topic in topics:
                ids.append(store.append(topic, "failed").offset_message_id)
                consumer.poll(1, LIMIT_SECONDS)[0].retry_later()
        ids += [store.append(topic, "waiting").offset_message_id for topic in topics]
        end = store.append("busy", "x").physical_offset
        with store.consumer("others", "busy") as consumer:
            while store.min_offset <= end:
                store.append("busy", bytes(20_000))
                consumer.poll(1, LIMIT_SECONDS)[0].acknowledge()
                store.remove_expired()
    with Cluster(tmp_path / "cluster", "550") as cluster:
        broker = f"127.0.0.1:{new_port()}"
        tool("handover", data, "--address", broker, "--namesrv", cluster.name_servers)
        cluster.add_configured_broker(write_settings(data / "broker.conf", FOR_TESTS, "a"))
        cluster.wait_for_masters(1)
        with cluster.open(preset="jobs") as store, store.consumer("g", topics) as consumer:
            came = [consumer.poll(1, LIMIT_SECONDS)[0] for _ in ids]
            assert sorted(job.id for job in came) == sorted(ids)
            assert sorted(job.topic for job in came) == sorted(topics * 2)
