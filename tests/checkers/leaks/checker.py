"""Runs a test in its own process, and finds what is left when the test has passed.

hook.c, which is loaded before libc, finds threads, file descriptors and mappings at the end of the
process. This module finds files in the directory for temporary files, which each test has for
itself. LeakSanitizer, if it is wanted, finds objects that nothing points to, such as handles and
messages that were not freed. When a test of the tool starts the tool, that process is checked in
the same way. Only the search for files works on other systems than Linux.

SPDX-License-Identifier: Apache-2.0
"""

import os
import re
import shutil
import subprocess
import tempfile
import threading
import time
from dataclasses import dataclass, field, replace
from pathlib import Path

from harness.systems import USES_LINUX

HERE = Path(__file__).resolve().parent
# A test that takes longer hangs.
LIMIT_SECONDS = 900
# How long a thread that is about to end may take for that.
WAIT_MS = 60_000
# For each argument of leaker.c, the kinds of leaks that must be found.
LEAKS = {
    "thread": ["thread"],
    "descriptor": ["descriptor"],
    "mapping": ["mapping"],
    "memory": ["mapping"],
    "directory": ["directory"],
    "shortly": [],
    "fork": [],
    "nothing": [],
}
LEAKS_WITHOUT_HOOK = {what: LEAKS[what] for what in ("directory", "nothing")}
SANITIZER_LEAKS = {"object": ["object"], "sanitizer": []}
# LeakSanitizer reads its list of threads without a lock, and moves it when a process has had
# about 512 threads, and again at each doubling. A thread that allocates then crashes here.
SANITIZER_CRASH = "in __sanitizer::ThreadRegistry::GetThreadLocked"


@dataclass(frozen=True)
class Test:
    """A test, or another program that is checked like one."""

    name: str
    command: tuple[str, ...]
    directory: Path
    starts_tool: bool = False
    sanitized: bool = True
    wait_ms: int = WAIT_MS
    ignored_because: str = ""
    """The reason in the attribute `ignore` of a test in Rust."""


@dataclass
class Result:
    """How a test ended, and what it left."""

    test: Test
    passed: bool = False
    output: str = ""
    left: list[str] = field(default_factory=list)
    processes: int = 0
    seconds: float = 0.0
    processor_seconds: float = 0.0
    """Includes the processes that the test has waited for."""

    def kinds(self) -> list[str]:
        """The kind of each thing left, which is the first word of its line."""
        return [line.split(" ")[0] for line in self.left]


