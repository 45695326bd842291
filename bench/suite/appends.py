"""Measures appends of threads: with `cairnlog bench`, which measures their baseline in turn with
them, and with the same work for other stores."""

import dataclasses
import functools
import re
import subprocess
import sys
import tempfile

from . import figures, peers, syncs
from .cases import PROGRAMS, ROOT, Case, Context, Results
from .compiling import compiled
from .peers import Peer
from .syncs import Result

ASYNC_FLOOR = "copy the record and compute its CRC, into a mapped, touched file"
SYNC_FLOOR = "a bare group commit over zeros"
GROWING_FLOOR = "the same, and it writes its zeros while it is measured"
GROWING_RATE = "growing_floor_messages_per_second"
# The longest time for which another store appends in a round, in seconds.
PEER_SECONDS = 1.0


@dataclasses.dataclass(frozen=True)
class Work:
    """One kind of appends to measure."""

    mode: str
    # The size of a body in bytes.
    size: int
    threads: int
    # The number of appends that each thread has in flight.
    inflight: int = 1
    # The megabytes of each burst. 0 for appends without pauses.
    burst_mb: int = 0

    def __str__(self) -> str:
        name = "durable appends" if self.mode == "sync" else "appends without a sync"
        name += f", {self.threads} threads" if self.threads > 1 else ", 1 thread"
        name += f" with {self.inflight} in flight" if self.inflight > 1 else ""
        name += f", bursts of {self.burst_mb} MB" if self.burst_mb else ""
        return name + (f", {self.size} bytes" if self.size != 1024 else "")

    def arguments(self) -> list[str]:
        """The arguments for `cairnlog bench`, and for the programs that measure other stores."""
        words = ["--json", "--mode", self.mode, "--size", str(self.size)]
        words += ["--burst", str(self.burst_mb * 10**6)] if self.burst_mb else []
        return words + ["--threads", str(self.threads), "--inflight", str(self.inflight)]


WAITERS = [Work("sync", 1024, threads) for threads in (1, 16, 64, 128)]
BURSTS = [Work("sync", 1024, 64, burst_mb=20)]
INFLIGHT = [Work("sync", 1024, 1, 512)]
ASYNC = [Work("async", 1024, 1), Work("async", 100, 1)]
WORKS = [*WAITERS, *BURSTS, *INFLIGHT, *ASYNC, Work("async", 1024, 2)]
# What is measured with syncs of another length.
GROUPED = [Work("sync", 1024, 64), *INFLIGHT]
# What is also measured in other languages, and their programs.
IN_BINDINGS = Work("sync", 1024, 64)
BINDINGS = {f"{IN_BINDINGS} in Java": "Durable.java"}

# The other stores, and the work that each can do.
PEERS = {
    Peer("rocketmq", "RocketMQ 5.5.1", "Java"): ASYNC + WAITERS + INFLIGHT,
    peers.CHRONICLE: ASYNC + WAITERS[:1],
    Peer("raft-engine", "raft-engine 0.4.2", "Rust"): ASYNC + WAITERS + BURSTS,
    Peer("okaywal", "okaywal 0.3.1", "Rust"): WAITERS + BURSTS,
}


def works(context: Context) -> list[Work]:
    """The kinds of appends that this run measures."""
    known = GROUPED if context.has_slow_syncs else WORKS
    return [work for work in known if re.search(context.work, str(work))]


def peers_for(context: Context, work: Work) -> list[Peer]:
    return [peer for peer in peers.present(context, PEERS) if work in PEERS[peer]]


def command(context: Context, work: Work, words: list[str], thread: str) -> syncs.Command:
    """The command that runs a program for some seconds. If only one thread appends, it is pinned.
    `thread` is its name."""
    if work.threads == 1 and context.processor is not None:
        pin = [sys.executable, str(PROGRAMS / "pinning.py"), str(context.processor), thread]
        words = [*pin, *words]
    words = [*words, *work.arguments(), "--seconds"]
    return lambda seconds: [*words, str(seconds)]


