"""Measures other stores with the same work as `appends`, in the same rounds.

`bench/peers/build.sh` builds the programs. A store that is not built or does not run has no row. A
remark in the report gives the reason.
"""

from __future__ import annotations

import dataclasses
import functools
import pathlib
import subprocess
import sys
import tempfile

from . import appends, figures, syncs
from .appends import Work
from .cases import Case, Context, Results

SUITE = pathlib.Path(__file__).resolve().parent
JVM_OPTIONS = SUITE.parent / "java-peers" / "jvm.options"
JAVA_MAIN = "io.cairnlog.peers.JavaPeers"
# How long a store appends in a round, in seconds.
SECONDS = 1.0
# After these rounds, a store goes on only if it has reached this share of the fastest other one.
ROUNDS_OF_ALL, LEAST_SHARE = 2, 0.7

ASYNC = [Work("async", 1024, 1), Work("async", 100, 1)]
WAITERS = [Work("sync", 1024, threads) for threads in (1, 16, 64, 128)]
INFLIGHT = [Work("sync", 1024, 1, 512)]

# How many times as fast as the fastest other store cairnlog should be, and what limits it.
TARGETS = {
    WAITERS[0]: (1.05, "each append is one write and one sync of the device"),
    WAITERS[1]: (1.8, "the sync of the device"),
    WAITERS[2]: (1.3, "waking 64 threads takes as long as the sync"),
    WAITERS[3]: (1.3, "waking 128 threads takes longer than the sync"),
    INFLIGHT[0]: (5, "the sync of the device"),
    ASYNC[0]: (2, "fresh memory, which the kernel fills with zeros"),
    ASYNC[1]: (1, "fresh memory: a record has 216 bytes"),
}


@dataclasses.dataclass(frozen=True)
class Peer:
    """Another store, and the work that it can do."""

    # The name for the programs.
    word: str
    # The name for people, with the version.
    name: str
    works: list[Work]
    java: bool = False


PEERS = [
    Peer(
        "rocketmq",
        "RocketMQ 5.3.3 (Java)",
        ASYNC + WAITERS + INFLIGHT,
        java=True,
    ),
    Peer(
        "chronicle",
        "Chronicle Queue 5.27ea11 (Java)",
        ASYNC + WAITERS[:1],
        java=True,
    ),
    Peer("raft-engine", "raft-engine 0.4.2", ASYNC + WAITERS),
    Peer("rocksdb", "RocksDB 11.8.1", ASYNC + WAITERS),
    Peer("okaywal", "okaywal 0.3.1", WAITERS),
    Peer("walrus", "walrus-rust 0.2.0", ASYNC + WAITERS),
    Peer("fjall", "fjall 3.1.13", ASYNC + WAITERS),
    Peer("rocketmq", "rocketmq-store 1.0.0 (Rust)", ASYNC + WAITERS),
]


def built(context: Context) -> list[Peer]:
    """The stores whose program is built."""
    have = {False: rust_program(context), True: context.peers / "java" / "classes"}
    return [peer for peer in PEERS if have[peer.java].exists()]


def rust_program(context: Context) -> pathlib.Path:
    """The program that measures the stores in Rust."""
    return context.peers / "release" / "peer-bench"


def command(context: Context, peer: Peer, work: Work, directory: str, seconds: float) -> list[str]:
    """The command that measures a store."""
    if peer.java:
        path = f"{context.peers}/java/classes:{context.peers}/java/lib/*"
        # RocketMQ listens on all addresses. This script runs it so that no other machine can reach
        # it.
        alone = [sys.executable, str(SUITE.parents[1] / "tests" / "loopback.py")]
        words = [*alone, "java", f"@{JVM_OPTIONS}", "-cp", path, JAVA_MAIN]
    else:
        words = [str(rust_program(context))]
    words += ["--peer", peer.word, *work.arguments(), "--seconds", str(seconds)]
    return [*words, directory]


