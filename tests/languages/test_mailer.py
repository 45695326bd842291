"""Runs the producer, the worker and the admin program of each language's page.

SPDX-License-Identifier: Apache-2.0
"""

from __future__ import annotations

import json
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest

import cairnlog
from harness.build_outputs import CHECKOUT, built, c_program, java_program

NAMES = ("producer", "worker", "admin")
MAX_SECONDS = 120
FIRST_DELAY_MS = 30_000
# The worker in Rust has no handler, and the JVM reports the signal.
STATUS_AFTER_SIGTERM = {"rust": -signal.SIGTERM, "java": 128 + signal.SIGTERM}


def commands(language: str, folder: Path) -> list[list[str]]:
    if language == "python":
        return [[sys.executable, f"{CHECKOUT}/python/examples/mailer/{name}.py"] for name in NAMES]
    if language == "rust":
        return [[str(built(f"examples/mailer-{name}"))] for name in NAMES]
    if language == "java":
        sources = CHECKOUT / "java" / "examples" / "mailer"
        return [java_program(sources / f"{name.title()}.java", folder) for name in NAMES]
    sources = CHECKOUT / "ffi" / "examples" / "mailer"
    return [c_program(sources / f"{name}.{language}", folder) for name in NAMES]


def run(command: list[str], folder: Path, text: str = "") -> str:
    ended = subprocess.run(
        command, cwd=folder, input=text, capture_output=True, text=True, timeout=MAX_SECONDS
    )
    assert ended.returncode == 0, ended.stderr
    return ended.stdout


def postpone_the_retry(path: Path) -> None:
    """Lets the job fail again with the same error. Then no later program finds its retry due."""
    with cairnlog.Store.open(path) as store, store.consumer("senders", "mails") as consumer:
        store.retry_jobs("senders", "mails", "retrying")
        (job,) = consumer.poll(1, MAX_SECONDS)
        job.note_error(job.message.property("CAIRN_ERROR") or "")
        assert job.retry_later(delay=3600)


@pytest.mark.parametrize(
    "language",
    ["python", "rust", "c", "cc", pytest.param("java", marks=pytest.mark.part("languages.java"))],
)
def test_a_job_is_sent_a_failed_one_backs_off_and_the_backup_has_the_nightly_job(
    language: str, tmp_path: Path
) -> None:
    def tool(*words: str, text: str = "") -> list[dict]:
        printed = run([str(built("cairnlog")), *words, "--json"], tmp_path, text)
        return [json.loads(line) for line in printed.splitlines()]

    producer, worker, admin = commands(language, tmp_path)
    run(producer, tmp_path)
    tool("append", "data", "-t", "mails", text="bob\n")

    started_ms = int(time.time() * 1000)
    with subprocess.Popen(worker, cwd=tmp_path, stdout=subprocess.PIPE, text=True) as working:
        try:
            deadline = time.monotonic() + MAX_SECONDS
            while not (retries := tool("delays", "data", "--list")):
                assert working.poll() is None and time.monotonic() < deadline
                time.sleep(0.05)
            assert working.stdout.readline() == "sent to ada@example.com\n"
            working.terminate()
            assert working.wait(MAX_SECONDS) == STATUS_AFTER_SIGTERM.get(language, 0)
        finally:
            working.kill()
    assert [retry["body"] for retry in retries] == ["bob"]
    assert retries[0]["deliver_at"] >= started_ms + FIRST_DELAY_MS

    postpone_the_retry(tmp_path / "data")
    assert run(admin, tmp_path) == "0 ready, 0 running, 2 scheduled\n"
    nightly = tool("delays", "backup", "--list", "-t", "mails")
    assert [job["every"] for job in nightly if job["keys"]] == ["0 3 * * * Europe/Berlin"]

    if language == "java":
        repair = java_program(CHECKOUT / "java/examples/mailer/Repair.java", tmp_path)
    elif language in ("c", "cc"):
        repair = c_program(CHECKOUT / f"ffi/examples/mailer/repair.{language}", tmp_path)
    else:
        return
    (failed,) = run(repair, tmp_path).splitlines()
    assert failed.endswith(" is no address")
    assert "bob" not in [job["body"] for job in tool("delays", "data", "--list")]
