"""Runs what the manual shows of OpenTelemetry, Sentry and watchfiles, with these packages.

SPDX-License-Identifier: Apache-2.0
"""

import os
import shlex
import signal
import subprocess
import sys
import time

import pytest

import cairnlog
from test_docs import blocks, environment_of_examples
from test_recipes import FILES

pytestmark = pytest.mark.part("frameworks")
MAX_SECONDS = 120
OBSERVED = """
import contextlib, os, sys, cairnlog, sentry_sdk, reporting, tracing
from opentelemetry import trace
from opentelemetry.sdk.trace import TracerProvider, export

def line_of(span):
    parent = span.parent and span.parent.span_id
    return f"{span.name},{span.context.span_id},{parent},{span.status.status_code.name}\\n"

class Printer(sentry_sdk.Transport):
    def capture_envelope(self, envelope):
        if event := envelope.get_event():
            error = event["exception"]["values"][-1]["type"]
            print("sentry", event["tags"]["task"], error, sep=",", flush=True)

trace.set_tracer_provider(provider := TracerProvider())
exporter = export.ConsoleSpanExporter(formatter=line_of)
provider.add_span_processor(export.SimpleSpanProcessor(exporter))
sentry_sdk.init(transport=Printer(), auto_enabling_integrations=False)
tasks = cairnlog.Tasks("data")
tracing.trace_jobs(tasks)
reporting.report_failures(tasks)

@tasks.task(max_retries=1, retry_delays=[0], time_limit=sys.argv[1] or None)
async def fail():
    tracing.tracer.start_span("inner").end()
    raise KeyError

if __name__ == "__main__":
    with contextlib.suppress(cairnlog.JobDeadError):
        job = fail.enqueue()
        with tasks.worker():
            job.result()
"""


@pytest.mark.parametrize("time_limit", ["", "1h"])
def test_each_attempt_is_traced_and_the_last_is_reported(tmp_path, time_limit):
    for name, text in {**FILES, "app.py": OBSERVED}.items():
        (tmp_path / name).write_text(text)
    command = [sys.executable, "app.py", time_limit]
    printed = subprocess.check_output(command, cwd=tmp_path, text=True, timeout=MAX_SECONDS)
    send, inner, first, _, reported, second = (line.split(",") for line in printed.splitlines())
    for name, _, parent, status in (first, second):
        assert (name, parent, status) == ("process fail", send[1], "ERROR")
    assert inner[2] == first[1]
    assert reported == ["sentry", "fail", "KeyError"]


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
