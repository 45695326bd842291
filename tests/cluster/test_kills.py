"""Stops, pauses and kills the servers and workers of a cluster under load.

SPDX-License-Identifier: Apache-2.0
"""

import os
import random
import signal
import subprocess
import sys
import time
from collections import Counter
from pathlib import Path

import pytest

from servers import LIMIT_SECONDS, Cluster, wait_for
from stock_broker import BROKER_RELEASES


class Load:
    """Two producers and three workers."""

    def __init__(self, cluster):
        self.cluster, self.output = cluster, cluster.work / "said"
        self.producers = [self.start("produce", name) for name in "pq"]
        self.workers = [self.start("work") for _ in range(3)]

    def start(self, what, name="-"):
        command = [sys.executable, Path(__file__).with_name("load.py"), what]
        with self.output.open("a") as output, (self.cluster.work / "errors").open("a") as errors:
            return subprocess.Popen(
                [*command, self.cluster.address, name],
                stdin=subprocess.PIPE,
                stdout=output,
                stderr=errors,
            )

    def said(self, word):
        lines = (line.split() for line in self.output.read_text().splitlines())
        return Counter(job for first, job in lines if first == word)

    def proceed(self):
        """Waits until more jobs were appended and finished."""
        before = {word: self.said(word).total() for word in ("acknowledged", "finished")}
        wait_for(lambda: all(self.said(word).total() >= had + 12 for word, had in before.items()))

    def replace_worker(self, index):
        self.end([self.workers[index]])
        self.workers[index] = self.start("work")

    def end(self, processes):
        early = [process.poll() for process in processes]
        for process in processes:
            process.kill()
            process.communicate()
        assert early == [None] * len(early), (self.cluster.work / "errors").read_text()[-3000:]


def restart(server, how, load):
    server.process.send_signal(how)
    server.process.wait(LIMIT_SECONDS)
    load.proceed()
    server.start()
    server.wait_until_started()


def pause(process, seconds):
    process.send_signal(signal.SIGSTOP)
    time.sleep(seconds)
    process.send_signal(signal.SIGCONT)


@pytest.mark.parametrize("release", BROKER_RELEASES)
def test_no_acknowledged_job_is_lost(release, tmp_path):
    draw = random.Random(os.getenv("CAIRNLOG_SEED", "1"))
    with Cluster(tmp_path, release, name_servers=2) as cluster:
        masters = [cluster.add_broker(name, brokerRole="SYNC_MASTER") for name in "ab"]
        slaves = [cluster.add_broker(name, brokerRole="SLAVE", brokerId=1) for name in "ab"]
        cluster.wait_for_masters(2)
        with cluster.open() as store:
            store.create_topic("jobs", 2)
        load = Load(cluster)
        events = [
            lambda: restart(masters[0], signal.SIGKILL, load),
            lambda: restart(masters[1], signal.SIGTERM, load),
            lambda: restart(masters[1], signal.SIGKILL, load),
            lambda: restart(slaves[0], signal.SIGKILL, load),
            lambda: restart(cluster.servers[0], signal.SIGKILL, load),
            lambda: pause(masters[0].process, 12),
            lambda: pause(load.workers[0], 12),
        ]
        draw.shuffle(events)
        try:
            for event in events:
                load.proceed()
                event()
                # Otherwise the next event can leave a new worker without any master.
                cluster.wait_for_masters(2)
                load.proceed()
                load.replace_worker(draw.randrange(3))
            load.end(load.producers)
            deadline = time.monotonic() + LIMIT_SECONDS
            while missing := load.said("acknowledged").keys() - load.said("finished").keys():
                assert time.monotonic() < deadline, f"{len(missing)}: {sorted(missing)[:30]}"
                time.sleep(1)
            load.end(load.workers)
        finally:
            for process in load.producers + load.workers:
                process.kill()
                process.wait()
                process.stdin.close()
    acknowledged, finished, refused = map(load.said, ("acknowledged", "finished", "refused"))
    assert not refused.keys() & finished.keys()
    repeated = finished.total() - len(finished)
    print(f"{len(acknowledged)} acknowledged, {len(refused)} refused, {repeated} repeated")
