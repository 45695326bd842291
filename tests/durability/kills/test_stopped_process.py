"""An append that waits for a new log file outlasts a pause of its process.

SPDX-License-Identifier: Apache-2.0
"""

import os
import signal
import subprocess
import time
from collections.abc import Callable
from pathlib import Path

import pytest

from harness.build_outputs import built, calls_library

MAX_SECONDS = 120
# An append waits 5 seconds for a log file.
PAUSE_SECONDS = 6


def wait_until(condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + MAX_SECONDS
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.02)


def resume_until_ended(process: subprocess.Popen[str]) -> None:
    """Repeats SIGCONT, because on a slow machine the first one can come before the stop."""

    def has_ended() -> bool:
        process.send_signal(signal.SIGCONT)
        return process.poll() is not None

    wait_until(has_ended)


@pytest.mark.needs_linux("LD_PRELOAD")
def test_an_append_that_waits_for_a_log_file_outlasts_a_pause(tmp_path: Path) -> None:
    store = tmp_path.resolve() / "store"
    lines = tmp_path / "lines"
    lines.write_text("20 pears\n")
    log = tmp_path / "calls"
    log.touch()
    # The store creates its first log file only when an append waits for it. The process stops
    # itself in that call, so the append does not use up its time while this test is slow.
    environment = {
        "LD_PRELOAD": str(calls_library(tmp_path / "calls.so")),
        "CALLS_LOG": str(log),
        "CALLS_STOP": f"ftruncate64 {store}/commitlog/",
    }
    with subprocess.Popen(
        [built("cairnlog"), "append", store, "-t", "t", "--segment-size", "64K", lines],
        env={**os.environ, **environment},
        stdout=subprocess.DEVNULL,
        stderr=subprocess.PIPE,
        text=True,
    ) as writer:
        try:
            wait_until(lambda: "stopping" in log.read_text().splitlines())
            time.sleep(PAUSE_SECONDS)
            resume_until_ended(writer)
        finally:
            writer.kill()
        _, errors = writer.communicate()
    assert writer.returncode == 0, errors
    assert subprocess.check_output([built("cairnlog"), "cat", store]) == b"20 pears\n"
