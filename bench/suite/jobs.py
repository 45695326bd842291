"""Measures job queues between Python processes. `bench/programs/jobs.py` describes a round.

A row compares cairnlog with the queues that survive the same failures: either a power failure, or
only the kill of a process.
"""

import dataclasses
import functools

from . import figures, peers
from .cases import Case, Context, Results, run_program
from .peers import Peer
from .syncs import Result

GROUP = "jobs"


@dataclasses.dataclass(frozen=True)
class Queue:
    """A job queue, and what it guarantees. All of them keep a job if a process is killed."""

    # The name in `bench/programs/job_queues.py`.
    word: str
    # Whether a job survives a power failure after its append has returned.
    is_durable: bool
    # Whether a job stays in the queue until its worker acknowledges it.
    acknowledges: bool = True

    def guarantee(self) -> str:
        survives = "a power failure" if self.is_durable else "a kill"
        return f"survives {survives}; {'' if self.acknowledges else 'no '}acknowledgement"


def redis(name: str) -> Peer:
    return Peer("redis", f"Redis {name}", "Python", server="redis-server")


OURS = {
    "preset `jobs`": Queue("preset", is_durable=False),
    "shared store": Queue("shared", is_durable=False),
    "durable": Queue("preset-sync", is_durable=True),
}
PEERS = {
    Peer("huey", "huey 3.6.3 without `fsync`", "Python"): Queue("huey", False, acknowledges=False),
    Peer("huey", "huey 3.6.3", "Python"): Queue("huey-sync", True, acknowledges=False),
    Peer("honker", "honker 0.2.4", "Python"): Queue("honker", False),
    redis("list"): Queue("redis-list", False, acknowledges=False),
    redis("stream"): Queue("redis-stream", False),
    redis("stream with `appendfsync always`"): Queue("redis-stream-sync", True),
}
# The name of a row, its unit, and its figure in the result of a round.
FIGURES = [
    ("a client process appends jobs", "jobs/s", "appended_per_second"),
    ("4 worker processes finish empty jobs", "jobs/s", "finished_per_second"),
    ("from an append to an idle worker, median", "us", "p50_us"),
    ("from an append to an idle worker, p95", "us", "p95_us"),
]
# A slow queue needs several times as long to finish its backlog.
MAX_SECONDS = 1.0


def measure(queue: Queue, context: Context) -> Result:
    seconds = min(context.seconds, MAX_SECONDS)
    return run_program(context, "jobs.py", [queue.word, str(seconds)], is_pinned=True)


def cases(context: Context) -> list[Case]:
    """One case for each queue."""
    own = [
        Case(f"{GROUP}: {name}", functools.partial(measure, queue), GROUP)
        for name, queue in OURS.items()
    ]
    return own + [
        peers.case(peer, GROUP, functools.partial(measure, PEERS[peer]))
        for peer in peers.present(context, PEERS)
    ]


def rows(context: Context, results: Results) -> list[figures.Row]:
    """One row for each figure and each way to use cairnlog."""
    made = []
    for title, unit, figure in FIGURES:
        for name, ours in OURS.items():
            values = [result[figure] for result in results[f"{GROUP}: {name}"]]
            row = figures.row(f"{title}: {name}", unit, values) | {"guarantee": ours.guarantee()}
            for peer in peers.present(context, PEERS):
                if PEERS[peer].is_durable == ours.is_durable:
                    theirs = results[peers.case_name(peer, GROUP)]
                    peers.add(row, peer, theirs, figure, guarantee=PEERS[peer].guarantee())
            made.append(row)
    return made
