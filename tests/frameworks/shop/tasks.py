"""The tasks of the project. Some talk to the test through files in the current directory."""

import ctypes
import fcntl
import importlib
import logging
import math
import multiprocessing
import os
import signal
import subprocess
import sys
import time
from pathlib import Path

from django.tasks import signals, task

if "SHOP_NEEDS" in os.environ:
    importlib.import_module(os.environ["SHOP_NEEDS"])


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


@task
def process_id():
    return os.getpid()


@task(time_limit=math.inf)
def process_id_without_limit():
    return os.getpid()


@task(time_limit=3600)
def wait_in_a_child(name):
    note(os.getpid())
    while not Path(name).exists():
        time.sleep(0.01)


@task
def hang():
    """Stays in C with the interpreter's lock. It and its subprocess lock the file `held`."""
    with open("held", "w") as held:
        fcntl.flock(held, fcntl.LOCK_SH)
        subprocess.Popen(["sleep", "600"], stdin=held)
        note("hanging")
        ctypes.PyDLL(None).sleep(600)


@task(time_limit=0.3, retry_delays=[0])
def hang_with_a_limit():
    hang.call()


@task(time_limit=3600)
def fail_and_hang_in_the_log():
    for name in ("cairnlog.django", "django.tasks"):
        logging.getLogger(name).addFilter(lambda _: hang.call())
    raise ValueError("in time")


@task(time_limit=3600)
def describe_process():
    return {
        "arguments": sys.orig_argv[1:],
        "directory": os.getcwd(),
        "path": sys.path,
        "color": os.environ.get("SHOP_COLOR"),
    }


@task
def enqueue_length(size):
    return length.enqueue("x" * size).id


@task
def length(text):
    return len(text)


@task
def fail_with(text, times):
    raise ValueError(text * times)


@task
def end_a_fork():
    fork = multiprocessing.get_context("fork").Process(target=time.sleep, args=[600])
    fork.start()
    fork.terminate()
    fork.join()
    return fork.exitcode


@task(time_limit=math.inf)
def leave_a_fork():
    multiprocessing.get_context("fork").Process(target=time.sleep, args=[600]).start()


@task(retry_delays=[3600])
def fail_after_file(name):
    wait_for_file.call(name)
    raise ValueError(name)


@task(takes_context=True, retry_delays=[1], time_limit=3600)
def note_attempts(context):
    note(f"attempt {context.attempt}")
    if context.attempt == 1:
        raise ValueError("the first attempt")
    write.enqueue("successor")
