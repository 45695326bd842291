"""Runs a failing task with the recipes for OpenTelemetry and Sentry.

SPDX-License-Identifier: Apache-2.0
"""

import subprocess
import sys
from pathlib import Path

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


def run_observed(recipes: dict[str, str], directory: Path, time_limit: str) -> None:
    """Fails unless each attempt is traced, and the last one is reported."""
    for name, text in {**recipes, "app.py": OBSERVED}.items():
        (directory / name).write_text(text)
    command = [sys.executable, "app.py", time_limit]
    printed = subprocess.check_output(command, cwd=directory, text=True, timeout=MAX_SECONDS)
    send, inner, first, _, reported, second = (line.split(",") for line in printed.splitlines())
    for name, _, parent, status in (first, second):
        assert (name, parent, status) == ("process fail", send[1], "ERROR")
    assert inner[2] == first[1]
    assert reported == ["sentry", "fail", "KeyError"]
