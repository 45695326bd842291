"""Measures cold start, opening, and the memory and wake-ups of an idle store.

`cairnlog-hold` opens a store, appends, prints how long that took, and holds the store open. This
module observes the process from outside. Then it closes the store.
"""

import functools
import json
import os
import pathlib
import shutil
import signal
import subprocess
import tempfile
import time
from collections import Counter
from collections.abc import Callable

from . import figures
from .cases import Case, Context, Results
from .syncs import Result

BODY_BYTES = 1024
RECORD_BYTES = 1126
MIB = 1 << 20
# The number of files is that of a store with 50 GiB. Each file has only this size.
LARGE_FILES = {"full": 50, "quick": 20, "smoke": 4}
LARGE_SEGMENT = {"full": 64 * MIB, "quick": 16 * MIB, "smoke": 64 << 10}
REST_SECONDS = {"full": 10.0, "quick": 4.0, "smoke": 0.2}
# After this time, an idle store has flushed everything, and its threads have no more work.
SETTLE_SECONDS = {"full": 12.0, "quick": 4.0, "smoke": 0.2}
RAW_SYNCS = 20
SYNC_CALLS = "fsync,fdatasync,msync,sync_file_range,sync,syncfs"


class Held:
    """A process that holds a store open."""

    def __init__(self, context: Context, store: pathlib.Path, bytes_: int, *options: str) -> None:
        command = [str(context.binaries / "cairnlog-hold"), str(store), str(BODY_BYTES)]
        self.process = subprocess.Popen(
            [*command, str(bytes_), *options],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )
        assert self.process.stdout is not None
        line = self.process.stdout.readline()
        if not line:
            raise RuntimeError(f"{command} ended with {self.process.wait()}")
        self.said = json.loads(line)

    def status(self, thread: str = "") -> dict[str, str]:
        """The status of the process, or of one of its threads, from `/proc`."""
        place = f"/proc/{self.process.pid}/" + (f"task/{thread}/" if thread else "") + "status"
        lines = pathlib.Path(place).read_text(encoding="utf-8").splitlines()
        pairs = (line.partition(":") for line in lines)
        return {name: value.strip() for name, _, value in pairs}

    def wake_ups(self) -> Counter[str]:
        """The number of voluntary context switches of the threads, by their names."""
        counts: Counter[str] = Counter()
        for thread in os.listdir(f"/proc/{self.process.pid}/task"):
            status = self.status(thread)
            counts[status["Name"]] += int(status["voluntary_ctxt_switches"])
        return counts

    def close(self) -> None:
        """Closes the store."""
        self.process.communicate("", timeout=600)
        if self.process.returncode != 0:
            raise RuntimeError(f"cairnlog-hold ended with {self.process.returncode}")


def in_directory(measure: Callable[[Context, pathlib.Path], Result]) -> Callable[[Context], Result]:
    """Gives a measurement its own directory, which is removed afterwards."""

    @functools.wraps(measure)
    def measured(context: Context) -> Result:
        with tempfile.TemporaryDirectory(dir=context.directory) as directory:
            return measure(context, pathlib.Path(directory))

    return measured


