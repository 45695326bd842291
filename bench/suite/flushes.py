"""Measures an append and then a flush with default options, as in the README's first program.

The floor is the same program with `flush_mode=sync`. The other stores always run from C.
"""

import dataclasses
import functools

from . import device, figures, loads, peers
from .cases import Case, Context, Results
from .loads import Load, Program
from .peers import Peer
from .syncs import Result

RATE = "messages_per_second"
SYNC_MODE = "flush_mode=sync"
PEERS = [
    peers.system_library("sqlite", "SQLite", "sqlite3"),
    peers.system_library("rocksdb", "RocksDB", "rocksdb"),
    Peer("file", "a plain file", "C"),
]
PROGRAMS = {"C": loads.in_c, "Python": loads.in_python, "Java": loads.in_java}
# The length of the warm-up, relative to the measurement. Java compiles its code in this time.
WARM_UP = {"C": 0.2, "Python": 0.2, "Java": 2.0}


@dataclasses.dataclass(frozen=True)
class Work:
    """One load, and the languages in which cairnlog runs it."""

    title: str
    load: Load
    languages: tuple[str, ...] = ("C",)

    @property
    def group(self) -> str:
        return f"append and flush, {self.title}"

    @property
    def has_floor(self) -> bool:
        """With `flush_mode=sync`, a program cannot flush only some messages."""
        return self.load.flush_every == 1

    def name(self, language: str, options: str = "") -> str:
        return f"{self.group}, {language}" + (f", {options}" if options else "")


WORKS = [
    Work("100 bytes", Load(100, flush_every=1), tuple(PROGRAMS)),
    Work("1 KiB, 4 threads", Load(1024, threads=4, flush_every=1)),
    Work("1 KiB, 64 threads", Load(1024, threads=64, flush_every=1)),
    Work("64 KiB", Load(65_536, flush_every=1)),
    Work("100 messages of 200 bytes in a flush", Load(200, flush_every=100)),
]


def measure(context: Context, program: Program, language: str, load: Load) -> Result:
    warm_up_seconds = WARM_UP[language] * context.seconds
    load = dataclasses.replace(load, warm_up_seconds=warm_up_seconds, seconds=context.seconds)
    return loads.measure(context, program.pinned(context) if load.threads == 1 else program, load)


def measure_own(work: Work, language: str, options: str, context: Context) -> Result:
    load = dataclasses.replace(work.load, options=options)
    return measure(context, PROGRAMS[language](context), language, load)


def measure_peer(work: Work, peer: Peer, context: Context) -> Result:
    flags = peers.pkg_config(peer.library, "--libs", "--cflags-only-I") if peer.library else []
    return measure(context, loads.in_c(context, peer.word, *flags), "C", work.load)


def cases(context: Context) -> list[Case]:
    """For each work, one case for each language, for its floor, and for each other store."""
    made = []
    for work in WORKS:
        for language in work.languages:
            for options in ["", SYNC_MODE] if work.has_floor else [""]:
                own = functools.partial(measure_own, work, language, options)
                made.append(Case(work.name(language, options), own, work.group))
        for peer in peers.present(context, PEERS):
            made.append(peers.case(peer, work.group, functools.partial(measure_peer, work, peer)))
    return made


def details(context: Context, rounds: list[Result]) -> figures.Row:
    names = ["p99_us", "device_bytes"] if device.is_counted(context.directory) else ["p99_us"]
    return {name: figures.spread([result[name] for result in rounds]) for name in names}


def row(context: Context, work: Work, language: str, results: Results) -> figures.Row:
    """The rate, with the p99 and the device's bytes of each store."""
    rounds = results[work.name(language)]
    floors = results[work.name(language, SYNC_MODE)] if work.has_floor else []
    made = figures.row(
        work.name(language),
        "messages/s",
        [result[RATE] for result in rounds],
        SYNC_MODE,
        [result[RATE] for result in floors],
        {"ratio_at_least": 0.9} if floors else None,
    )
    if floors:
        made["floor"] |= details(context, floors)
    for peer in peers.present(context, PEERS):
        theirs = results[peers.case_name(peer, work.group)]
        if passed := [result for result in theirs if "failure" not in result]:
            peers.add(made, peer, theirs, RATE, **details(context, passed))
    place = {"table": "flushes", "title": f"{work.title}, {language}"}
    return made | details(context, rounds) | place


def rows(context: Context, results: Results) -> list[figures.Row]:
    """One row for each work and language."""
    return [row(context, work, language, results) for work in WORKS for language in work.languages]
