"""If another program shortens a mapped log file, the interpreter does not crash."""

import signal
from pathlib import Path

from conftest import run_program

# Runs in its own process, because a signal may end it.
READER = """
import os, sys
import cairnlog

path, guard = sys.argv[1], sys.argv[2] == "on"
store = cairnlog.Store.open(path, segment_size_bytes="64K", sigbus_guard_enable=guard)
placed = [store.append("orders", b"x" * 1000) for _ in range(30)]
# Otherwise the periodic flush could be the first to notice the shortened file.
store.flush()
last = store.read_at(placed[-1].physical_offset)
body = last.body
assert bytes(body[:4]) == b"xxxx"
file = os.path.join(path, "commitlog", "0" * 20)
# The file keeps whole pages, which have 16 KiB on some systems.
os.truncate(file, 16384)
assert not any(body) and bytes(body) == bytes(1000) and body == bytes(1000)
try:
    os.write(os.open(os.devnull, os.O_WRONLY), last.record)
except OSError as error:
    assert error.errno == 14, error
for use in (
    lambda: store.read_at(placed[-1].physical_offset),
    lambda: list(store.scan()),
    lambda: store.append("orders", b"late"),
):
    try:
        use()
    except cairnlog.CorruptionError as error:
        assert error.status is cairnlog.Status.WRONG_FILE_SIZE, error
        assert file in str(error), error
    else:
        sys.exit("what is gone was read")
try:
    store.append("orders", b"later")
except cairnlog.FencedError:
    pass
else:
    sys.exit("the store is not fenced")
assert store.failure.status is cairnlog.Status.WRONG_FILE_SIZE and store.metrics().fenced
assert 'cairnlog_fenced{store="a"} 1' in store.metrics().to_prometheus("a")
assert bytes(store.read_at(0).body) == b"x" * 1000
print("alive")
"""


def test_reads_and_appends_fail_and_the_interpreter_lives(tmp_path: Path) -> None:
    ended = run_program(READER, tmp_path, "on")
    assert ended.returncode == 0, ended.stderr
    assert ended.stdout == "alive\n"


def test_without_the_guard_the_signal_ends_it(tmp_path: Path) -> None:
    assert run_program(READER, tmp_path, "off").returncode == -signal.SIGBUS
