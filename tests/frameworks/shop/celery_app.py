"""A Celery application. Its store and the files of its tasks are in the current directory."""

import os
import signal
import time
from pathlib import Path

from celery import Celery
from celery.exceptions import Reject
from kombu import Exchange, Queue

import cairnlog.celery  # noqa: F401


def note(text):
    with open("notes", "a") as file:
        file.write(f"{text}\n")


def make_app(query=""):
    # A busy machine must not make an append fail.
    url = f"cairnlog://{Path.cwd()}/store?page_cache_busy_timeout_ms=10min{query}"
    app = Celery("shop", broker=url, backend=url)
    app.conf.update(
        task_acks_late=True, task_reject_on_worker_lost=True, worker_prefetch_multiplier=1
    )

    @app.task(name="add", shared=False)
    def add(first, second):
        return first + second

    @app.task(name="total", shared=False)
    def total(numbers):
        note("total")
        return sum(numbers)

    @app.task(name="write", shared=False)
    def write(text):
        note(text)

    @app.task(name="shaky", bind=True, shared=False)
    def shaky(self):
        if self.request.retries < 2:
            raise self.retry(countdown=0.05)
        return self.request.retries

    @app.task(name="wait_for_file", bind=True, shared=False)
    def wait_for_file(self, name):
        note(f"{os.getpid()} {self.request.delivery_info['redelivered']}")
        while not Path(name).exists():
            time.sleep(0.01)

    @app.task(name="same", shared=False)
    def same(value):
        return value

    @app.task(name="extend", bind=True, shared=False)
    def extend(self, value):
        self.add_to_chord(same.s(value + 1))
        return value

    @app.task(name="reject", shared=False)
    def reject():
        note("reject")
        raise Reject(requeue=False)

    @app.task(name="kill_worker", shared=False)
    def kill_worker():
        note("kill")
        os.killpg(0, signal.SIGKILL)

    return app


app = make_app()
# Only the workers know this binding.
app.conf.task_queues = [
    Queue("celery"),
    Queue("short", Exchange("short"), routing_key="short", auto_delete=True),
    Queue("mail.urgent", Exchange("mail", type="topic"), routing_key="mail.*"),
]
app.conf.beat_schedule = {"tick": {"task": "write", "schedule": 0.2, "args": ["tick"]}}
