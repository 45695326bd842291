"""The tasks of the project. Some talk to the test through files in the current directory."""

import os
import signal
import time
from pathlib import Path

import django

if django.VERSION < (6, 0):
    from django_tasks import signals, task
else:
    from django.tasks import signals, task


def note(text):
    with open("notes", "a") as file:
        file.write(f"{text}\n")


def note_signal(name):
    return lambda task_result, **_: note(f"{name} {task_result.status}")


if "SHOP_SIGNALS" in os.environ:
    for name in ("started", "finished"):
        getattr(signals, f"task_{name}").connect(note_signal(name), weak=False)


@task
def add(first, second):
    return first + second


@task
def write(text):
    note(text)


@task
async def echo(text):
    return text


@task
def repeat(text, times):
    return text * times


@task(takes_context=True, retry_delays=[0.05, 0])
def fail(context, times):
    if context.attempt <= times:
        raise ValueError(f"attempt {context.attempt}")
    return context.attempt


@task
def wait_for_file(name):
    note("waiting")
    while not Path(name).exists():
        time.sleep(0.01)


@task
def die():
    os.kill(os.getpid(), signal.SIGKILL)
