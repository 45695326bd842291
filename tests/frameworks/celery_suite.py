"""Runs Celery's own integration tests with Redis and with cairnlog, and compares the outcomes.

    make celery-suite

Each test that passes with Redis must pass with cairnlog, or have a reason in
celery_differences.toml. Each run has a Redis of its own, because the tests' tasks write their
traces there. Other arguments go to pytest. The output of each run is in target/celery-suite.

SPDX-License-Identifier: Apache-2.0
"""

import os
import subprocess
import sys
import tempfile
import tomllib
import xml.etree.ElementTree as ElementTree
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
SOURCE = ROOT / "target" / "celery-source"
OUTPUT = ROOT / "target" / "celery-suite"
# The other files test other brokers and backends, or need none.
FILES = ("test_inspect.py", "test_tasks.py", "test_group_chains.py", "test_canvas.py")
# It names the addresses of other machines.
LEFT_OUT = "test_inspect.py::test_Inspect::test_report_with_multiserver_result_backend"
# The broker and the result backend of each run.
RUNS = {
    "redis": ("redis", "redis"),
    "broker": ("cairnlog", "redis"),
    "broker-and-backend": ("cairnlog", "cairnlog"),
}
# The runs have a network of their own, so these ports are free.
FIRST_PORT = 16379
MAX_SECONDS = 3600


def outcomes_of(run: str) -> dict[str, str]:
    port = FIRST_PORT + list(RUNS).index(run)
    report = OUTPUT / f"{run}.xml"
    report.unlink(missing_ok=True)
    with tempfile.TemporaryDirectory() as folder, open(OUTPUT / f"{run}.log", "w") as log:
        urls = {"redis": f"redis://127.0.0.1:{port}/0", "cairnlog": f"cairnlog://{folder}/store"}
        environment = {
            **os.environ,
            "TEST_BROKER": urls[RUNS[run][0]],
            "TEST_BACKEND": urls[RUNS[run][1]],
            "REDIS_HOST": "127.0.0.1",
            "REDIS_PORT": str(port),
            "C_FORCE_ROOT": "1",
            "PYTHONPATH": str(ROOT / "python"),
        }
        server = ["timeout", str(MAX_SECONDS), "redis-server", "--bind", "127.0.0.1"]
        server += ["--port", str(port), "--dir", folder, "--save", "", "--loglevel", "notice"]
        pytest = [sys.executable, "-m", "pytest", "-v", "--tb=short", "--show-capture=no"]
        pytest += ["-p", "celery.contrib.pytest", "-p", "cairnlog.celery", "-p", "no:cacheprovider"]
        pytest += ["--force-reruns", "0", "--timeout", "300", f"--junitxml={report}"]
        pytest += ["--deselect", f"t/integration/{LEFT_OUT}", *sys.argv[1:]]
        pytest += [f"t/integration/{name}" for name in FILES]
        with subprocess.Popen(server, stdout=subprocess.PIPE, text=True) as redis:
            try:
                assert any("Ready to accept" in line for line in redis.stdout), "Redis has ended"
                subprocess.run(
                    pytest, cwd=SOURCE, env=environment, stdout=log, stderr=log, timeout=MAX_SECONDS
                )
            finally:
                redis.terminate()
    return {
        f"{case.attrib['classname'].rpartition('.')[2]}::{case.attrib['name']}": _outcome_of(case)
        for case in ElementTree.parse(report).iter("testcase")
    }


def _outcome_of(case: ElementTree.Element) -> str:
    for child in case:
        if child.tag in ("failure", "error"):
            return "failed"
        if child.tag == "skipped":
            return "marked to fail" if "xfail" in child.attrib.get("type", "") else "skipped"
    return "passed"


def main() -> int:
    OUTPUT.mkdir(exist_ok=True)
    with ThreadPoolExecutor(len(RUNS)) as threads:
        outcomes = dict(zip(RUNS, threads.map(outcomes_of, RUNS), strict=True))
    reasons = tomllib.loads(Path(__file__).with_name("celery_differences.toml").read_text())
    passed = [test for test, outcome in outcomes["redis"].items() if outcome == "passed"]
    assert passed, "no test has passed with Redis"
    # Celery skips many of its tests unless the result backend is Redis.
    accepted = {"broker": ("passed",), "broker-and-backend": ("passed", "skipped")}
    for run, found in outcomes.items():
        print(f"{run}: {dict(Counter(found.values()))}")
    unexplained = [
        f"{run}: {test} passes with Redis, but here: {outcomes[run].get(test, 'not run')}"
        for run in accepted
        for test in passed
        if outcomes[run].get(test) not in accepted[run] and test not in reasons.get(run, {})
    ]
    print(*unexplained, sep="\n")
    return int(bool(unexplained))


if __name__ == "__main__":
    sys.exit(main())
