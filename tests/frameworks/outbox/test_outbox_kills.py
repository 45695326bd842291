"""Kills applications and relays at each step and at random, and compares the rows with the jobs.

SPDX-License-Identifier: Apache-2.0
"""

import itertools
import os
import random
import shutil
import signal
import time
import traceback
from collections import defaultdict

import pytest

from cairnlog import Outbox, Store
from cairnlog.testing import drain
from databases import new_database
from shop_with_outbox import SMALL, failing


def fields_of(name, number):
    return [
        {},
        {"delay": 0.01},
        {"priority": 2, "expires": 3600},
        {"unique_key": name},
        {"unique_key": name, "unique": "until_finished"},
        {"debounce_key": name, "delay": 0.01},
    ][number % 6]


def order(outbox, database, connection, name, number):
    database.execute(connection, "INSERT INTO orders VALUES (?)", name)
    outbox.append(connection, "mails", name, **fields_of(name, number))


def fork(work, *arguments):
    if child := os.fork():
        return child
    try:
        signal.alarm(600)
        work(*arguments)
        os._exit(0)
    except BaseException:
        traceback.print_exc()
        os._exit(1)


def prepare(path, database):
    with Store.open(path, **SMALL) as store:
        store.create_topic("mails", priorities=3)
        store.consumer("g", "mails").close()
        store.append("other", "makes the first log file")
        Outbox(store, database.connect).create_tables()


def finish(path, database, jobs):
    """Adds the jobs that are left, and checks that each order has one."""
    with Store.open(path, **SMALL) as store:
        Outbox(store, database.connect).relay()
        note = lambda job: jobs[job.message.text()].add(job.id)  # noqa: E731
        drain(store, "g", "mails", note, max_attempts=10**6, max_crashes=0)
    orders = [name for (name,) in database.run("SELECT name FROM orders")]
    assert {name: len(ids) for name, ids in jobs.items()} == dict.fromkeys(orders, 1)
    assert database.run("SELECT id FROM cairnlog_outbox") == []
    return len(orders)


@pytest.mark.parametrize("failure", ["kill", "power"])
def test_a_death_at_each_step(kind, tmp_path, failure):
    def run(path, database, last_step):
        store, steps = Store.open(path, **SMALL, flush_interval_ms=600_000), itertools.count()

        def step(_):
            if next(steps) == last_step:
                (path.parent / "durable").write_text(str(store.positions().durable_offset))
                os.kill(os.getpid(), signal.SIGKILL)

        outbox, connection = Outbox(store, lambda: failing(database, step)), failing(database, step)
        for number in range(6):
            order(outbox, database, connection, f"order-{number}", number)
        connection.commit()
        outbox.relay()
        step("end")

    counts = []
    for last_step in itertools.count():
        path, database = tmp_path / f"store{last_step}", new_database(kind, tmp_path)
        prepare(path, database)
        if (status := os.waitpid(fork(run, path, database, last_step), 0)[1]) == 0:
            break
        assert status == signal.SIGKILL
        if failure == "power":
            # The database keeps its commits, and the log loses all that was not synced.
            durable = int((tmp_path / "durable").read_text())
            with open(path / "commitlog" / ("0" * 20), "r+b") as log:
                log.seek(durable), log.write(bytes((64 << 10) - durable))
            for derived in ("consumequeue", "index", "jobtable"):
                shutil.rmtree(path / derived, ignore_errors=True)
        counts.append(finish(path, database, defaultdict(set)))
    assert set(counts) == {0, 6} and len(counts) > 25


def application(path, database):
    draw = random.Random(os.getpid())
    store, connection = Store.open(path, **SMALL), database.connect()
    with Outbox(store, database.connect) as outbox:
        for turn in itertools.count():
            for part in range(draw.randint(1, 3)):
                name = f"{os.getpid()}-{time.time_ns()}-{part}"
                order(outbox, database, connection, name, draw.randrange(6))
            connection.commit() if turn % 5 else connection.rollback()
            outbox.wake()
            time.sleep(0.002)


