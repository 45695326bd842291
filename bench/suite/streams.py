"""Measures a stream of small messages in each language: the delay from an append to a reader in
another process. For Java and Python, it also measures both rates beside other stores.

    PROGRAM STORE WORK DIRECTORY COUNT INTERVAL_NS

The programs are in `bench/languages`. Bodies have 100 bytes, and begin with a number. Nothing waits
for a sync. STORE is `cairnlog`, or the name of another store.

| WORK | Does | Prints |
|---|---|---|
| `append`, `read` | COUNT messages, after a quarter as many | their time, in nanoseconds |
| `send` | COUNT appends at the interval | when each one returned, after it was due |
| `spin` | reads these in another process | when each one arrived, after its append began |

The last two first pass one message, and print `ready`. `send` then waits for the end of its input.
"""

import functools
import re
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager

from . import figures, peers
from .cases import ROOT, Case, Context, Results
from .compiling import compiled
from .peers import CHRONICLE, JVM_OPTIONS, Peer
from .syncs import TIMEOUT_SECONDS, Result

SOURCES = ROOT / "bench" / "languages"
IN_PYTHON = [Peer("sqlite", "SQLite", "Python's standard library"), Peer("lmdb", "LMDB", "Python")]
PEERS = [CHRONICLE, *IN_PYTHON]
GROUP = "a stream"
# The name in a row, the language, and the argument STORE of its program.
WAYS = [
    ("Java", "Java", "cairnlog"),
    ("Java without allocation", "Java", "cursor"),
    ("C", "C", "cairnlog"),
    ("Python", "Python", "cairnlog"),
    ("Python, only contents", "Python", "contents"),
    ("Rust", "Rust", "cairnlog"),
]
# The name of each figure, and its unit.
RATES = {"appends": "messages/s", "reads in another process": "messages/s"}
DELAYS = {
    "from an append to a spinning reader, median": "us",
    "from an append to a spinning reader, p99": "us",
    "an append at a steady rate, p99": "us",
    "an append at a steady rate, p99.99": "us",
}
# The messages for a rate. Python takes a quarter, and its other stores a twentieth.
MESSAGES = {"full": 4_000_000, "quick": 4_000_000, "smoke": 4000}
# For how long messages are sent. The first half is a warm-up.
SECONDS = {"full": 8, "quick": 4, "smoke": 0.02}
TO_READER_NS, STEADY_NS = 100_000, 50_000


def figures_of(language: str) -> dict[str, str]:
    """The part `calls` has the rates of C and Rust."""
    return RATES | DELAYS if language in ("Java", "Python") else DELAYS


def command_of(language: str, context: Context) -> list[str]:
    if language == "Java":
        java, *options, classes, main = compiled(context, SOURCES / "Stream.java")
        others = f"{context.peers}/java/classes:{context.peers}/java/lib/*"
        return [java, f"@{JVM_OPTIONS}", *options, f"{classes}:{others}", main]
    if language == "C":
        return compiled(context, SOURCES / "stream.c")
    if language == "Rust":
        return [str(context.binaries / "cairnlog-stream")]
    path = f"PYTHONPATH={context.package}:{context.peers / 'python'}"
    return ["env", path, sys.executable, str(SOURCES / "stream.py")]


@contextmanager
def started(command: list[str]) -> Iterator[subprocess.Popen[str]]:
    pipe = subprocess.PIPE
    with subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=pipe, text=True) as process:
        try:
            yield process
        finally:
            process.kill()


def await_ready(process: subprocess.Popen[str]) -> None:
    assert process.stdout
    if "ready\n" not in iter(process.stdout.readline, ""):
        times_of(process)


def times_of(process: subprocess.Popen[str]) -> list[int]:
    """Ends the input of a program, and returns what it prints. A store can print its own lines."""
    output, errors = process.communicate(timeout=TIMEOUT_SECONDS)
    if process.returncode != 0:
        raise subprocess.CalledProcessError(process.returncode, process.args, output, errors)
    return [int(line) for line in output.splitlines() if line.isdigit()]


def quantiles_us(times: list[int], *parts: float) -> list[float]:
    later = sorted(times[len(times) // 2 :])
    return [later[int(len(later) * part)] / 1000 for part in parts]


def measure(language: str, store: str, context: Context) -> Result:
    """Measures one round of all figures."""
    program = [*command_of(language, context), store]
    part = 1 if language != "Python" else 4 if store in ("cairnlog", "contents") else 20
    count = MESSAGES[context.amount] // part

    def command(work: str, directory: str, interval_ns: int = 0) -> list[str]:
        number = int(SECONDS[context.amount] * 1e9) // interval_ns if interval_ns else count
        return [*program, work, f"{directory}/store", str(number), str(interval_ns)]

    found: list[float] = []
    with tempfile.TemporaryDirectory(dir=context.directory) as directory:
        for work in ("append", "read") if "appends" in figures_of(language) else ():
            with started(command(work, directory)) as process:
                found.append(count * 1e9 / times_of(process)[0])
    with (
        tempfile.TemporaryDirectory(dir=context.directory) as directory,
        started(command("send", directory, TO_READER_NS)) as sender,
    ):
        await_ready(sender)
        with started(command("spin", directory, TO_READER_NS)) as reader:
            await_ready(reader)
            times_of(sender)
            found += quantiles_us(times_of(reader), 0.5, 0.99)
    with (
        tempfile.TemporaryDirectory(dir=context.directory) as directory,
        started(command("send", directory, STEADY_NS)) as sender,
    ):
        found += quantiles_us(times_of(sender), 0.99, 0.9999)
    return dict(zip(figures_of(language), found, strict=True))


def ways(context: Context) -> list[tuple[str, str, str]]:
    return [way for way in WAYS if re.search(context.work, way[0])]


def others(context: Context, language: str) -> list[Peer]:
    return peers.present(context, PEERS if language == "Python" else [CHRONICLE])


def cases(context: Context) -> list[Case]:
    """One case for each way, and for each other store."""
    made = [
        Case(f"{GROUP}: {name}", functools.partial(measure, language, store), GROUP, memory=True)
        for name, language, store in ways(context)
    ]
    for peer in dict.fromkeys(it for way in ways(context) for it in others(context, way[1])):
        language = "Java" if peer is CHRONICLE else "Python"
        case = peers.case(peer, GROUP, functools.partial(measure, language, peer.word))
        made.append(Case(case.name, case.measure, GROUP, memory=True))
    return made


def rows(context: Context, results: Results) -> list[figures.Row]:
    """One row for each way and figure."""
    made = []
    for name, language, _ in ways(context):
        for figure, unit in figures_of(language).items():
            values = [result[figure] for result in results[f"{GROUP}: {name}"]]
            made.append(figures.row(f"{name}: {figure}", unit, values))
            for peer in others(context, language):
                peers.add(made[-1], peer, results[peers.case_name(peer, GROUP)], figure)
    return made
