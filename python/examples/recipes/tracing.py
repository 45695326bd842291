"""Makes each attempt of a task a span in the OpenTelemetry trace that has enqueued its job.

Set up the package `opentelemetry-sdk` in the module of your tasks, and call `trace_jobs` there.
"""

from collections.abc import Iterator

from opentelemetry import propagate, trace

from cairnlog.tasks import Attempt, NewJob, Tasks

tracer = trace.get_tracer("tasks")


def trace_jobs(tasks: Tasks) -> None:
    @tasks.around_enqueue
    def send(job: NewJob) -> Iterator[None]:
        with tracer.start_as_current_span(f"send {job.task}", kind=trace.SpanKind.PRODUCER):
            propagate.inject(job.properties)
            yield

    @tasks.around_attempt
    def process(attempt: Attempt) -> Iterator[None]:
        name, parent = f"process {attempt.task}", propagate.extract(attempt.properties)
        with tracer.start_as_current_span(name, parent, trace.SpanKind.CONSUMER) as span:
            span.set_attribute("messaging.message.id", attempt.id)
            yield
