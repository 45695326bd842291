"""A kill after an explicit stop is no crash of the running jobs."""

import contextlib
import signal
import subprocess
import sys
from pathlib import Path

import pytest

import cairnlog

WORKER = """
import os, signal, sys, threading, cairnlog
store = cairnlog.Store.open(sys.argv[1], preset="jobs", shared=sys.argv[2] != "alone")
begun = threading.Event()
push = store.subscribe("g", "t", lambda job: begun.set() or threading.Event().wait())
signal.signal(signal.SIGTERM, lambda *_: push.stop())
begun.wait()
if sys.argv[3] == "True":
    signal.raise_signal(signal.SIGTERM)
os.kill(os.getpid(), signal.SIGKILL)
"""


@pytest.mark.parametrize("role", ["alone", "leader", "client"])
@pytest.mark.parametrize("stops", [True, False])
def test_only_a_kill_without_a_stop_is_a_crash(tmp_path: Path, role: str, stops: bool) -> None:
    def open_store() -> cairnlog.Store:
        return cairnlog.Store.open(tmp_path, preset="jobs", shared=role != "alone")

    with open_store() as store:
        store.append("t", b"export")
    with open_store() if role == "client" else contextlib.nullcontext():
        for _ in range(2):
            command = [sys.executable, "-c", WORKER, str(tmp_path), role, str(stops)]
            assert subprocess.run(command, check=False).returncode == -signal.SIGKILL
        with open_store() as store, store.consumer("g", "t") as consumer:
            job = store.job("g", next(consumer).id)
            assert job is not None
            assert job.crashes == (0 if stops else 2)
