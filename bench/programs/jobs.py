"""Measures one round of one job queue, and prints its figures as JSON. `suite/jobs.py` runs it.

    jobs.py --directory DIR [--processor N] QUEUE SECONDS

Four worker processes open the queue first, so this process is a client of cairnlog's leader. Then:

1. This process appends one job at a time for SECONDS, on processor N. The workers take none.
2. The workers finish all jobs.
3. This process appends single jobs to the idle workers.

A job only writes the time to shared memory, so that the measurement does not use the queue. The
round fails unless every job has run.
"""

import argparse
import contextlib
import json
import mmap
import multiprocessing
import os
import pathlib
import signal
import socket
import statistics
import subprocess
import sys
import time
from collections.abc import Iterator
from multiprocessing.connection import Connection
from multiprocessing.process import BaseProcess

from job_queues import APPENDFSYNC, QUEUES, REDIS_SOCKET, Cairnlog, Job, Queue
from pinning import pinned

WORKERS = 4
# Makes a job 170 bytes long.
PADDING = "x" * 140
# The backlog lasts for SECONDS if the workers finish this many jobs a second.
BACKLOG_PER_SECOND = 200_000
BATCH = 1000
# The appends before the measurement, which create the topic and its files.
WARM_UP_JOBS = 20
# The time between two jobs for idle workers, and their number for each of SECONDS.
IDLE_SECONDS, IDLE_JOBS_PER_SECOND = 0.01, 200
# After this time, the workers and the server stop by themselves.
LIFETIME_SECONDS = 60
LOOPBACK = pathlib.Path(__file__).resolve().parents[2] / "tests" / "harness" / "loopback.py"


def job(number: int) -> Job:
    return {"number": number, "padding": PADDING}


class Workers:
    """The worker processes, and the time at which each job ran."""

    def __init__(self, max_jobs: int) -> None:
        self.times = memoryview(mmap.mmap(-1, max_jobs * 8)).cast("d")
        self.processes: list[BaseProcess] = []
        self.pipes: list[Connection] = []

    def start(self, name: str) -> None:
        """Starts the workers one by one. Each opens the queue, and waits for `subscribe`."""
        for _ in range(WORKERS):
            ours, theirs = multiprocessing.Pipe()
            fork = multiprocessing.get_context("fork")
            process = fork.Process(target=self.serve, args=(name, theirs))
            process.start()
            theirs.close()
            self.processes.append(process)
            self.pipes.append(ours)
            ours.recv()

    def serve(self, name: str, pipe: Connection) -> None:
        """The main function of a worker."""
        signal.alarm(LIFETIME_SECONDS)
        queue = QUEUES[name]()
        for step in (queue.subscribe, lambda: queue.work(self.run)):
            pipe.send("ready")
            pipe.recv()
            step()

    def run(self, job: Job) -> None:
        self.times[job["number"]] = time.monotonic()

    def subscribe(self) -> None:
        for pipe in self.pipes:
            pipe.send("subscribe")
            pipe.recv()

    def work(self) -> None:
        for pipe in self.pipes:
            pipe.send("work")

    def wait(self, numbers: range) -> list[float]:
        """Waits until these jobs have run, and returns their times."""
        # The last job comes first, so that this loop does not take a processor from the workers.
        for number in reversed(numbers):
            while not self.times[number]:
                if not all(process.is_alive() for process in self.processes):
                    sys.exit(f"a worker ended before job {number} had run")
                time.sleep(0.02)
        return [self.times[number] for number in numbers]

    def close(self) -> None:
        for process in reversed(self.processes):
            process.kill()
        for process in self.processes:
            process.join()


@contextlib.contextmanager
def redis_server(appendfsync: str) -> Iterator[None]:
    """Runs a server that listens only on a Unix socket, in a network of its own."""
    command = [sys.executable, str(LOOPBACK), "timeout", "--foreground", str(LIFETIME_SECONDS)]
    command += ["redis-server", "--port", "0", "--unixsocket", REDIS_SOCKET]
    command += ["--unixsocketperm", "700", "--save", ""]
    command += ["--appendonly", "yes", "--appendfsync", appendfsync]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL) as server:
        try:
            with socket.socket(socket.AF_UNIX) as probe:
                while probe.connect_ex(REDIS_SOCKET):
                    if server.poll() is not None:
                        sys.exit(f"redis-server ended with status {server.returncode}")
                    time.sleep(0.01)
            yield
        finally:
            server.terminate()


def append_for(queue: Queue, numbers: range, seconds: float) -> tuple[int, float]:
    """Appends jobs until the time is over. Returns their number, and the jobs per second."""
    count, started = 0, time.monotonic()
    for number in numbers:
        queue.append(job(number))
        count += 1
        if time.monotonic() - started >= seconds:
            break
    return count, count / (time.monotonic() - started)


def finish(workers: Workers, count: int) -> float:
    """Lets the workers finish the backlog. Returns the jobs per second."""
    workers.subscribe()
    started = time.monotonic()
    workers.work()
    return count / (max(workers.wait(range(count))) - started)


def latencies_us(queue: Queue, workers: Workers, numbers: range) -> list[float]:
    """The time from the call that appends each job until an idle worker runs it."""
    appended = []
    for number in numbers:
        time.sleep(IDLE_SECONDS)
        appended.append(time.monotonic())
        queue.append(job(number))
    return [(ran - at) * 1e6 for ran, at in zip(workers.wait(numbers), appended, strict=True)]


def measure(name: str, seconds: float, processor: str) -> dict[str, float]:
    backlog = WARM_UP_JOBS + max(1, round(BACKLOG_PER_SECOND * seconds))
    idle_jobs = max(2, round(IDLE_JOBS_PER_SECOND * seconds))
    with contextlib.closing(Workers(backlog + idle_jobs)) as workers:
        workers.start(name)
        queue = QUEUES[name]()
        for number in range(WARM_UP_JOBS):
            queue.append(job(number))
        with pinned(processor):
            count, appended = append_for(queue, range(WARM_UP_JOBS, backlog), seconds)
        count += WARM_UP_JOBS
        # Other queues finish jobs about as fast as they append them, so their backlog is enough.
        if isinstance(queue, Cairnlog):
            for first in range(count, backlog, BATCH):
                queue.append_many([job(at) for at in range(first, min(first + BATCH, backlog))])
            count = backlog
        finished = finish(workers, count)
        waits = latencies_us(queue, workers, range(count, count + idle_jobs))
    return {
        "appended_per_second": appended,
        "finished_per_second": finished,
        "p50_us": statistics.median(waits),
        "p95_us": statistics.quantiles(waits, n=20, method="inclusive")[-1],
    }


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--directory", required=True)
    parser.add_argument("--processor", default="")
    parser.add_argument("queue", choices=QUEUES)
    parser.add_argument("seconds", type=float)
    asked = parser.parse_args()
    # The path of a Unix socket must be short.
    os.chdir(asked.directory)
    appendfsync = APPENDFSYNC.get(asked.queue)
    with redis_server(appendfsync) if appendfsync else contextlib.nullcontext():
        figures = measure(asked.queue, asked.seconds, asked.processor)
    print(json.dumps(figures), flush=True)
    # To close the store, this process would first become its leader and recover it.
    os._exit(0)


if __name__ == "__main__":
    main()
