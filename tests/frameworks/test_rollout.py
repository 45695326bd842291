"""Rolls two versions of a program with tasks forward and back, under load.

The new version adds an argument, a field, a task and a schedule. No task has a retry, so one failed
attempt makes a dead letter.
"""

import json
import os
import random
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

import cairnlog
from real_workers import MAX_SECONDS, until

JOBS_PER_STEP = 30
OLD = """
import dataclasses, os, time
import cairnlog

tasks = cairnlog.Tasks("store")
# The result must not depend on the speed of the machine.
cairnlog.tasks._listener._UNKNOWN_NAME_SECONDS = 86400

@dataclasses.dataclass
class Order:
    number: int

@tasks.task(max_retries=0)
def pay(order: Order) -> list[int]:
    time.sleep(0.02)
    return [order.number, 0, 0]

tasks.task(pay.__wrapped__, name="limited", time_limit="1h", max_retries=0)

@tasks.task(max_retries=0)
def export() -> bool:
    while not os.path.exists("end"):
        time.sleep(0.05)
    return True

@tasks.task
def report(): ...
"""
NEW = (
    OLD.replace("number: int", "number: int\n    discount: int = 0")
    .replace("order: Order", "order: Order, tip: int = 0")
    .replace("0, 0]", "order.discount, tip]")
    .replace("@tasks.task\n", "@tasks.periodic('1h')\n")
    + "tasks.task(pay.__wrapped__, name='added', max_retries=0)"
)


class Fleet:
    def __init__(self, store, chance, stack):
        self.store, self.chance, self.stack = store, chance, stack
        self.workers = []
        # A slow machine must not get more jobs.
        self.allowed_jobs = threading.Semaphore(0)

    def start(self, version):
        log = Path(f"{version}-{self.chance.getrandbits(32)}.log")
        command = [sys.executable, "-m", "cairnlog", "worker", version, "--threads", "3"]
        with log.open("w") as file:
            process = self.stack.enter_context(subprocess.Popen(command, stderr=file))
        self.stack.callback(process.kill)
        until(lambda: "threads run the tasks" in log.read_text())
        self.workers.append((process, log))
        self.allowed_jobs.release(JOBS_PER_STEP)

    def stop_oldest(self):
        process, log = self.workers.pop(0)
        self.allowed_jobs.release(JOBS_PER_STEP)
        time.sleep(self.chance.uniform(0, 0.3))
        process.terminate()
        until(lambda: process.poll() is not None or "waiting for running" in log.read_text())
        self.chance.choice([process.kill, process.kill, process.terminate])()
        process.wait(MAX_SECONDS)

    def roll(self, before, after):
        """A worker of the version before restarts at some point."""
        starts = [after, after]
        starts.insert(self.chance.randint(1, 2), before)
        for version in starts:
            self.start(version)
            if version == before:
                self.workers.insert(0, self.workers.pop())
                time.sleep(self.chance.uniform(1, 2))
            if len(self.workers) > 3:
                self.stop_oldest()
        self.stop_oldest()


def produce(store, chance, allowed_jobs, stopped):
    expected = {}
    while not stopped.wait(0.01):
        if not allowed_jobs.acquire(blocking=False):
            continue
        number, discount, tip = len(expected), chance.randrange(2), chance.randrange(2)
        order = {"number": number} | ({"discount": discount} if discount else {})
        body = {"order": order} | ({"tip": tip} if tip else {})
        id = store.append(chance.choice(["pay", "pay", "limited", "added"]), body).id
        expected[id] = [number, discount, tip]
    return expected


def test_no_deployment_harms_a_job(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("old.py").write_text(OLD)
    Path("new.py").write_text(NEW)
    seed = int(os.environ.get("CAIRNLOG_SEED", "1"))
    stopped = threading.Event()
    options = {"preset": "jobs", "page_cache_busy_timeout_ms": MAX_SECONDS * 1000}
    with cairnlog.Store.open("store", **options) as store, ExitStack() as stack:
        fleet = Fleet(store, random.Random(seed), stack)
        fleet.start("old")
        fleet.start("old")
        long_job = store.append("export", {}).id
        threads = stack.enter_context(ThreadPoolExecutor())
        load = threads.submit(produce, store, random.Random(seed), fleet.allowed_jobs, stopped)
        stack.callback(stopped.set)
        for before, after in [("old", "new"), ("new", "old")] * 2 + [("old", "new")]:
            fleet.roll(before, after)
            until(lambda after=after: bool(store.series("report")) == (after == "new"))
        stopped.set()
        for id, result in load.result().items():
            assert json.loads(store.result("tasks", id, MAX_SECONDS)) == result
        assert store.job("tasks", long_job).crashes == 0
        Path("end").touch()
        assert store.result("tasks", long_job, MAX_SECONDS) == b"true"
