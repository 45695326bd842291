"""Runs each Rust test in its own process, several at a time. A test also fails if it leaks.

    PYTHONPATH=tests python3 -m harness.rust [--leak-sanitizer] [--part PART] [--only TEXT]
                                             [--repeat N] [--report FILE]

leaks/checker.py says which leaks are found, and leaks/purpose.py which ones are intended. The
report has the time of each test. The next run reads it, and starts the slowest tests first.
rust_parts.py says which tests a part has, and rust_needs_linux.py which ones other systems leave
out.

SPDX-License-Identifier: Apache-2.0
"""

from __future__ import annotations

import argparse
import json
import os
import re
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness.rust_needs_linux import NEEDS_LINUX
from harness.rust_parts import HEAVY, NOT_QUICK, PARTS, PRODUCT, SLOW, matches
from harness.scratch import scratch
from harness.systems import USES_LINUX
from leaks.checker import WAIT_MS, LeakChecker, Result, Test
from leaks.purpose import NOT_SANITIZED, ON_PURPOSE

ROOT = Path(__file__).resolve().parents[2]
# Many tests wait for other threads or processes.
TESTS_PER_CORE = 3
# A sanitizer slows the test of the model down, and that test has a long run of its own.
SMALL_AMOUNTS = {"CAIRNLOG_MODEL_CASES": "2"}
ALL_TESTS = ("all-tests",)


def tests_of(executable: str, package: Path, target: str, is_unit: bool) -> Iterator[Test]:
    """Lists the tests in a program that cargo built."""
    command = [executable, "--list", "--format", "terse"]
    listed = subprocess.run(command, cwd=package, check=True, stdout=subprocess.PIPE, text=True)
    for function in re.findall(r"^(.+): test$", listed.stdout, re.MULTILINE):
        name = f"{package.name}/{target}/{function}"
        yield Test(
            name,
            (executable, "--exact", function, "--nocapture"),
            package,
            starts_tool=package.name == "cli" and not is_unit,
            sanitized=name not in NOT_SANITIZED,
            # The checker would wait in vain for the end of a thread that stays on purpose.
            wait_ms=2000 if name in ON_PURPOSE else WAIT_MS,
        )


def built_tests(arguments: Sequence[str] = ALL_TESTS) -> Iterator[Test]:
    """Builds and lists tests. Cargo gets the arguments; .cargo/config.toml has its aliases."""
    command = [os.environ.get("CARGO", "cargo"), *arguments, "--quiet"]
    command += ["--message-format=json-render-diagnostics"]
    built = subprocess.run(command, cwd=ROOT, check=True, stdout=subprocess.PIPE, text=True)
    for message in map(json.loads, built.stdout.splitlines()):
        if message.get("executable") and message["profile"]["test"]:
            target, package = message["target"], Path(message["manifest_path"]).parent
            is_unit = "test" not in target["kind"]
            yield from tests_of(message["executable"], package, target["name"], is_unit)


def build_for(part: str | None, only: str) -> tuple[str, ...]:
    """Returns the arguments with which cargo builds no more than a part needs."""
    if part == "rust.product":
        return ("product-tests",)
    if part == "quick":
        # The tests of the store need the engine without `cfg(test)`, which is a second build.
        return ("engine-tests", "--test", "store") if only else ("engine-tests",)
    return ALL_TESTS


def unexpected(result: Result) -> list[str]:
    """Returns the leaks that purpose.py does not allow."""
    if result.test.name not in ON_PURPOSE:
        return result.left
    allowed = ON_PURPOSE[result.test.name][0]
    return [line for line in result.left if not re.match(allowed, line)]


def failure(checker: LeakChecker, result: Result) -> str | None:
    """Describes why a test has failed. Returns None if it has passed."""
    if not result.passed:
        return f"FAILED {result.test.name}: {result.output}"
    left = unexpected(result)
    if not left:
        return None
    if any(line.startswith("object") for line in left):
        # Only full stack traces show where the objects were allocated.
        left = unexpected(checker.run(result.test, full_traces=True)) or left
    lines = "\n".join(f"  {line}" for line in left[:20])
    return f"FAILED {result.test.name}: it leaves behind\n{lines}"


