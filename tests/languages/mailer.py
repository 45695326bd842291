"""Runs the producer, the worker and the admin program of a language's page.

SPDX-License-Identifier: Apache-2.0
"""

import json
import signal
import subprocess
import sys
import time
from pathlib import Path

import cairnlog
from harness.build_outputs import CHECKOUT, built, c_program, java_program, rust_program
from harness.output import output_of

FOLDERS = {
    "python": "python/examples/mailer",
    "rust": "core/examples/mailer",
    "c": "ffi/examples/mailer",
    "cc": "ffi/examples/mailer",
    "java": "java/examples/mailer",
}
MAX_SECONDS = 120
FIRST_DELAY_MS = 30_000
# The worker in Rust has no handler, and the JVM reports the signal.
STATUS_AFTER_SIGTERM = {"rust": -signal.SIGTERM, "java": 128 + signal.SIGTERM}


def program(root: Path, language: str, name: str, folder: Path) -> list[str]:
    sources = root / FOLDERS[language]
    if language == "python":
        return [sys.executable, str(sources / f"{name}.py")]
    if language == "rust" and root == CHECKOUT:
        return [str(built(f"examples/mailer-{name}"))]
    if language == "rust":
        return rust_program(sources / f"{name}.rs", folder)
    if language == "java":
        return java_program(sources / f"{name.title()}.java", folder)
    return c_program(sources / f"{name}.{language}", folder)


def postpone_the_retry(path: Path) -> None:
    """Lets the job fail again with the same error. Then no later program finds its retry due."""
    with cairnlog.Store.open(path) as store, store.consumer("senders", "mails") as consumer:
        store.retry_jobs("senders", "mails", "retrying")
        (job,) = consumer.poll(1, MAX_SECONDS)
        job.note_error(job.message.property("CAIRN_ERROR") or "")
        assert job.retry_later(delay=3600)


def run_mailer(root: Path, language: str, folder: Path) -> None:
    """Runs the programs of the tree at `root` in `folder`."""

    def tool(*words: str, text: str = "") -> list[dict]:
        printed = output_of([str(built("cairnlog")), *words, "--json"], folder, text)
        return [json.loads(line) for line in printed.splitlines()]

    producer, worker, admin = (
        program(root, language, name, folder) for name in ("producer", "worker", "admin")
    )
    output_of(producer, folder)
    tool("append", "data", "-t", "mails", text="bob\n")

    started_ms = int(time.time() * 1000)
    with subprocess.Popen(worker, cwd=folder, stdout=subprocess.PIPE, text=True) as working:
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

    postpone_the_retry(folder / "data")
    assert output_of(admin, folder) == "0 ready, 0 running, 2 scheduled\n"
    nightly = tool("delays", "backup", "--list", "-t", "mails")
    assert [job["every"] for job in nightly if job["keys"]] == ["0 3 * * * Europe/Berlin"]

    if language in ("python", "rust"):
        return
    (failed,) = output_of(program(root, language, "repair", folder), folder).splitlines()
    assert failed.endswith(" is no address")
    assert "bob" not in [job["body"] for job in tool("delays", "data", "--list")]