def relay(path, database):
    with Store.open(path, **SMALL) as store:
        outbox = Outbox(store, database.connect)
        outbox.start()
        while True:
            time.sleep(0.005)
            outbox.wake()


def worker(path, database):
    with Store.open(path, **SMALL) as store, open(path.parent / "done", "ab", 0) as done:
        for job in store.consumer("g", "mails", max_crashes=0):
            # One write of 128 bytes, which never crosses a page.
            done.write(f"{job.message.text()} {job.id}".ljust(127).encode() + b"\n")
            job.acknowledge()


@pytest.mark.parametrize("kills", [100, pytest.param(1000, marks=pytest.mark.part("databases"))])
def test_deaths_at_random(tmp_path, database, kills):
    path, draw = tmp_path / "store", random.Random(os.getenv("CAIRNLOG_SEED", "1"))
    prepare(path, database)
    roles = [application, application, relay, relay, worker]
    children = [fork(role, path, database) for role in roles]

    def kill(at):
        os.kill(children[at], signal.SIGKILL)
        return os.waitpid(children[at], 0)[1]

    try:
        for _ in range(kills):
            time.sleep(draw.uniform(0, 0.08))
            at = draw.choice([0, 1, 2, 3] * 4 + [4])
            status, children[at] = kill(at), fork(roles[at], path, database)
            assert status == signal.SIGKILL
    finally:
        statuses = {kill(at) for at in range(len(roles))}
    assert statuses == {signal.SIGKILL}
    # A server can still be committing for a client that has died.
    time.sleep(0 if database.kind == "sqlite" else 1)
    jobs = defaultdict(set)
    (tmp_path / "done").touch()
    for name, id in map(str.split, (tmp_path / "done").read_text().splitlines()):
        jobs[name].add(id)
    orders = finish(path, database, jobs)
    print(f"{orders} orders in {database.kind}, {kills} kills")
    assert orders > 0


def test_a_forked_child_has_its_own_relay_and_no_connection_of_its_parent(tmp_path, database):
    connections = []

    def connect():
        connections.append(failing(database, lambda _: None))
        connections[-1].close = lambda close=connections[-1].close: (close(), connections.pop())
        return connections[-1]

    def parent():
        with Store.open(tmp_path / "store", **SMALL) as store, Outbox(store, connect) as outbox:
            while not connections:
                time.sleep(0.01)
            assert os.waitpid(fork(child, store, outbox), 0)[1] == 0
            has_job(store, outbox)

    def child(store, outbox):
        assert not connections
        has_job(store, outbox)

    def has_job(store, outbox):
        with database.transaction() as connection:
            outbox.append(connection, "mails", "Ada")
        with store.consumer("g", "mails") as consumer:
            assert consumer.poll(1, 60)[0].acknowledge()

    prepare(tmp_path / "store", database)
    assert os.waitpid(fork(parent), 0)[1] == 0


def test_a_stopped_leader_holds_up_no_transaction(tmp_path, database):
    def lead():
        with Store.open(tmp_path / "store", **SMALL):
            (tmp_path / "leads").touch()
            time.sleep(600)

    prepare(tmp_path / "store", database)
    leader = fork(lead)
    try:
        while not (tmp_path / "leads").exists():
            time.sleep(0.01)
        with Store.open(tmp_path / "store", **SMALL) as store, database.transaction() as connection:
            outbox = Outbox(store, database.connect)
            outbox.append(connection, "mails", "Ada", priority=1)
            os.kill(leader, signal.SIGSTOP)
            outbox.append(connection, "mails", "Bob", priority=2, delay=5)
            os.kill(leader, signal.SIGCONT)
    finally:
        os.kill(leader, signal.SIGKILL)
        os.waitpid(leader, 0)
    assert len(database.run("SELECT id FROM cairnlog_outbox")) == 2