def raw_sync_seconds(directory: pathlib.Path) -> float:
    """The median time to write and sync one record without a store."""
    record, times = b"x" * RECORD_BYTES, []
    file = os.open(directory / "raw", os.O_CREAT | os.O_RDWR)
    try:
        os.posix_fallocate(file, 0, RAW_SYNCS * RECORD_BYTES)
        os.fsync(file)
        for number in range(RAW_SYNCS):
            started = time.perf_counter()
            os.pwrite(file, record, number * RECORD_BYTES)
            os.fdatasync(file)
            times.append(time.perf_counter() - started)
    finally:
        os.close(file)
    return sorted(times)[RAW_SYNCS // 2]


@in_directory
def cold_start(context: Context, directory: pathlib.Path) -> Result:
    """Creates a store, closes it, and opens it again."""
    raw = raw_sync_seconds(directory)
    result: Result = {"raw_seconds": raw}
    for state in ("new", "closed"):
        held = Held(context, directory / "store", 0, "flush_mode=sync")
        result[f"{state}_seconds"] = held.said["first_append_seconds"]
        held.close()
    return result


@in_directory
def large_store(context: Context, directory: pathlib.Path) -> Result:
    """Fills many files, closes the store, and appends to it again. Then does the same with a store
    that has one file."""
    segment = LARGE_SEGMENT[context.amount]
    store = directory / "store"
    first = Held(
        context, store, (LARGE_FILES[context.amount] - 1) * segment, f"segment_size_bytes={segment}"
    )
    first.close()
    again = Held(context, store, 0)
    again.close()
    shutil.rmtree(store)
    small = Held(context, store, 0, f"segment_size_bytes={segment}")
    small.close()
    small = Held(context, store, 0)
    small.close()
    return {"large": again.said, "small": small.said}


def syncs_of(process: int, seconds: float) -> int | None:
    """Counts the syncs of a process for this number of seconds. Returns None if this machine cannot
    count them."""
    if shutil.which("strace") is None:
        time.sleep(seconds)
        return None
    command = ["strace", "-f", "-q", "-e", f"trace={SYNC_CALLS}", "-p", str(process)]
    with tempfile.TemporaryFile("w+") as output:
        tracer = subprocess.Popen(command, stdout=output, stderr=output)
        time.sleep(seconds)
        tracer.send_signal(signal.SIGINT)
        tracer.wait()
        output.seek(0)
        lines = output.read().splitlines()
    if any("Operation not permitted" in line for line in lines):
        return None
    return sum("sync" in line and "(" in line for line in lines)


@in_directory
def rest(context: Context, directory: pathlib.Path) -> Result:
    """Appends to a store once, and measures its memory, wake-ups and syncs while it is idle."""
    held = Held(context, directory / "store", 0)
    time.sleep(SETTLE_SECONDS[context.amount])
    resident = int(held.status()["VmRSS"].removesuffix(" kB")) * 1024
    seconds = REST_SECONDS[context.amount]
    before, started = held.wake_ups(), time.perf_counter()
    time.sleep(seconds)
    after, elapsed = held.wake_ups(), time.perf_counter() - started
    # Trace only now, because tracing itself wakes threads.
    syncs = syncs_of(held.process.pid, seconds)
    held.close()
    return {
        "resident_bytes": resident,
        "resident_bytes_before": held.said["resident_bytes_before"],
        "wake_ups": after.total() - before.total(),
        "wake_ups_by_thread": dict(after - before),
        "seconds": elapsed,
        "syncs": syncs,
    }


CASES = {
    "cold start": cold_start,
    "opening of a large store": large_store,
    "a store at rest": rest,
}

# These cases take long and do not change between rounds. With --quick, all cases have one round.
ONCE = {"opening of a large store", "a store at rest"}


def cases(context: Context) -> list[Case]:
    """All cases."""
    once = CASES.keys() if context.amount == "quick" else ONCE
    return [Case(name, measure, name, name in once) for name, measure in CASES.items()]


def start_rows(results: Results) -> list[figures.Row]:
    """The rows for a cold start and for opening existing stores."""
    cold = results["cold start"]
    raws = [result["raw_seconds"] * 1e6 for result in cold]
    made = []
    for state in ("new", "closed"):
        above = [(result[f"{state}_seconds"] - result["raw_seconds"]) * 1e6 for result in cold]
        name = f"first durable append of a {state} store, above a raw sync"
        made.append(
            figures.row(
                name, "us", above, "pwrite and fdatasync of a record", raws, {"at_most": 20_000}
            )
        )
    large = results["opening of a large store"]
    files = large[0]["large"]["files"]
    times = {
        size: [result[size]["first_append_seconds"] * 1e6 for result in large]
        for size in ("large", "small")
    }
    made.append(
        figures.row(
            f"first append after a clean close, {files} files",
            "us",
            times["large"],
            "the same with one file",
            times["small"],
            {"at_most": 100_000},
        )
    )
    return made


def rest_rows(results: Results) -> list[figures.Row]:
    """The rows for an idle store."""
    rested = results["a store at rest"]
    resident = figures.row(
        "resident memory of an idle store",
        "bytes",
        [result["resident_bytes"] for result in rested],
        "the process before it opens the store",
        [result["resident_bytes_before"] for result in rested],
        {"at_most": 20 * MIB},
    )
    wake_ups = figures.row(
        "wake-ups of an idle store",
        "wake-ups/s",
        # If there was no wake-up, count one. The true rate is lower.
        [max(result["wake_ups"], 1) / result["seconds"] for result in rested],
        "a thread that wakes up once a second",
        [1.0 for _ in rested],
        {"at_most": 5},
    )
    wake_ups["syncs"] = [result["syncs"] for result in rested]
    wake_ups["wake_ups_by_thread"] = [result["wake_ups_by_thread"] for result in rested]
    return [resident, wake_ups]


def rows(_context: Context, results: Results) -> list[figures.Row]:
    """All rows."""
    return [*start_rows(results), *rest_rows(results)]
