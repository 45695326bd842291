"""A store in a process where other parts close files, or wait for signals."""

import os
import signal
from pathlib import Path

import pytest

import cairnlog
from conftest import OpenStore, run_program

# Like python-daemon, which closes everything from 3 on. The next files of the program then have the
# numbers that the store had.
CLOSED = """
import os, sys, cairnlog
store = cairnlog.Store.open(sys.argv[1], segment_size_bytes="1M")
for _ in range(10):
    store.append("orders", b"before")
next(store.tail("orders"))  # the queue has its file
os.closerange(3, 256)
mine = [open(f"{sys.argv[2]}/{number}", "w+b", buffering=0) for number in range(16)]
for file in mine:
    file.write(b"my own text")
while True:
    try:
        store.append("orders", b"after")
    except cairnlog.FencedError as error:
        print(error)
        break
try:
    store.close()
except cairnlog.Error:
    pass
for file in mine:
    file.write(b", still open")
"""


def run(program: str, *arguments: Path) -> str:
    done = run_program(program, *arguments)
    assert done.returncode == 0, done.stderr
    return done.stdout


@pytest.fixture
def racing_descriptors(monkeypatch: pytest.MonkeyPatch) -> None:
    """For programs that close or use the descriptors of the store's threads on purpose.
    ThreadSanitizer would report that as a race."""
    monkeypatch.setenv("TSAN_OPTIONS", os.environ.get("TSAN_OPTIONS", "") + ":report_bugs=0")


@pytest.mark.usefixtures("racing_descriptors")
def test_a_store_whose_files_were_closed_writes_to_no_others(tmp_path: Path) -> None:
    mine = tmp_path / "mine"
    mine.mkdir()
    said = run(CLOSED, tmp_path / "store", mine)
    assert "another part of this program has closed" in said
    texts = {file.read_bytes() for file in mine.iterdir()}
    assert texts == {b"my own text, still open"}
    with cairnlog.Store.open(tmp_path / "store") as store:
        assert sum(1 for _ in store.scan()) >= 10


# The writer does not notice that the sockets are closed, because they have copies, as in a child.
UNPLUGGED = """
import contextlib, os, stat, sys, time, cairnlog
store = cairnlog.Store.open(sys.argv[1], shared=True, flush_mode="sync", sync_flush_timeout_ms="1h")
store.append("orders", b"before")
time.sleep(0.01)  # so that the writer must be woken
for number in range(3, 100):
    with contextlib.suppress(OSError):
        if stat.S_ISSOCK(os.fstat(number).st_mode):
            os.dup2(number, number + 100)
            os.close(number)
store.append("orders", b"after")
store.close()
"""


@pytest.mark.usefixtures("racing_descriptors")
def test_a_process_whose_sockets_were_closed_appends_once(
    open_store: OpenStore, tmp_path: Path
) -> None:
    with open_store(tmp_path, shared=True, flush_mode="sync") as store:
        run(UNPLUGGED, tmp_path)
        assert [message.body for message in store.scan()] == [b"before", b"after"]


# A program that keeps running in the background. Any library may still print something.
SILENT = """
import os, sys, cairnlog
store = cairnlog.Store.open(sys.argv[1], segment_size_bytes="64K")
for number in 0, 1, 2:
    os.close(number)
for _ in range(100):
    store.append("orders", bytes(2000))
free = 0
for number in 0, 1, 2:
    try:
        os.write(number, b"warning: a library has something to say")
    except OSError:
        free += 1
store.close()
os._exit(0 if free == 3 else 1)
"""


@pytest.mark.usefixtures("racing_descriptors")
def test_files_of_a_store_never_become_standard_streams(tmp_path: Path) -> None:
    run(SILENT, tmp_path)
    with cairnlog.Store.open(tmp_path) as store:
        assert [bytes(message.body) for message in store.scan()] == [bytes(2000)] * 100


SIGNALLED = """
import os, signal, sys, time, cairnlog
with cairnlog.Store.open(sys.argv[1], segment_size_bytes="1M") as store:
    store.append("orders", b"x")
    signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTERM})
    os.kill(os.getpid(), signal.SIGTERM)
    print(signal.sigwait({signal.SIGTERM}))
"""


def test_a_program_can_wait_for_its_signals(tmp_path: Path) -> None:
    assert run(SIGNALLED, tmp_path).strip() == str(int(signal.SIGTERM))
    assert not os.path.exists(tmp_path / "abort"), "not closed"


THREADS = """
import sys, threading, time, cairnlog
from pathlib import Path
with cairnlog.Store.open(sys.argv[1], segment_size_bytes="1M"):
    while True:
        tasks = [task for task in Path("/proc/self/task").iterdir()
                 if task.name != str(threading.get_native_id())]
        try:
            lines = [line for task in tasks for line in (task / "status").read_text().splitlines()]
        except OSError:
            # The thread that opened the store has just ended.
            continue
        masks = {line for line in lines if line.startswith("SigBlk:")}
        if len(masks) == 1:
            break
        # A thread that has only just begun takes no signal at all.
        time.sleep(0.01)
    print(len(tasks) > 1, len(masks))
"""


@pytest.mark.needs_linux("the signal masks in /proc")
def test_all_threads_of_a_store_take_the_same_signals(tmp_path: Path) -> None:
    """Those about a fault of the thread itself, in the engine and in Python."""
    assert run(THREADS, tmp_path).split() == ["True", "1"]