def measure(peer: Peer, work: Work, context: Context) -> dict:
    """Measures one round of one store. If it fails, the result has only `failure`, the reason."""
    # If a program is killed, it leaves its files behind.
    with tempfile.TemporaryDirectory(prefix="peer-", dir=context.directory) as directory:
        words = functools.partial(command, context, peer, work, directory)
        try:
            return syncs.measured(context.counter, words, min(SECONDS, context.seconds))
        except subprocess.TimeoutExpired:
            failure = f"did not end within {syncs.TIMEOUT_SECONDS} s"
        except subprocess.CalledProcessError as error:
            failure = (error.stderr.strip().splitlines() or [str(error)])[0]
    return {"failure": failure}


def case_name(peer: Peer, work: Work) -> str:
    """The name of the case for this store and work."""
    return f"{peer.name}: {work}"


def is_close(peer: Peer, work: Work, results: Results) -> bool:
    """Whether a store may be the fastest other one for this work."""

    def best(one: Peer) -> float:
        rounds = results.get(case_name(one, work), [])[:ROUNDS_OF_ALL]
        return max((result.get("messages_per_second", 0) for result in rounds), default=0)

    is_new = len(results[case_name(peer, work)]) < ROUNDS_OF_ALL
    return is_new or best(peer) >= LEAST_SHARE * max(map(best, PEERS))


def cases(context: Context) -> list[Case]:
    """One case for each store and each work that it can do, in the group of that work."""
    return [
        dataclasses.replace(
            appends.case(case_name(peer, work), functools.partial(measure, peer, work), work),
            goes_on=functools.partial(is_close, peer, work),
        )
        for peer in built(context)
        for work in peer.works
        if work in appends.works(context)
    ]


def pairs(peer: Peer, work: Work, results: Results) -> list[tuple[dict, dict]]:
    """The rounds of cairnlog and of the other store, without those in which that store failed."""
    both = zip(results[str(work)], results[case_name(peer, work)], strict=False)
    return [(ours, theirs) for ours, theirs in both if "failure" not in theirs]


def rows(context: Context, results: Results) -> list[dict]:
    """One row for each work and store. Only the fastest store of each work has a target."""
    found = []
    for work in appends.works(context):
        able = [peer for peer in built(context) if work in peer.works]
        rounds = {peer.name: (peer, pairs(peer, work, results)) for peer in able}
        made = [row(peer, work, both) for peer, both in rounds.values() if both]
        fastest = max(made, key=lambda one: one["value"]["median"], default=None)
        if fastest and work in TARGETS:
            least, limit = TARGETS[work]
            fastest["target"], fastest["limit"] = {"ratio_at_least": least}, limit
            fastest["met"] = fastest["ratio"]["median"] >= least
        found += made
    return found


def row(peer: Peer, work: Work, rounds: list[tuple[dict, dict]]) -> dict:
    """The row for one store and one work. The value is the rate of that store. In place of a floor,
    the row has the rate of cairnlog. The ratio says how many times as fast cairnlog is."""
    theirs = [theirs for _, theirs in rounds]
    ours_rates = [ours["messages_per_second"] for ours, _ in rounds]
    rates = [theirs["messages_per_second"] for theirs in theirs]
    judged = figures.row(
        case_name(peer, work),
        "records/s",
        ours_rates,
        "cairnlog",
        rates,
        None,
    )
    return judged | {
        "value": judged["floor"],
        "floor": judged["value"],
        "peer": peer.name,
        "work": str(work),
        "latency": figures.latency(theirs),
        "syncs_per_record": syncs.per_record(theirs),
    }


def remarks(context: Context, results: Results) -> list[str]:
    """The stores that are not built or failed, with the reason."""
    have = built(context)
    missing = [f"{peer.name} is not built." for peer in PEERS if peer not in have]
    failures = {
        f"{case.name}: {result['failure']}"
        for case in cases(context)
        for result in results[case.name]
        if "failure" in result
    }
    return missing + sorted(failures)
