"""Runs the programs of `bench/loads`, for the parts `flushes`, `wear` and `costs`.

A program gets the path of its store, and each field of `Load` as NAME=VALUE. It has three steps:

1. It appends 32 MB, flushes them, warms up, and prints `ready`.
2. It runs the load, and prints `done`.
3. It closes the store, and prints `messages`, `seconds` and the flushes' `p99_us` as JSON. In C, it
   adds `closing_us`, and the `processor_us` of all threads in the last two steps.

Between the steps, it waits for an empty line or the end of its input. The programs in Python and
Java flush each message on one thread, so they read only the size, the options and the durations.
"""

import contextlib
import dataclasses
import json
import os
import pathlib
import signal
import subprocess
import sys
import tempfile
import threading
from collections.abc import Iterator

from . import device, syncs
from .cases import PROGRAMS, ROOT, Context
from .compiling import compiled
from .syncs import Result

SOURCES = ROOT / "bench" / "loads"
# Linux cuts the name of a thread to this length.
THREAD_NAME_LENGTH = 15


@dataclasses.dataclass(frozen=True)
class Load:
    """The messages that a program appends."""

    # The size of a body in bytes.
    size: int
    options: str = ""
    threads: int = 1
    # The messages go to these topics in turn.
    topics: int = 1
    has_key: bool = False
    has_tag_and_property: bool = False
    # A thread flushes after this many messages. With 0, it never does.
    flush_every: int = 0
    # The time from one message to the next. With 0, there are no pauses.
    interval_seconds: float = 0
    # These durations apply only to a load with flushes or pauses.
    warm_up_seconds: float = 0
    seconds: float = 0
    # For each thread.
    max_messages: int = sys.maxsize


@dataclasses.dataclass(frozen=True)
class Program:
    """A program that runs loads."""

    words: list[str]
    # The name of the first thread that appends.
    thread: str

    def pinned(self, context: Context) -> Program:
        if context.processor is None:
            return self
        pin = [sys.executable, str(PROGRAMS / "pinning.py"), str(context.processor), self.thread]
        return Program([*pin, *self.words], self.thread)


def in_c(context: Context, store: str = "cairnlog", *flags: str) -> Program:
    driver = str(SOURCES / "driver.c")
    return Program(compiled(context, SOURCES / f"{store}.c", driver, *flags), store)


def in_python(context: Context) -> Program:
    words = ["env", f"PYTHONPATH={context.package}", sys.executable, str(SOURCES / "flush.py")]
    return Program(words, pathlib.Path(sys.executable).name[:THREAD_NAME_LENGTH])


def in_java(context: Context) -> Program:
    return Program(compiled(context, SOURCES / "Flush.java"), "measuring")


@dataclasses.dataclass(frozen=True)
class Running:
    """A program that was started."""

    process: subprocess.Popen[str]

    def wait_for(self, step: str) -> None:
        assert self.process.stdout
        if f"{step}\n" not in iter(self.process.stdout.readline, ""):
            self.finish()

    def run_load(self) -> None:
        print(file=self.process.stdin, flush=True)
        self.wait_for("done")

    def finish(self) -> Result:
        """Runs the remaining steps without a pause, and returns the figures."""
        output, errors = self.process.communicate()
        if status := self.process.returncode:
            raise subprocess.CalledProcessError(status, self.process.args, output, errors)
        result: Result = json.loads(output.splitlines()[-1])
        return result | {"messages_per_second": result["messages"] / result["seconds"]}

    def kill(self) -> None:
        if self.process.returncode is None:
            os.killpg(self.process.pid, signal.SIGKILL)


@contextlib.contextmanager
def new_store(context: Context) -> Iterator[str]:
    """The path for a store, which is removed afterwards."""
    with tempfile.TemporaryDirectory(dir=context.directory) as directory:
        yield f"{directory}/store"


@contextlib.contextmanager
def ready(program: Program, store: str, load: Load) -> Iterator[Running]:
    """Starts a program, and waits for the end of its first step. Kills it if it hangs."""
    settings = [f"{name}={value}" for name, value in dataclasses.asdict(load).items()]
    with subprocess.Popen(
        [*program.words, store, *settings],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
        start_new_session=True,
    ) as process:
        running = Running(process)
        # The program also waits while the file system syncs the files of other programs.
        watchdog = threading.Timer(load.seconds + 5 * syncs.TIMEOUT_SECONDS, running.kill)
        watchdog.start()
        try:
            running.wait_for("ready")
            yield running
        finally:
            watchdog.cancel()
            running.kill()


def prepare(context: Context, store: str, topics: int) -> None:
    """Leaves a closed store of 32 MB, in which each topic has a message."""
    with ready(in_c(context), store, Load(100, topics=topics, max_messages=topics)) as running:
        running.finish()


def measure(context: Context, program: Program, load: Load) -> Result:
    """Runs a load on a new store. Adds `device_bytes`, for each message, to the figures."""
    with new_store(context) as store, ready(program, store, load) as running:
        before = device.written_bytes(context.directory)
        running.run_load()
        written = device.written_bytes(context.directory) - before
        result = running.finish()
    return result | {"device_bytes": written / result["messages"]}
