"""What a process that shares a store offers to a later format that must keep it out.

docs/internals/formats.md has the steps that rely on this.

SPDX-License-Identifier: Apache-2.0
"""

import fcntl
import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from cairnlog import Store

MARKER = "needs-a-later-cairnlog"
LEADER_BYTE, SHARING_BYTE = 0, 2
CLIENT = """
import os, signal, sys, cairnlog
store = cairnlog.Store.open(sys.argv[1], shared=True)
store.append("jobs", "ready")
os.kill(os.getpid(), signal.SIGSTOP)
try:
    store.append("jobs", "too late")
except cairnlog.Error as error:
    print(error.status.name, error, flush=True)
os._exit(0)
"""


@pytest.fixture
def client(tmp_path: Path) -> Iterator[subprocess.Popen[str]]:
    """A stopped client of the store in `tmp_path`, whose leader has closed it."""
    leader = Store.open(tmp_path, shared=True, segment_size_bytes="64K")
    command: list[str | Path] = [sys.executable, "-c", CLIENT, tmp_path]
    with leader, subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        try:
            assert os.WIFSTOPPED(os.waitpid(process.pid, os.WUNTRACED)[1])
            leader.close()
            yield process
        finally:
            process.kill()


def is_locked(store: Path, byte: int) -> bool:
    with (store / "lock").open("r+b") as file:
        try:
            fcntl.lockf(file, fcntl.LOCK_EX | fcntl.LOCK_NB, 1, byte)
        except BlockingIOError, PermissionError:
            return True
        return False


def contents(store: Path) -> dict[Path, tuple[int, bytes]]:
    """Each file and directory, with the time of its last change and its bytes."""
    return {
        path: (path.stat().st_mtime_ns, path.read_bytes() if path.is_file() else b"")
        for path in (store, *store.rglob("*"))
    }


def test_a_lock_shows_a_client_also_between_two_leaders(
    client: subprocess.Popen[str], tmp_path: Path
) -> None:
    assert not is_locked(tmp_path, LEADER_BYTE)
    assert is_locked(tmp_path, SHARING_BYTE)
    client.kill()
    client.wait()
    assert not is_locked(tmp_path, SHARING_BYTE)


def test_a_client_that_outlives_its_leader_cannot_lead_a_marked_store(
    client: subprocess.Popen[str], tmp_path: Path
) -> None:
    (tmp_path / "commitlog" / MARKER).touch()
    before = contents(tmp_path)
    client.send_signal(signal.SIGCONT)
    printed, _ = client.communicate(timeout=120)
    assert printed.startswith("FOREIGN_FILE") and MARKER in printed
    assert contents(tmp_path) == before
