"""Fills the file system in ./disk while a worker has a backlog, and frees it again.

With the argument `limit` it then refuses only new tasks. With `full` it has no space at all.
"""

import contextlib
import os
import subprocess
import sys
from pathlib import Path

from kombu.exceptions import OperationalError

import cairnlog
from celery import chord
from real_workers import MAX_SECONDS, Processes, notes, until
from shop.celery_app import app


def fill():
    with open("disk/other", "ab", buffering=0) as file, contextlib.suppress(OSError):
        while True:
            file.write(bytes(1 << 12))


def refuses():
    try:
        app.send_task("probe", queue="probe", retry=False)
    except OperationalError, cairnlog.Error:
        return True
    return False


def main(processes, is_complete):
    add, same, total = (app.tasks[name] for name in ("add", "same", "total"))
    app.tasks["wait_for_file"].delay("go")
    large = "x" * 3_000_000
    results = [same.delay(large) for _ in range(12 if is_complete else 1)]
    chain = (add.s(1, 1) | add.s(1).set(queue="mail.urgent")).delay()
    body = chord([add.s(1, 1), add.s(2, 2)], total.s())()
    retried = app.tasks["shaky"].delay()
    app.tasks["reject"].delay()
    with open("log", "w") as log:
        command = "-m", "celery", "-A", "shop.celery_app", "worker", "-c1", "--task-events"
        processes.start(*command, stdout=log, stderr=subprocess.STDOUT)
    notes(1)
    if is_complete:
        fill()
        Path("go").touch()
        until(lambda: fill() or "The worker waits" in Path("log").read_text())
        os.remove("disk/other")
    else:
        with open("disk/other", "wb") as file:
            free = os.statvfs("disk")
            os.posix_fallocate(file.fileno(), 0, free.f_bavail * free.f_frsize - (18 << 20))
        until(refuses)
        Path("go").touch()
        until(lambda: app.control.ping(limit=1))

    assert all(result.get(MAX_SECONDS) == large for result in results)
    assert [result.get(MAX_SECONDS) for result in (chain, body, retried)] == [3, 6, 2]
    store = app.backend._results.store
    until(lambda: store.backlog("celery-celery", "celery-celery").dead == 1)
    assert sorted(notes()[1:]) == ["reject", "total"]


if __name__ == "__main__":
    os.mkdir("disk/store")
    os.symlink("disk/store", "store")
    with contextlib.closing(Processes()) as started:
        main(started, is_complete=sys.argv[1] == "full")