def known_seconds(report: Path) -> dict[str, float]:
    """Returns the time of each test in the last run, if there was one."""
    try:
        return dict(json.loads(report.read_text("utf-8"))["seconds_of_tests"])
    except (OSError, ValueError, KeyError):
        return {}


def unknown_names(every: Collection[str]) -> list[str]:
    """Describes each entry of the lists that names no test."""
    lists = {
        "leaks/purpose.py": [*ON_PURPOSE, *NOT_SANITIZED],
        "rust_needs_linux.py": NEEDS_LINUX,
        "rust_parts.py": [*PRODUCT, *SLOW, *HEAVY, *NOT_QUICK],
    }
    return [
        f"{name} is in {file}, but is no test"
        for file, names in lists.items()
        for name in names
        # Other systems need not compile a test that needs Linux.
        if (USES_LINUX or name not in NEEDS_LINUX)
        and name not in every
        and not any(matches(test, [name]) for test in every)
    ]


def main() -> int:
    parser = argparse.ArgumentParser(description="Runs each Rust test in its own process.")
    parser.add_argument("--leak-sanitizer", action="store_true", help="also finds lost memory")
    parser.add_argument("--only", default="", help="runs the tests whose names contain this text")
    parser.add_argument("--part", choices=PARTS, help="default: all tests")
    parser.add_argument("--repeat", type=int, default=1, help="runs each test so many times")
    parser.add_argument("--report", type=Path, default=ROOT / "target" / "rust.json")
    given = parser.parse_args()
    if given.leak_sanitizer:
        os.environ.update(SMALL_AMOUNTS)
    build = build_for(given.part, given.only)
    every = {test.name: test for test in built_tests(build)}
    seconds = {name: took for name, took in known_seconds(given.report).items() if name in every}

    def is_wanted(name: str) -> bool:
        """A name finds its tests in every part."""
        return given.only in name if given.only or not given.part else PARTS[given.part](name)

    left_out = [] if USES_LINUX else list(filter(is_wanted, NEEDS_LINUX))
    names = [name for name in filter(is_wanted, every) if name not in left_out] * given.repeat
    if not names and not left_out:
        sys.exit(f"no test has {given.only!r} in its name")
    names.sort(key=lambda name: (-seconds.get(name, 0), name))
    failures = unknown_names(every) if build == ALL_TESTS else []
    began = time.monotonic()
    with scratch(on_disk=given.leak_sanitizer) as work:
        checker = LeakChecker(work, with_sanitizer=given.leak_sanitizer)
        failures += checker.check_itself()
        with ThreadPoolExecutor(TESTS_PER_CORE * (os.cpu_count() or 1)) as pool:
            results = list(pool.map(checker.run, [every[name] for name in names]))
        failed = [text for result in results if (text := failure(checker, result))]
    failures += failed
    for result in results:
        for line in re.findall(r"^.*LEFT OUT: .*$", result.output, re.MULTILINE):
            print(line)
    for name in left_out:
        print(f"LEFT OUT: {name}: it needs Linux, for {NEEDS_LINUX[name]}")
    for what, why in checker.left_out.items():
        print(f"LEFT OUT: {what}: {why}")
    print(*failures, sep="\n")
    seconds |= {result.test.name: round(result.seconds, 2) for result in results}
    report = {
        "tests": len(results),
        "processes": sum(result.processes for result in results),
        "left": Counter(kind for result in results for kind in result.kinds()),
        "failures": failures,
        "left_out": checker.left_out,
        "seconds": round(time.monotonic() - began, 1),
        "seconds_of_tests": dict(sorted(seconds.items(), key=lambda item: -item[1])),
    }
    given.report.write_text(json.dumps(report, indent=2) + "\n", "utf-8")
    print(f"rust: {len(results) - len(failed)} passed, {len(failures)} failed")
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
