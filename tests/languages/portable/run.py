"""Runs the code for macOS on Linux, with the rules of that system where they differ.

    python3 tests/languages/portable/run.py [--only TEXT] [rust|python]

Builds with `--cfg cairnlog_portable` in target/portable. Everything runs with xnu.c, 256
descriptors and a long temporary directory: faults.py, all tests in Rust and Python, and more plans
of the simulation.

SPDX-License-Identifier: Apache-2.0
"""

import argparse
import os
import resource
import shutil
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from checkers.leaks.checker import Test
from harness.rust import TESTS_PER_CORE, built_tests, runnable
from harness.scratch import scratch

ROOT = Path(__file__).resolve().parents[3]
HERE = Path(__file__).resolve().parent
TARGET = ROOT / "target" / "portable"
DESCRIPTORS = 256
SIMULATED_PLANS = 200
TEST_TIMEOUT_S = 900


def build() -> list[Test]:
    """Builds the tool and the package for Python. Returns the tests in Rust."""
    os.environ.update(RUSTFLAGS="--cfg cairnlog_portable", CARGO_TARGET_DIR=str(TARGET))
    # This build is rare, so the data for incremental builds would only cost time.
    os.environ["CARGO_INCREMENTAL"] = "0"
    tests = list(built_tests())
    package = TARGET / "package" / "cairnlog"
    shutil.rmtree(package, ignore_errors=True)
    shutil.copytree(ROOT / "python" / "cairnlog", package, ignore=shutil.ignore_patterns("*.so"))
    shutil.copy(TARGET / "debug" / "lib_native.so", package / "_native.abi3.so")
    compiler = [os.environ.get("CC", "cc"), "-std=gnu23", "-shared", "-fPIC", "-O1"]
    compiler += ["-Wall", "-Wextra"]
    subprocess.run([*compiler, HERE / "xnu.c", "-o", TARGET / "xnu.so", "-ldl"], check=True)
    return tests


def imitate(temporary: Path) -> None:
    """Lets all later children run as on a Mac."""
    long_path = temporary / "var" / "folders" / ("z" * 80) / "T"
    long_path.mkdir(parents=True)
    os.environ.update(
        TMPDIR=str(long_path),
        LD_PRELOAD=str(TARGET / "xnu.so"),
        PYTHONPATH=str(TARGET / "package"),
        CAIRNLOG_TARGET=str(TARGET / "debug"),
        CAIRNLOG_TEST_SYSTEM="macos",
        CAIRNLOG_SIMULATION_SEEDS=str(SIMULATED_PLANS),
    )
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (DESCRIPTORS, most))


def passes(test: Test) -> bool:
    try:
        ended = subprocess.run(
            test.command,
            cwd=test.directory,
            capture_output=True,
            timeout=TEST_TIMEOUT_S,
            check=False,
        )
    except subprocess.TimeoutExpired:
        print(f"FAILED {test.name}: it hangs", flush=True)
        return False
    if ended.returncode != 0:
        output = (ended.stdout + ended.stderr).decode(errors="replace")
        print(f"FAILED {test.name}: {output[-3000:]}", flush=True)
    return ended.returncode == 0


def pytest(*arguments: str | Path) -> bool:
    command = [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider", *arguments]
    return subprocess.run(command, cwd=ROOT, check=False).returncode == 0


def main() -> int:
    parser = argparse.ArgumentParser(description="Runs the code for macOS on Linux.")
    parser.add_argument("--only", help="runs only the tests in Rust whose names contain this text")
    parser.add_argument("piece", nargs="?", choices=("rust", "python"), help="default: both")
    given = parser.parse_args()
    tests = [test for test in build() if (given.only or "") in test.name]
    if given.piece == "python":
        tests = []
    tests = runnable(tests)
    passed = []
    with scratch() as temporary:
        imitate(temporary)
        if given.only is None and given.piece != "rust":
            passed.append(pytest("--confcutdir", HERE, HERE / "faults.py"))
            passed.append(pytest(ROOT / "python" / "tests"))
        with ThreadPoolExecutor(TESTS_PER_CORE * (os.cpu_count() or 1)) as pool:
            results = list(pool.map(passes, tests))
    if tests:
        print(f"rust: {sum(results)} passed, {results.count(False)} failed")
    return 0 if all(passed + results) else 1


if __name__ == "__main__":
    sys.exit(main())
