"""Runs what the manual shows of OpenTelemetry, Sentry and watchfiles, with these packages.

SPDX-License-Identifier: Apache-2.0
"""

import os
import shlex
import signal
import subprocess
import time

import pytest

import cairnlog
from harness.build_outputs import CHECKOUT
from harness.page_runs import environment_of_examples
from harness.pages import blocks
from project.observed_task import run_observed

pytestmark = pytest.mark.part("frameworks")
MAX_SECONDS = 120


@pytest.mark.parametrize("time_limit", ["", "1h"])
def test_each_attempt_is_traced_and_the_last_is_reported(tmp_path, time_limit):
    recipes = (CHECKOUT / "python/examples/recipes").glob("*.py")
    run_observed({path.name: path.read_text() for path in recipes}, tmp_path, time_limit)


def test_watchfiles_restarts_the_worker(tmp_path):
    def write(version):
        program = "import cairnlog; tasks = cairnlog.Tasks('data')\n"
        (tmp_path / "next").write_text(f"{program}tasks.task(lambda: {version}, name='version')")
        (tmp_path / "next").replace(tmp_path / "app.py")

    def running_version():
        return int(store.result("tasks", store.append("version", {}).id, MAX_SECONDS))

    (command,) = (it.text for it in blocks("docs/tasks.md") if it.text.startswith("watchfiles"))
    write(1)
    options = {"cwd": tmp_path, "env": environment_of_examples(), "process_group": 0}
    with (
        cairnlog.Store.open(tmp_path / "data", preset="jobs") as store,
        subprocess.Popen(shlex.split(command), **options) as watcher,
    ):
        try:
            assert running_version() == 1
            end = time.monotonic() + MAX_SECONDS
            while running_version() != 22:
                assert time.monotonic() < end
                write(22)
                time.sleep(1)
        finally:
            os.killpg(watcher.pid, signal.SIGKILL)
