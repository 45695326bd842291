"""The files of this checkout and of the releases, and how the parts run commands on them."""

from __future__ import annotations

import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import tomllib
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import IO, TypeVar
from xml.etree import ElementTree

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
TARGET = ROOT / "target"
WORK = TARGET / "released"
BUILT = (ROOT / os.environ.get("CAIRNLOG_TARGET", "target/debug")).resolve()
PYTHON = ROOT / os.environ.get("CAIRNLOG_VENV", "target/venv") / "bin" / "python"
# An alias in .cargo/config.toml. With other arguments, cargo would compile the engine again.
BUILD = ("cargo", "programs")
# The directories of a release that its programs and tests need.
TAKEN = ("cli", "core", "docs", "ffi", "include", "java", "python", "tests", "Makefile")
LIMIT_SECONDS = 900

CORES = os.cpu_count() or 2
# A compiler keeps a core busy. A test waits most of the time.
COMPILING = threading.Semaphore(CORES)
TESTING = threading.Semaphore(2 * CORES)

Word = str | Path
Ended = tuple[int, str]
"""The exit status of a command, and its output with its errors."""
Item = TypeVar("Item")


@dataclass(frozen=True)
class Outcome:
    """How one check ended. `why` is empty if it passed."""

    name: str
    why: str = ""


Job = Callable[[], Iterable[Outcome]]
"""Checks that can run at the same time as all others."""


@dataclass(frozen=True)
class Release:
    """A released commit."""

    commit: str
    is_newest: bool = False
    """Only the tests of the newest release run."""

    @property
    def name(self) -> str:
        return self.commit[:7]

    @property
    def notes(self) -> Path:
        """The directory with its recorded lists and its differences."""
        return HERE / self.name

    @property
    def work(self) -> Path:
        """The directory for everything that is built from it."""
        return WORK / self.name

    @property
    def tree(self) -> Path:
        """The directory of its files, after `take`."""
        return self.work / "tree"

    def differences(self) -> list[dict[str, str]]:
        path = self.notes / "differences.toml"
        if not path.exists():
            return []
        return list(tomllib.loads(path.read_text())["difference"])

    def take(self) -> None:
        """Takes its files from git, adds its lists, and replaces the texts in differences.toml."""
        self.tree.mkdir(parents=True)
        archive = self.work / "release.tar"
        must(["git", "archive", f"--output={archive}", self.commit, *TAKEN])
        must(["tar", "-xf", archive, "-C", self.tree])
        archive.unlink()
        for listed in files(self.notes, "*.txt"):
            shutil.copy(listed, self.tree)
        for difference in self.differences():
            if set(difference) != {"file", "old", "new", "reason"}:
                sys.exit(f"released: expected file, old, new and reason, found {difference}")
            path = self.tree / difference["file"]
            text = path.read_text()
            if difference["old"] not in text:
                sys.exit(f"released: {path} has no {difference['old']!r}; see differences.toml")
            path.write_text(text.replace(difference["old"], difference["new"]))


def files(root: Path, *patterns: str) -> list[Path]:
    return sorted({path for pattern in patterns for path in root.glob(pattern)})


def run(
    command: Sequence[Word],
    cwd: Path = ROOT,
    env: Mapping[str, Word] | None = None,
    lanes: threading.Semaphore = COMPILING,
    errors: IO[str] | None = None,
) -> Ended:
    """Runs a command as soon as one of the lanes is free.

    Its errors are a part of its output, unless `errors` is a file for them.
    """
    environment = {**os.environ, **{name: str(value) for name, value in (env or {}).items()}}
    with lanes, tempfile.TemporaryFile() as output:
        try:
            status = subprocess.run(
                command,
                cwd=cwd,
                env=environment,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=errors or subprocess.STDOUT,
                timeout=LIMIT_SECONDS,
                check=False,
            ).returncode
        except subprocess.TimeoutExpired:
            status = -signal.SIGKILL
            output.write(f"\nstopped after {LIMIT_SECONDS} seconds\n".encode())
        output.seek(0)
        return status, output.read().decode(errors="replace")


def must(command: Sequence[Word], cwd: Path = ROOT, env: Mapping[str, Word] | None = None) -> str:
    """Runs a command that has to succeed, and returns its output."""
    status, output = run(command, cwd, env, TESTING)
    if status:
        sys.exit(f"released: {' '.join(map(str, command))[:200]} failed:\n{output[-4000:]}")
    return output


def in_parallel(check: Callable[[Item], Outcome], items: Iterable[Item]) -> list[Outcome]:
    with ThreadPoolExecutor(2 * CORES) as pool:
        return list(pool.map(check, items))


def outcome(name: str, ended: Ended) -> Outcome:
    status, output = ended
    return Outcome(name, f"exit status {status}\n{output}" if status else "")


def lost(name: str, old: Iterable[str], now: Iterable[str]) -> Outcome:
    """Fails if this checkout lacks an entry of a release's list."""
    return Outcome(name, "\n".join(f"lost: {entry}" for entry in sorted(set(old) - set(now))))


def printed(name: str, ended: Ended, expected: str) -> Outcome:
    """Fails if an example has failed, or has not printed the expected text."""
    status, output = ended
    if status or output == expected:
        return outcome(name, ended)
    return Outcome(name, f"expected:\n{expected}\nfound:\n{output}")


def reported(report: Path, ended: Ended) -> Iterator[Outcome]:
    """The outcomes in a report of JUnit's form."""
    status, output = ended
    if not report.is_file():
        yield Outcome(report.name, f"there is no report\n{output}")
        return
    failed = False
    for case in ElementTree.parse(report).iter("testcase"):
        problem = case.find("failure")
        problem = case.find("error") if problem is None else problem
        failed |= problem is not None
        why = "" if problem is None else problem.text or problem.get("message") or "failed"
        yield Outcome(f"{case.get('classname')}::{case.get('name')}", why)
    if status and not failed:
        yield Outcome(report.name, f"exit status {status}\n{output}")


def leave_out(what: str, why: str) -> None:
    """Says what was not tried, in the form that tests/harness/run.py repeats at its end."""
    print(f"LEFT OUT: {what}: {why}", file=sys.stderr)


@cache
def crates() -> dict[str, Path]:
    """The libraries that `make programs` left. Other builds of them may be beside them."""
    command = [*BUILD, "--quiet", "--message-format=json", "--target-dir", str(BUILT.parent)]
    told = subprocess.run(command, cwd=ROOT, stdout=subprocess.PIPE, check=True).stdout
    messages = [json.loads(line) for line in told.splitlines()]
    return {
        message["target"]["name"]: Path(file)
        for message in messages
        if message["reason"] == "compiler-artifact"
        for file in message["filenames"]
        if file.endswith(".rlib")
    }
