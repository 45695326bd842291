"""Runs the programs of `bench/calls`, and the tool, for the part `calls`.

    PROGRAM STORE writer|client|reader BODIES bare|fields

The file BODIES has a body in each line. The store has these as the topic `stored`, and the key of
line N is `key-N`. A program opens the store, and reads lines `CALL COUNT`. Each is a *turn*, in
which it moves COUNT messages with that call. It answers with the nanoseconds of the turn, and the
bytes of the bodies that it has read. It appends to the topic `written`.
"""

import contextlib
import dataclasses
import pathlib
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator

from .call_inputs import Input, write_lines
from .cases import ROOT, Context
from .compiling import compiled
from .syncs import TIMEOUT_SECONDS

SOURCES = ROOT / "bench" / "calls"
FILES = {
    "Rust": "calls.rs",
    "C": "calls.c",
    "Java": "Calls.java",
    "Python": "blocking.py",
    "asyncio": "awaited.py",
}

# Makes a turn. Returns its nanoseconds, and the bytes of the bodies that it has read.
type Turn = Callable[[str, int], tuple[int, int]]


@dataclasses.dataclass(frozen=True)
class Scene:
    """A directory with a store and its bodies."""

    context: Context
    directory: pathlib.Path
    input: Input

    @property
    def store(self) -> str:
        return str(self.directory / "store")

    @property
    def bodies(self) -> list[str]:
        return self.input.bodies(self.context)

    def fill(self) -> None:
        write_lines(self.directory / "bodies", self.bodies)
        self.tool(*self.appending("stored", len(self.bodies)))

    def appending(self, topic: str, count: int) -> list[str]:
        """The arguments with which the tool appends so many messages."""
        lines = self.directory / f"lines-{count}"
        if not lines.exists():
            write_lines(lines, self.input.for_tool(self.bodies[:count]))
        form = ["--format", "jsonl"] if self.input.has_fields else []
        return ["append", "--topic", topic, *form, str(lines)]

    def tool(self, command: str, *words: str) -> tuple[int, int]:
        """Runs the tool. Returns its nanoseconds, and the bytes of its lines."""
        line = [str(self.context.binaries / "cairnlog"), command, self.store, *words]
        with (self.directory / "output").open("w+b") as output:
            began = time.perf_counter_ns()
            done = subprocess.run(
                line, stdout=output, stderr=subprocess.PIPE, text=True, timeout=TIMEOUT_SECONDS
            )
            nanoseconds = time.perf_counter_ns() - began
            done.check_returncode()
            output.seek(0)
            return nanoseconds, sum(len(body) - 1 for body in output)

    def tool_turn(self, call: str, count: int) -> tuple[int, int]:
        """A turn of the tool is one run."""
        stored = ["--topic", "stored", "--max", str(count)]
        if call in ("append", "flush", "pack"):
            more = {"flush": ["--flush", "sync"], "pack": ["--pack", "lz4"]}.get(call, [])
            return self.tool(*self.appending("written", count), *more)[0], 0
        group = f"group-{time.monotonic_ns()}"
        words = {
            "scan": ["cat", "--max", str(count)],
            "tail": ["cat", *stored, "--queue", "0"],
            "offset": ["cat", *stored, "--queue", "0", "--from-queue-offset", "0"],
            "key": ["query", *stored, "--key", "key-0"],
            "poll": ["consume", *stored, "--group", group, "--from", "first"],
        }
        return self.tool(*words[call])

    def command(self, language: str) -> list[str]:
        source = SOURCES / FILES[language]
        if source.suffix == ".py":
            return ["env", f"PYTHONPATH={self.context.package}", sys.executable, str(source)]
        return compiled(self.context, source)

    @contextlib.contextmanager
    def started(self, language: str, role: str) -> Iterator[Turn]:
        """Starts a program, and waits until it has the store open. Kills it if it hangs."""
        fields = "fields" if self.input.has_fields else "bare"
        line = [*self.command(language), self.store, role, str(self.directory / "bodies"), fields]
        pipe = subprocess.PIPE
        with subprocess.Popen(line, stdin=pipe, stdout=pipe, stderr=pipe, text=True) as process:

            def finish() -> None:
                output, errors = process.communicate()
                if process.returncode:
                    raise subprocess.CalledProcessError(process.returncode, line, output, errors)

            def turn(call: str, count: int) -> tuple[int, int]:
                assert process.stdout
                print(call, count, file=process.stdin, flush=True)
                if not (answer := process.stdout.readline()):
                    finish()
                nanoseconds, size = map(int, answer.split())
                return nanoseconds, size

            watchdog = threading.Timer(TIMEOUT_SECONDS, process.kill)
            watchdog.start()
            try:
                turn("nothing", 1)
                yield turn
                finish()
            finally:
                watchdog.cancel()
                process.kill()
