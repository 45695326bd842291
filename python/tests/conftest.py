"""Helpers for all tests: stores that are closed after the test, and a check for leaks."""

import gc
import logging
import os
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

try:
    import cairnlog
except ImportError as error:
    sys.exit(
        f"The tests cannot import cairnlog: {error}\nFirst run this in the root of the checkout:\n"
        "    make python-package && . target/venv/bin/activate"
    )

from processes import Process, Start

# Whether tests may use what only Linux has. tests/harness/systems.py of the repository explains
# this.
USES_LINUX = sys.platform == "linux" and os.environ.get("CAIRNLOG_TEST_SYSTEM") != "macos"
LEFT_OUT = pytest.StashKey[list[str]]()

MAPS = Path("/proc/self/maps")
DESCRIPTORS = Path("/proc/self/fd")
TASKS = Path("/proc/self/task")

# The limit of each wait that must end, in seconds. It only guards against a hang.
LONG = 120
# The timeout of a call that something else must end first, in seconds.
NEVER = 24 * 3600
# With these options an append does not fail because the machine is slow.
PATIENT: dict[str, Any] = {
    "sync_flush_timeout_ms": LONG * 1000,
    "page_cache_busy_timeout_ms": LONG * 1000,
}
SHARED = PATIENT | {"shared": True, "segment_size_bytes": "4M", "reserve_ahead_bytes": "1M"}

OpenStore = Callable[..., cairnlog.Store]


def mapped_files(directory: Path) -> list[str]:
    """The mappings of files below a directory. Empty on other systems than Linux."""
    if not USES_LINUX:
        return []
    return [line for line in MAPS.read_text().splitlines() if f"{directory}{os.sep}" in line]


def open_files(directory: Path) -> list[str]:
    """The open files below a directory. Empty on other systems than Linux."""
    paths = []
    for descriptor in DESCRIPTORS.iterdir() if USES_LINUX else ():
        try:
            paths.append(os.readlink(descriptor))
        except OSError:
            continue
    return [path for path in paths if path.startswith(f"{directory}{os.sep}")]


def engine_threads() -> list[str]:
    """The names of the engine's threads in this process. Empty on other systems than Linux."""
    names = []
    # Python gives the system the names of its threads. This one runs until the exit.
    logging_thread = "cairnlog-diagnostics"[:15]
    for task in TASKS.iterdir() if USES_LINUX else ():
        try:
            name = (task / "comm").read_text().strip()
        except OSError:
            continue
        if name.startswith("cairn") and name != logging_thread:
            names.append(name)
    return names


def run_program(program: str, *arguments: object) -> subprocess.CompletedProcess[str]:
    """Runs a program in another interpreter, for at most `LONG` seconds."""
    command = [sys.executable, "-c", program, *map(str, arguments)]
    return subprocess.run(command, capture_output=True, text=True, check=False, timeout=LONG)


def damage_after_crash(directory: Path, offset: int) -> None:
    """Damages a byte of a store's log and makes the store look as after a crash.

    Also deletes the checkpoint, because the next open trusts the data that it calls sound.
    """
    (log,) = (directory / "commitlog").iterdir()
    with log.open("r+b") as file:
        file.seek(offset)
        file.write(b"\xee")
    (directory / "abort").touch()
    (directory / "checkpoint").unlink()


def stored_sys_flag(message: cairnlog.MessageView) -> int:
    """The system flag in the record, with the bits of its compression."""
    return int.from_bytes(message.record[36:40])


def stored_body(message: cairnlog.MessageView) -> bytes:
    """The body in the record. Its length comes before it."""
    ipv6_hosts = (message.sys_flag & 0x30).bit_count()
    start = 88 + 12 * ipv6_hosts
    return bytes(message.record[start : start + int.from_bytes(message.record[start - 4 : start])])


def append_unchecked(
    store: cairnlog.Store, topic: str, body: bytes, sys_flag: int
) -> cairnlog.AppendResult:
    """Stores a body that is marked as compressed, without a check, as a broker does.

    The store must have one log file, and `append_record_crc=False`.
    """
    placed = store.append(topic, body)
    store.flush()
    with (Path(store.path) / "commitlog" / ("0" * 20)).open("r+b") as file:
        file.seek(placed.physical_offset + 36)
        file.write(sys_flag.to_bytes(4))
    return placed


