"""Runs a tier of the tests, several parts at a time, and lists at the end what was left out.

    python3 tests/run.py [--new-seed] test|check|test-long [PART...]

tests/tiers.py lists the parts. The output of a part is in target/TIER/PART.log. If it fails, the
end of the output is also shown, and the summary names the tests that have failed.

SPDX-License-Identifier: Apache-2.0
"""

from __future__ import annotations

import argparse
import os
import random
import re
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from progress import Progress, clock
from scratch import scratch
from stock_judge import why_not as why_no_stock_store
from tiers import BUILDS, TIERS, Part

ROOT = Path(__file__).resolve().parents[1]
# The number of parts that run at a time. They often wait: for the disk, for downloads and for time
# to pass.
LANES = max(3, (os.cpu_count() or 2) // 2)
SHOWN_LINES = 60
# How the test programs report a failure, and how many such lines the summary has for a part.
FAILURE = re.compile(r"^(?:FAILED|\[?ERROR|error)\b.{0,250}", re.MULTILINE)
SUMMARY_LINES = 6
LEFT_OUT = re.compile(r"LEFT OUT: (.*?)(?: \*\*\*)?$", re.MULTILINE)
# For the parts with special tools: a command that fails without them, and their names.
TOOLS = {
    "miri": (["rustup", "run", "nightly", "cargo", "miri", "--version"], "miri"),
    "fuzz": (["rustup", "run", "nightly", "cargo", "fuzz", "--version"], "cargo-fuzz"),
    "sanitize": ([sys.executable, "tests/sanitize/run.py", "--find-tools"], "its clang"),
}


@dataclass(frozen=True)
class Result:
    """How a part ended."""

    status: int
    """The exit status, or the negative number of a signal."""
    output: str
    seconds: float
    processor_seconds: float


def make(part: Part, log: Path, variables: Sequence[str]) -> Result:
    """Runs a part, without the builds that are complete."""
    command = [os.environ.get("MAKE", "make"), "--no-print-directory", part.name, *variables]
    command += [f"--assume-old={build}" for build in part.after]
    began = time.monotonic()
    with log.open("wb") as output, scratch(on_disk=part.on_disk) as temporary:
        process = subprocess.Popen(
            command,
            cwd=ROOT,
            env={**os.environ, "TMPDIR": str(temporary)},
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=subprocess.STDOUT,
        )
        _, status, usage = os.wait4(process.pid, 0)
        process.returncode = os.waitstatus_to_exitcode(status)
    text = log.read_text("utf-8", "replace")
    seconds = time.monotonic() - began
    return Result(process.returncode, text, seconds, usage.ru_utime + usage.ru_stime)


class Run:
    """The parts that are waiting, running and done."""

    def __init__(
        self, parts: list[Part], logs: Path, variables: Sequence[str], progress: Progress
    ) -> None:
        self.logs = logs
        self.variables = variables
        self.progress = progress
        self.waiting = parts
        self.running: list[Part] = []
        self.passed: list[str] = []
        self.failed: dict[str, list[str]] = {}
        """For each part, the lines of its output that name a failure."""
        self.left_out: list[str] = []
        self.is_stopped = False
        self._changed = threading.Condition()

    def work(self) -> None:
        """Runs parts until none is left."""
        while part := self._next():
            self._end(part, make(part, self.logs / f"{part.name}.log", self.variables))

    def stop(self) -> None:
        """Lets no other part begin."""
        with self._changed:
            self.is_stopped = True
            self.waiting.clear()
            self._changed.notify_all()

    def _next(self) -> Part | None:
        with self._changed:
            while self.waiting:
                unbuilt = {part.name for part in self.waiting + self.running}
                for part in self.waiting:
                    collides = any(part.is_alone or other.is_alone for other in self.running)
                    if not collides and not unbuilt.intersection(part.after):
                        self.waiting.remove(part)
                        self.running.append(part)
                        self._show()
                        return part
                self._changed.wait()
        return None

    def _end(self, part: Part, result: Result) -> None:
        with self._changed:
            self.running.remove(part)
            self.left_out += LEFT_OUT.findall(result.output)
            took = f"{clock(result.seconds)} (processor time {clock(result.processor_seconds)})"
            if result.status == -signal.SIGINT:
                # The main thread may not have handled the same signal yet.
                self.stop()
            elif result.status == 0:
                self.passed.append(part.name)
                self.progress.say(f"{part.name} passed in {took}")
            elif not self.is_stopped:
                self.failed[part.name] = FAILURE.findall(result.output)[:SUMMARY_LINES]
                end = "\n".join(result.output.splitlines()[-SHOWN_LINES:])
                self.progress.say(f"{part.name} FAILED after {took}:\n{end}\n")
                hindered = [other for other in self.waiting if part.name in other.after]
                for other in hindered:
                    self.waiting.remove(other)
                    self.failed[other.name] = []
                    self.progress.say(f"{other.name} cannot run without {part.name}")
            self._show()
            self._changed.notify_all()

    def _show(self) -> None:
        self.progress.running(" and ".join(part.name for part in self.running))


def succeeds(command: Sequence[str]) -> bool:
    try:
        return subprocess.run(command, cwd=ROOT, capture_output=True, check=False).returncode == 0
    except FileNotFoundError:
        return False


def missing(needs: set[str]) -> dict[str, list[str]]:
    """Returns why parts cannot run here, by what they need."""
    found: dict[str, list[str]] = {}
    # tests/needs.sh wrote this file.
    for line in (ROOT / "target" / "missing").read_text().splitlines():
        need, _, why = line.partition("|")
        found.setdefault(need, []).append(why)
    if "stock" in needs and (why_not := why_no_stock_store()):
        found["stock"] = [f"tests with stock RocketMQ: {why_not}"]
    for need, (probe, tool) in TOOLS.items():
        if need in needs and not succeeds(probe):
            found[need] = [f"make {need}: it needs a nightly compiler and {tool}"]
    return {need: reasons for need, reasons in found.items() if need in needs}


def with_builds(parts: Sequence[Part]) -> list[Part]:
    """Returns the parts after the builds that they need."""
    needed = {name for part in parts for name in part.after}
    return [*(build for build in BUILDS if build.name in needed), *parts]


def main() -> int:
    parser = argparse.ArgumentParser(description="Runs a tier of the tests.")
    parser.add_argument("--new-seed", action="store_true", help="instead of the Makefile's seed")
    parser.add_argument("tier", choices=TIERS)
    parser.add_argument("parts", nargs="*", metavar="PART", help="default: all parts of the tier")
    given = parser.parse_args()
    known = [part.name for part in TIERS[given.tier]]
    if unknown := [name for name in given.parts if name not in known]:
        parser.error(f"{given.tier} has no part {unknown[0]}; its parts are {' '.join(known)}")
    wanted = [part for part in TIERS[given.tier] if part.name in (given.parts or known)]
    absent = missing({part.needs for part in wanted})
    parts = with_builds([part for part in wanted if part.needs not in absent])
    variables = [f"SEED={random.randrange(2, 1 << 30)}"] if given.new_seed else []
    logs = ROOT / "target" / given.tier
    logs.mkdir(exist_ok=True)
    with Progress() as progress:
        run = Run(parts, logs, variables, progress)
        run.left_out = [why for reasons in absent.values() for why in reasons]
        with_seed = "".join(f" with {variable}" for variable in variables)
        progress.say(f"{len(parts)} parts{with_seed}; their output is in {logs.relative_to(ROOT)}")
        # The terminal sends Ctrl-C to the running parts, too.
        signal.signal(signal.SIGINT, lambda *_: run.stop())
        lanes = [threading.Thread(target=run.work) for _ in range(LANES)]
        for lane in lanes:
            lane.start()
        for lane in lanes:
            lane.join()
        if run.is_stopped:
            return 128 + signal.SIGINT
        for why in dict.fromkeys(run.left_out):
            progress.say(f"left out: {why}")
        for name, lines in run.failed.items():
            command = " ".join(["make", name, *variables])
            progress.say("\n    ".join([f"failed: {command}", *lines]))
        if given.tier == "test":
            progress.say("a change must also pass `make check`; `make test-long` runs the rest")
    print(f"{len(run.passed)} passed, {len(run.failed)} failed")
    return 1 if run.failed else 0


if __name__ == "__main__":
    sys.exit(main())
