"""Runs Django's workers while the small file system in disk/ is full."""

import contextlib
import os
import shutil
import subprocess
from pathlib import Path

import pytest

from cairnlog import BusyError
from django_project import Project, finished, job_of, refreshed, store, tasks
from real_workers import MAX_SECONDS, until

LARGE = 3 << 20
FILLER = Path("disk/filler")


def fill(left_bytes):
    with open(FILLER, "ab", buffering=0) as file, contextlib.suppress(OSError):
        while (disk := os.statvfs("disk")).f_bavail * disk.f_frsize > left_bytes:
            file.write(bytes(1 << 16))


def waiting_worker(project, *flags):
    worker = project.worker(*flags, stderr=subprocess.PIPE)
    os.set_blocking(worker.stderr.fileno(), False)
    output = bytearray()

    def waits():
        output.extend(worker.stderr.buffer.read() or b"")
        assert worker.poll() is None, output
        return b"The worker waits" in output

    until(waits)
    return worker


def workers_use_the_reserve(project):
    project.configure(path="disk/store")
    chains = [tasks.enqueue_length.enqueue(size) for size in range(3)]
    fill(6 << 20)
    # The store looks at the disk when it opens.
    store().close()
    with pytest.raises(BusyError):
        until(lambda: not tasks.add.enqueue(1, 2))
    series = {"new": {"task": "shop.tasks.write", "schedule": "1000h", "args": [1]}}
    project.configure(path="disk/store", recurring=series)
    worker = waiting_worker(project)
    for size, chain in enumerate(chains):
        successor = tasks.length.get_result(finished(chain).return_value)
        assert finished(successor).return_value == size
    FILLER.unlink()
    store().close()
    until(lambda: store().series())
    worker.terminate()
    assert worker.wait(MAX_SECONDS) == 0


def a_worker_waits(project, left_bytes, task, *args):
    """A new store has reserved less than LARGE, so it cannot store the outcome of the task."""
    store().close()
    shutil.rmtree("disk/store")
    project.configure(path="disk/store")
    result = task.enqueue(*args)
    # A worker that created these on the full disk would wait before it takes the task.
    task.get_backend().topic("mail.urgent")
    fill(left_bytes)
    stopped = waiting_worker(project, "--processes", "1")
    stopped.terminate()
    assert stopped.wait(MAX_SECONDS) == 0
    # Without any space, the store may be unable to write its index, and to answer.
    if left_bytes:
        job = job_of(result)
        assert (job.state, job.attempts, job.crashes) == ("ready", 0, 0)
    worker = waiting_worker(project, "--burst")
    FILLER.unlink()
    assert worker.wait(MAX_SECONDS) == 0 and refreshed(result).errors == []
    return result.return_value


with pytest.MonkeyPatch.context() as patch, contextlib.closing(Project(patch)) as project:
    workers_use_the_reserve(project)
    assert len(a_worker_waits(project, 0, tasks.repeat, "x", LARGE)) == LARGE
    successor_id = a_worker_waits(project, 1 << 20, tasks.enqueue_length, LARGE)
    assert tasks.length.get_result(successor_id).return_value == LARGE
