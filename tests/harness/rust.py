"""Runs each Rust test in its own process, several at a time. A test also fails if it leaks.

    PYTHONPATH=tests python3 -m harness.rust [--leak-sanitizer] [--part PART] [--only TEXT]
                                             [--repeat N] [--report FILE]

In checkers/leaks, checker.py says which leaks are found, and purpose.py which ones are intended.
The report has the time of each test. The next run reads it, and starts the slowest tests first.

A test is marked where it stands, so that `cargo test` leaves it out, too:

* `#[ignore = "slow: REASON"]` runs only without a part, or if `--only` names it.
* `ignore = "needs Linux: FEATURE"`, in a `cfg_attr`, never runs. systems.py has the whole mark.

SPDX-License-Identifier: Apache-2.0
"""

import argparse
import json
import os
import re
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from checkers.leaks.checker import WAIT_MS, LeakChecker, Result, Test
from checkers.leaks.purpose import NOT_SANITIZED, ON_PURPOSE
from harness.scratch import scratch

ROOT = Path(__file__).resolve().parents[2]
# Many tests wait for other threads or processes.
TESTS_PER_CORE = 3
# A sanitizer slows these random tests down, and each has a long run of its own.
SMALL_AMOUNTS = {"CAIRNLOG_MODEL_CASES": "2", "CAIRNLOG_SPACE_SEEDS": "1"}
ALL_TESTS = ("all-tests",)
PARTS = ("quick", "rust", "rust.product", "rust.others")
# `make test` runs these programs. They use the engine as it is built for the demo.
PRODUCT = ("core/store/", "cli/tool/")
# It leaves these of their tests to `make check`: the second role, long logs, benchmarks, and tests
# that repeat their steps for each kind of damage or each command.
LEFT_TO_CHECK = re.compile(
    r"::client$|/(?:footprint|bench|damage|reader_with_damaged_metrics|log_alone)::"
)


def functions_of(executable: str, package: Path) -> dict[str, str]:
    """The tests in a program. Each has the reason of its `ignore`, or else an empty text."""

    def output(*arguments: str) -> str:
        return subprocess.check_output([executable, *arguments], cwd=package, text=True)

    def listed(*arguments: str) -> list[str]:
        lines = output("--list", "--format", "terse", *arguments)
        return re.findall(r"^(.+): test$", lines, re.MULTILINE)

    functions = dict.fromkeys(listed(), "")
    if ignored := listed("--ignored"):
        # This runs no test. A list does not have the reasons.
        lines = output("--format", "pretty", "--color", "never", "--exact", *ignored)
        reasons = dict(re.findall(r"^test (\S+) .*?ignored, (.+)$", lines, re.MULTILINE))
        functions |= {function: reasons[function] for function in ignored}
    return functions


def tests_of(executable: str, package: Path, target: str, is_unit: bool) -> Iterator[Test]:
    """Lists the tests in a program that cargo built."""
    for function, ignored_because in functions_of(executable, package).items():
        name = f"{package.name}/{target}/{function}"
        yield Test(
            name,
            (executable, "--exact", function, "--nocapture", "--include-ignored"),
            package,
            starts_tool=package.name == "cli" and not is_unit,
            sanitized=name not in NOT_SANITIZED,
            # The checker would wait in vain for the end of a thread that stays on purpose.
            wait_ms=2000 if name in ON_PURPOSE else WAIT_MS,
            ignored_because=ignored_because,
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


def runnable(tests: Iterable[Test]) -> list[Test]:
    """Leaves out the tests that need Linux, if they were built for another system. Names them."""
    kept = []
    for test in tests:
        if test.ignored_because.startswith("needs Linux"):
            print(f"LEFT OUT: {test.name}: it {test.ignored_because}")
        else:
            kept.append(test)
    return kept


def is_slow(test: Test) -> bool:
    return test.ignored_because.startswith("slow")


def is_in_part(test: Test, part: str) -> bool:
    is_product = test.name.startswith(PRODUCT) and not LEFT_TO_CHECK.search(test.name)
    is_in_piece = {"rust.product": is_product, "rust.others": not is_product}.get(part, True)
    return is_in_piece and not is_slow(test)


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
    except OSError, ValueError, KeyError:
        return {}


def unknown_names(every: Collection[str]) -> list[str]:
    """Describes each entry of checkers/leaks/purpose.py that names no test."""
    unknown = [name for name in (*ON_PURPOSE, *NOT_SANITIZED) if name not in every]
    return [f"{name} is in checkers/leaks/purpose.py, but is no test" for name in unknown]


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

    def is_wanted(test: Test) -> bool:
        """A name finds its tests in every part."""
        if given.only or not given.part:
            return given.only in test.name
        return is_in_part(test, given.part)

    wanted = list(filter(is_wanted, every.values()))
    if not wanted:
        sys.exit(f"no test has {given.only!r} in its name")
    names = [test.name for test in runnable(wanted)] * given.repeat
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
        "processor_seconds_of_tests": {
            result.test.name: round(result.processor_seconds, 2)
            for result in sorted(results, key=lambda result: -result.processor_seconds)
        },
    }
    given.report.write_text(json.dumps(report, indent=2) + "\n", "utf-8")
    print(f"rust: {len(results) - len(failed)} passed, {len(failures)} failed")
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