def measure(work: Work, context: Context) -> Result:
    """Measures one round of cairnlog. A single appender is the main thread."""
    words = [str(context.binaries / "cairnlog"), "bench", str(context.directory)]
    floors = ["--floor"]
    floors += ["--growing-floor"] if work.mode == "sync" else []
    with_floor = command(context, work, [*words, *floors], "cairnlog")
    if work.mode == "async":
        return syncs.measured(context.counter, with_floor, context.seconds)
    result = syncs.printed(with_floor(context.seconds))
    if context.counter is None:
        return result
    # The baseline syncs, too, so the syncs are counted in a run without it.
    alone = command(context, work, words, "cairnlog")
    return result | syncs.counted(*context.counter.run(alone(syncs.BRIEF_SECONDS)))


def measure_binding(source: str, context: Context) -> Result:
    """Measures one round of `IN_BINDINGS` with a program of `bench/languages`."""
    with tempfile.TemporaryDirectory(dir=context.directory) as directory:
        words = [directory, str(IN_BINDINGS.threads), str(context.seconds)]
        program = [*compiled(context, ROOT / "bench" / "languages" / source), *words]
        done = subprocess.run(program, capture_output=True, text=True, check=True)
    return {"messages_per_second": float(done.stdout)}


def measure_peer(peer: Peer, work: Work, context: Context) -> Result:
    """Measures one round of another store."""
    words = [str(peers.rust_program(context))]
    if peer.language == "Java":
        # RocketMQ listens on all addresses. This script lets no other machine reach it.
        alone = [sys.executable, str(ROOT / "tests" / "harness" / "loopback.py")]
        words = [*alone, *peers.java(context, "JavaPeers")]
    # If a program is killed, it leaves its files behind.
    with tempfile.TemporaryDirectory(prefix="peer-", dir=context.directory) as directory:
        words += [directory, "--peer", peer.word]
        program = command(context, work, words, "measuring")
        return syncs.measured(context.counter, program, min(PEER_SECONDS, context.seconds))


def cases(context: Context) -> list[Case]:
    """For each work, one case for cairnlog and one for each store that can do it."""
    made = []
    for work in works(context):
        own = Case(str(work), functools.partial(measure, work), str(work))
        others = [
            peers.case(peer, str(work), functools.partial(measure_peer, peer, work))
            for peer in peers_for(context, work)
        ]
        # Syncs can stall in the seconds after much memory was touched and freed.
        memory = work.mode == "async"
        for case in (own, *peers.only_the_fastest(others)):
            made.append(dataclasses.replace(case, memory=memory))
        if work == IN_BINDINGS:
            made += [
                Case(name, functools.partial(measure_binding, source), str(work))
                for name, source in BINDINGS.items()
            ]
    return made


def details(rounds: list[Result]) -> figures.Row:
    return {"latency": figures.latency(rounds), "syncs_per_record": syncs.per_record(rounds)}


def row(context: Context, work: Work, results: Results) -> figures.Row:
    """The row for all rounds of one work."""
    rounds = results[str(work)]
    made = figures.row(
        str(work),
        "records/s",
        [result["messages_per_second"] for result in rounds],
        ASYNC_FLOOR if work.mode == "async" else SYNC_FLOOR,
        [result["floor_messages_per_second"] for result in rounds],
    )
    if growing := [result[GROWING_RATE] for result in rounds if GROWING_RATE in result]:
        made["growing_floor"] = figures.comparison(
            GROWING_FLOOR, made["unit"], made["values"], growing
        )
    for peer in peers_for(context, work):
        theirs = results[peers.case_name(peer, str(work))]
        if passed := [result for result in theirs if "failure" not in result]:
            peers.add(made, peer, theirs, "messages_per_second", **details(passed))
    return made | details(rounds)


def binding_row(name: str, results: Results) -> figures.Row:
    """The row for another language. It has the baseline of Rust in the same rounds."""
    rates = [result["messages_per_second"] for result in results[name]]
    floors = [result["floor_messages_per_second"] for result in results[str(IN_BINDINGS)]]
    return figures.row(name, "records/s", rates, SYNC_FLOOR, floors)


def rows(context: Context, results: Results) -> list[figures.Row]:
    """One row for each work, and for each other language."""
    made = [row(context, work, results) for work in works(context)]
    return made + [binding_row(name, results) for name in BINDINGS if name in results]
