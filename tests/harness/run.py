"""Runs a tier of the tests, several parts at a time, and lists at the end what was left out.

    PYTHONPATH=tests python3 -m harness.run [--seed N] test|check|test-long [PART...]

tests/harness/tiers.py lists the parts. The name of a target stands for all its pieces. The output
of a part is in target/TIER/PART.log. If it fails, the end of the output is also shown, and the
summary names the tests that have failed.

The long tier skips the parts that have passed on this tree; see tests/harness/resuming.py. It fails
unless each part that was asked for has passed on this tree, in this run or in an earlier one.

SPDX-License-Identifier: Apache-2.0
"""

import argparse
import os
import re
import shlex
import signal
import subprocess
import sys
import time
from collections.abc import Sequence
from concurrent.futures import FIRST_COMPLETED, Future, ThreadPoolExecutor, wait
from dataclasses import dataclass
from pathlib import Path

from durability.powerfail.needs import missing as missing_for_powerfail
from harness.progress import Progress, clock
from harness.resuming import Record, Tree
from harness.scratch import new_directory, remove_directory
from harness.tiers import BUILDS, PARAMETERS, TIERS, Part
from languages.hosts import runtimes
from rocketmq.stock_judge import why_not as why_no_stock_store

ROOT = Path(__file__).resolve().parents[2]
# The number of parts that run at a time. They often wait: for the disk, for downloads and for time
# to pass.
LANES = max(4, (os.cpu_count() or 2) // 2)
# The parts of the long tier start brokers and many workers.
LONG_LANES = max(3, (os.cpu_count() or 2) // 2)
SHOWN_LINES = 60
# How the test programs report a failure, and how many such lines the summary has for a part.
FAILURE = re.compile(r"^(?:FAILED|\[?ERROR|error)\b.{0,250}", re.MULTILINE)
SUMMARY_LINES = 6
LEFT_OUT = re.compile(r"LEFT OUT: (.*?)(?: \*\*\*)?$", re.MULTILINE)
RESUMED_TIER = "test-long"
SHOWN_FILES = 5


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
    command = [os.environ.get("MAKE", "make"), "--no-print-directory", *part.arguments, *variables]
    command += [f"--assume-old={build}" for build in part.after]
    # Flags such as `-i` would hide a failure. Make also passes its variables in the environment.
    environment = {name: value for name, value in os.environ.items() if name != "MAKEFLAGS"}
    began = time.monotonic()
    with log.open("wb") as output:
        temporary = new_directory(on_disk=part.on_disk)
        process = subprocess.Popen(
            command,
            cwd=ROOT,
            env={**environment, "TMPDIR": str(temporary)},
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=subprocess.STDOUT,
        )
        _, status, usage = os.wait4(process.pid, 0)
        process.returncode = os.waitstatus_to_exitcode(status)
        if process.returncode > 0 and any(temporary.iterdir()):
            output.write(os.fsencode(f"its temporary files stay in {temporary}\n"))
        else:
            remove_directory(temporary)
    text = log.read_text("utf-8", "replace")
    seconds = time.monotonic() - began
    return Result(process.returncode, text, seconds, usage.ru_utime + usage.ru_stime)


def result_of(future: Future[Result]) -> Result:
    """Returns how a part ended. A part that could not start has failed."""
    try:
        return future.result()
    except OSError as error:
        return Result(1, f"error: {error}", 0, 0)


def collide(one: Part, other: Part) -> bool:
    """Whether two parts must not run together. The pieces of a target share its directories."""
    share_files = one.target == other.target and not (one.is_isolated and other.is_isolated)
    return one.is_alone or other.is_alone or share_files


class Run:
    """The parts that are waiting, running and done.

    Only the main thread starts parts and judges their results, because Python handles signals
    there. Another thread could see a part end by Ctrl-C, and start the next one before the handler
    has run.
    """

    def __init__(
        self, parts: list[Part], logs: Path, progress: Progress, record: Record | None = None
    ) -> None:
        self.logs = logs
        self.record = record
        self.lane_count = LONG_LANES if record else LANES
        self.progress = progress
        self.waiting = parts
        self.running: dict[Future[Result], Part] = {}
        self.passed: list[str] = []
        self.failed: dict[str, list[str]] = {}
        """For each part, the lines of its output that name a failure."""
        self.commands: dict[str, str] = {}
        """For each part that has started, the command that repeats it."""
        self.left_out: list[str] = []
        self.is_stopped = False
        self._seeds: dict[str, int] = {}
        """The seeds of the parts whose start is in the record."""

    def work(self) -> None:
        """Runs parts until none is left. After Ctrl-C, it only waits for those that are running."""
        # The terminal sends Ctrl-C to the running parts, too.
        earlier_handler = signal.signal(signal.SIGINT, self._stop)
        with ThreadPoolExecutor(self.lane_count) as lanes:
            self._fill(lanes)
            while self.running:
                ended, _ = wait(self.running, return_when=FIRST_COMPLETED)
                for future in ended:
                    self._end(self.running.pop(future), result_of(future))
                self._fill(lanes)
        signal.signal(signal.SIGINT, earlier_handler)

    def _stop(self, *_: object) -> None:
        self.is_stopped = True

    def _fill(self, lanes: ThreadPoolExecutor) -> None:
        """Starts as many parts as can run now."""
        while (
            len(self.running) < self.lane_count and not self.is_stopped and (part := self._next())
        ):
            self._start(part, lanes)
        self.progress.running(" and ".join(part.name for part in self.running.values()))

    def _next(self) -> Part | None:
        unbuilt = {part.name for part in [*self.waiting, *self.running.values()]}
        for part in self.waiting:
            collides = any(collide(part, other) for other in self.running.values())
            if not collides and not unbuilt.intersection(part.after):
                return part
        return None

    def _start(self, part: Part, lanes: ThreadPoolExecutor) -> None:
        variables = []
        # A build is not recorded, because each run must make sure that it is complete.
        if self.record and part not in BUILDS:
            self._seeds[part.name] = self.record.begin(part.name)
            variables = [*self.record.parameters, f"SEED={self._seeds[part.name]}"]
        self.commands[part.name] = shlex.join(["make", *part.arguments, *variables])
        self.waiting.remove(part)
        self.running[lanes.submit(make, part, self.logs / f"{part.name}.log", variables)] = part

    def _end(self, part: Part, result: Result) -> None:
        # After Ctrl-C, a part may have ended early with any status, also with 0.
        if self.is_stopped:
            return
        left_out = LEFT_OUT.findall(result.output)
        self.left_out += left_out
        took = f"{clock(result.seconds)} (processor time {clock(result.processor_seconds)})"
        if result.status == 0:
            self._note_pass(part, left_out)
            self.progress.say(f"{part.name} passed in {took}")
        else:
            end = "\n".join(result.output.splitlines()[-SHOWN_LINES:])
            self.progress.say(f"{part.name} FAILED after {took}:\n{end}\n")
            self._note_failure(part, result)

    def _note_pass(self, part: Part, left_out: Sequence[str]) -> None:
        self.passed.append(part.name)
        if self.record is None or part in BUILDS:
            return
        if not self.record.note_pass(part.name, self._seeds[part.name], left_out):
            self.progress.say(f"{part.name} is not recorded, because the tree has changed")

    def _note_failure(self, part: Part, result: Result) -> None:
        self.failed[part.name] = FAILURE.findall(result.output)[:SUMMARY_LINES]
        hindered = [other for other in self.waiting if part.name in other.after]
        for other in hindered:
            self.waiting.remove(other)
            self.failed[other.name] = []
            self.progress.say(f"{other.name} cannot run without {part.name}")


def missing(needs: set[str]) -> dict[str, list[str]]:
    """Returns why parts cannot run here, by what they need."""
    found: dict[str, list[str]] = {}
    # tests/harness/needs.sh wrote this file.
    for line in (ROOT / "target" / "missing").read_text().splitlines():
        need, _, why = line.partition("|")
        found.setdefault(need, []).append(why)
    if "stock" in needs and (why_not := why_no_stock_store()):
        found["stock"] = [f"tests with stock RocketMQ: {why_not}"]
    if "sanitize" in needs:
        probe = [sys.executable, "-m", "checkers.sanitize.run", "--find-tools"]
        tests = Path(__file__).parents[1]
        ended = subprocess.run(probe, cwd=tests, capture_output=True, text=True, check=False)
        if ended.returncode != 0:
            found["sanitize"] = [ended.stderr.strip()]
    if "powerfail" in needs and (reasons := missing_for_powerfail()):
        found["powerfail"] = reasons
    for piece in runtimes.PIECES:
        if reasons := runtimes.missing_for(piece):
            found[f"hosts.{piece}"] = reasons
    return {need: reasons for need, reasons in found.items() if need in needs}


def with_builds(parts: Sequence[Part]) -> list[Part]:
    """Returns the parts after the builds that they need."""
    needed = {name for part in parts for name in part.after}
    return [*(build for build in BUILDS if build.name in needed), *parts]


def parse_arguments() -> tuple[str, list[Part], int | None]:
    """Returns the tier, its parts that the user wants, and the seed."""
    parser = argparse.ArgumentParser(description="Runs a tier of the tests.")
    parser.add_argument("--seed", type=int, help=f"of {RESUMED_TIER}; default: a new one")
    parser.add_argument("tier", choices=TIERS)
    parser.add_argument("parts", nargs="*", metavar="PART", help="default: all parts of the tier")
    given = parser.parse_args()
    if os.environ.get("PIECE"):
        parser.error("in a tier, choose a piece with PARTS=TARGET.PIECE")
    parts = TIERS[given.tier]
    for name in given.parts:
        if not any(name in (part.name, part.target) for part in parts):
            known = " ".join(part.name for part in parts)
            parser.error(f"{given.tier} has no part {name}; its parts are {known}")
    names = set(given.parts) or {part.name for part in parts}
    wanted = [part for part in parts if names & {part.name, part.target}]
    return given.tier, wanted, given.seed


def parameters() -> list[str]:
    """Returns the parameters that the user has set. Make passes them on in the environment."""
    return [f"{name}={os.environ[name]}" for name in PARAMETERS if os.environ.get(name)]


def report_record(record: Record, wanted: Sequence[Part], progress: Progress) -> bool:
    """Says what the long tier still lacks. Returns whether the wanted parts have all passed."""
    changed = record.changed_files or record.tree.changed_files()
    if changed:
        progress.say(f"the tree has changed during the run: {' '.join(changed[:SHOWN_FILES])}")
        return False
    every = TIERS[RESUMED_TIER]
    lacking = [part.name for part in every if not record.passed(part.name)]
    passed = len(every) - len(lacking)
    conditions = " with ".join([f"the tree {record.tree.hash[:12]}", *record.parameters])
    progress.say(f"{passed} of {len(every)} parts have passed on {conditions}")
    if lacking:
        progress.say(f"not passed yet: {' '.join(lacking)}")
    return not any(part.name in lacking for part in wanted)


def main() -> int:
    tier, wanted, seed = parse_arguments()
    logs = ROOT / "target" / tier
    logs.mkdir(exist_ok=True)
    record = None
    earlier = {}
    if tier == RESUMED_TIER:
        record = Record(logs / "record", Tree(ROOT), parameters(), seed)
        earlier = {part.name: attempt for part in wanted if (attempt := record.passed(part.name))}
    remaining = [part for part in wanted if part.name not in earlier]
    absent = missing({need for part in remaining for need in part.needs})
    impossible = [part for part in remaining if absent.keys() & part.needs]
    parts = with_builds([part for part in remaining if part not in impossible])
    with Progress() as progress:
        if earlier:
            progress.say(f"have passed on this tree before: {' '.join(earlier)}")
        progress.say(f"{len(parts)} parts; their output is in {logs.relative_to(ROOT)}")
        run = Run(parts, logs, progress, record)
        run.work()
        if run.is_stopped:
            return 128 + signal.SIGINT
        left_out = [why for reasons in absent.values() for why in reasons]
        left_out += [why for attempt in earlier.values() for why in attempt.left_out]
        for why in dict.fromkeys(left_out + run.left_out):
            progress.say(f"left out: {why}")
        if impossible:
            progress.say(f"parts that were left out: {' '.join(part.name for part in impossible)}")
        for name, lines in run.failed.items():
            progress.say("\n    ".join([f"failed: {run.commands.get(name, name)}", *lines]))
        is_complete = record is None or report_record(record, wanted, progress)
        if tier == "test":
            progress.say("a change must also pass `make check`; `make test-long` runs the rest")
    summary = f"{len(earlier) + len(run.passed)} passed, {len(run.failed)} failed"
    if record and impossible:
        summary += f", {len(impossible)} left out"
    print(summary)
    return 0 if is_complete and not run.failed else 1


if __name__ == "__main__":
    sys.exit(main())