class LeakChecker:
    """Runs tests with the libraries that find leaks, and collects their reports."""

    def __init__(self, work: Path, *, with_sanitizer: bool) -> None:
        self.work = work
        self.left_out: dict[str, str] = {}
        self.leaker = self._compile("leaker", "leaker.c")
        self.hook: Path | None = None
        self.sanitizer: Path | None = None
        if USES_LINUX:
            self.hook = self._compile("hook.so", "hook.c", "-shared", "-fPIC")
            self.sanitizer = self._find_sanitizer() if with_sanitizer else None
        else:
            what = "leaks of threads, descriptors and memory in Rust"
            self.left_out[what] = "the search needs Linux, for LD_PRELOAD and /proc"

    def _compile(self, name: str, source: str, *options: str) -> Path:
        built = self.work / name
        words = [os.environ.get("CC", "cc"), "-std=gnu23", "-O1", "-Wall", "-Wextra", "-Werror"]
        words += [*options, "-pthread", "-o", str(built), str(HERE / source)]
        subprocess.run(words, check=True)
        return built

    def _find_sanitizer(self) -> Path | None:
        """Finds the compiler's LeakSanitizer, which can be preloaded into any program."""
        words = [os.environ.get("CC", "cc"), "-print-file-name=liblsan.so"]
        found = subprocess.run(words, check=True, capture_output=True, text=True).stdout.strip()
        if os.path.isabs(found):
            return Path(found).resolve()
        self.left_out["objects"] = "the C compiler has no liblsan.so"
        return None

    def run(self, test: Test, *, full_traces: bool = False) -> Result:
        """Runs a test. If LeakSanitizer itself crashes, the test runs without it."""
        result = self._run(test, full_traces)
        if not result.passed and SANITIZER_CRASH in result.output:
            self.left_out[f"objects of {test.name}"] = "LeakSanitizer has crashed"
            result = self._run(replace(test, sanitized=False), full_traces)
        return result

    def _run(self, test: Test, full_traces: bool) -> Result:
        place = Path(tempfile.mkdtemp(dir=self.work))
        # Some tests run the tool as another user, who needs access.
        place.chmod(0o755)
        (place / "tmp").mkdir()
        unwinding = f"fast_unwind_on_malloc={int(not full_traces)}"
        environment = {
            **os.environ,
            "TMPDIR": str(place / "tmp"),
            "LEAKS_REPORT": str(place / "report"),
            "LEAKS_WAIT_MS": str(test.wait_ms),
            "LSAN_OPTIONS": f"log_path={place}/lsan:leak_check_at_exit=0:{unwinding}",
            # A backtrace maps the program's symbols until the process ends.
            "RUST_BACKTRACE": "0",
        }
        if self.hook:
            libraries = [self.sanitizer] if self.sanitizer and test.sanitized else []
            environment["LD_PRELOAD"] = ":".join(map(str, [*libraries, self.hook]))
        if test.starts_tool:
            # The tool has a thread that waits for signals until the process ends.
            environment |= {"LEAKS_TOOL": "1", "LEAKS_PERMITTED_THREAD": "ctrl-c"}
        try:
            result = execute(test, environment)
            _gather(result, place, has_hook=self.hook is not None)
        finally:
            shutil.rmtree(place, ignore_errors=True)
        return result

    def check_itself(self) -> list[str]:
        """Checks that each kind of leak is found, and that nothing is found without a leak."""
        wrong = []
        leaks = LEAKS if self.hook else LEAKS_WITHOUT_HOOK
        for what, expected in (leaks | (SANITIZER_LEAKS if self.sanitizer else {})).items():
            # The system can still list a thread that was joined a moment ago.
            wait_ms = WAIT_MS if what in ("shortly", "fork") else 0
            result = self.run(Test(what, (str(self.leaker), what), self.work, wait_ms=wait_ms))
            if not result.passed or result.kinds() != expected:
                wrong.append(f"leaker {what}: found {result.left}, not {expected}; {result.output}")
        self.left_out.pop("objects of sanitizer", None)
        failing = self.run(Test("failing", (str(self.leaker), "failing"), self.work))
        if failing.passed or failing.left:
            wrong.append(f"leaker failing: {failing.left} is seen after a test that failed")
        return wrong


def execute(test: Test, environment: dict[str, str]) -> Result:
    """Runs the process until it ends, or until the time limit."""
    began = time.monotonic()
    with tempfile.TemporaryFile("w+", errors="replace") as output:
        process = subprocess.Popen(
            test.command,
            cwd=test.directory,
            env=environment,
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=subprocess.STDOUT,
        )
        limit = threading.Timer(LIMIT_SECONDS, process.kill)
        limit.daemon = True
        limit.start()
        _, status, usage = os.wait4(process.pid, 0)
        process.returncode = os.waitstatus_to_exitcode(status)
        limit.cancel()
        output.seek(0)
        text = f"it ended with {process.returncode}\n{output.read()}"
    return Result(
        test,
        process.returncode == 0,
        text,
        seconds=time.monotonic() - began,
        processor_seconds=usage.ru_utime + usage.ru_stime,
    )


def _gather(result: Result, place: Path, *, has_hook: bool) -> None:
    """Collects the reports of the libraries, and lists the files left in the directory."""
    found = [path.read_text(errors="replace") for path in sorted(place.glob("lsan.*"))]
    if not result.passed:
        result.output += "".join(found)
        return
    report = place / "report"
    lines = report.read_text(errors="replace").splitlines() if report.exists() else []
    program = str(Path(result.test.command[0]).resolve())
    if has_hook and f"looked {program}" not in lines:
        result.left.append("nobody looked at the process")
    result.processes = sum(line.startswith("looked ") for line in lines)
    result.left += [line for line in lines if not line.startswith(("looked ", "object"))]
    result.left += [f"object {_objects(text)}" for text in found]
    if lines.count("object") != len(found):
        result.left.append("object of which LeakSanitizer says nothing")
    result.left += [f"directory {path.name}" for path in (place / "tmp").iterdir()]


def _objects(text: str) -> str:
    """Extracts LeakSanitizer's summary, and the place where the first object was allocated."""
    summary = re.search(r"SUMMARY: LeakSanitizer: (.*)", text)
    first = text[text.find("leak of") :].split("\n\n")[0] if "leak of" in text else text
    return f"{summary.group(1) if summary else 'without a summary'}\n{first}"