def wait_until(condition: Callable[[], object]) -> None:
    """Waits until another thread has made the condition true, at most `LONG` seconds."""
    deadline = time.monotonic() + LONG
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.005)


def now_ms() -> int:
    """The time of the wall clock, as the store counts it."""
    return time.time_ns() // 1_000_000


def take_turns(step: Callable[[], object] = lambda: None) -> None:
    """Calls `step` many times, and lets other threads run in between.

    A call of the package waits in slices of 100 ms. If another thread kept the interpreter or a
    lock of `step` during each slice, the turns would take longer than `LONG`.
    """
    deadline = time.monotonic() + LONG
    for _ in range(12 * LONG):
        step()
        time.sleep(1e-6)
        assert time.monotonic() < deadline


def settle(store: cairnlog.Store) -> None:
    """Makes everything durable, and waits until consumers find it."""
    store.flush()
    assert store.wait_dispatched(store.positions().max_offset, LONG)


@contextmanager
def logged(emit: Callable[[logging.LogRecord], object]) -> Iterator[None]:
    """Passes what the package logs to a function."""
    handler = logging.Handler()
    handler.emit = emit  # type: ignore[method-assign,assignment]
    logger = logging.getLogger("cairnlog")
    level = logger.level
    logger.addHandler(handler)
    logger.setLevel(logging.INFO)
    try:
        yield
    finally:
        logger.removeHandler(handler)
        logger.setLevel(level)


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Leaves out the tests with the marker `needs_linux` on other systems."""
    if USES_LINUX:
        return
    what = "leaks of threads, descriptors and mappings in Python"
    config.stash[LEFT_OUT] = [f"{what}: the search needs Linux, for /proc"]
    for item in list(items):
        if marker := item.get_closest_marker("needs_linux"):
            config.stash[LEFT_OUT].append(f"{item.nodeid}: it needs Linux, for {marker.args[0]}")
            config.hook.pytest_deselected(items=[item])
            items.remove(item)


def pytest_terminal_summary(
    terminalreporter: pytest.TerminalReporter, config: pytest.Config
) -> None:
    for line in config.stash.get(LEFT_OUT, []):
        terminalreporter.write_line(f"LEFT OUT: {line}")


def pytest_collection_finish() -> None:
    # Otherwise the garbage collection after each test would walk through all imported modules.
    gc.collect()
    gc.freeze()


@pytest.fixture(autouse=True)
def nothing_is_left(tmp_path: Path) -> Iterator[None]:
    """Checks after each test that no file of its stores is mapped or open, and that their threads
    have ended."""
    yield
    gc.collect()
    assert mapped_files(tmp_path) == []
    assert open_files(tmp_path) == []
    # The system still lists a thread for a moment after it was joined.
    wait_until(lambda: not engine_threads())


@pytest.fixture
def directory(tmp_path: Path) -> Path:
    """The directory for a test's store. It does not exist yet."""
    return tmp_path / "store"


@pytest.fixture
def open_store(directory: Path, nothing_is_left: None) -> Iterator[OpenStore]:
    """Opens stores with small files, and closes them after the test."""
    opened: list[cairnlog.Store] = []

    def open_one(path: Path = directory, **options: Any) -> cairnlog.Store:
        options.setdefault("segment_size_bytes", 1 << 20)
        store = cairnlog.Store.open(path, **PATIENT | options)
        opened.append(store)
        return store

    yield open_one
    for store in opened:
        store.close()


@pytest.fixture
def store(open_store: OpenStore) -> cairnlog.Store:
    """An empty store with asynchronous flush."""
    return open_store()


@pytest.fixture
def start(directory: Path, open_store: OpenStore) -> Iterator[Start]:
    """Starts other processes for the test's store, and kills them after the test."""
    started: list[Process] = []

    def start_one(path: Path = directory) -> Process:
        started.append(Process(path, SHARED, LONG))
        return started[-1]

    yield start_one
    for process in started:
        process.remove()
