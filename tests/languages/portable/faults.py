"""What would go wrong on macOS if cairnlog took it for Linux. run.py runs these tests.

SPDX-License-Identifier: Apache-2.0
"""

import json
import multiprocessing
import os
import shutil
import signal
import socket
import subprocess
import sys
import time
from collections import Counter
from pathlib import Path

import pytest

import cairnlog

TOOL = Path(os.environ["CAIRNLOG_TARGET"]) / "cairnlog"
PATIENCE = 60
MIB = 1 << 20


@pytest.fixture
def path(tmp_path):
    assert len(str(tmp_path)) > 103 and "portable" in cairnlog.__file__
    return tmp_path / "data"


def tool(*words, **more):
    command = [TOOL, *map(str, words)]
    return subprocess.run(command, capture_output=True, timeout=PATIENCE, check=False, **more)


def program(path, code, **variables):
    """Runs Python code with the variable `path`."""
    code = f"import cairnlog, os, resource\npath = {str(path)!r}\n{code}"
    environment = {**os.environ, **variables}
    command = [sys.executable, "-c", code]
    return subprocess.run(
        command, env=environment, capture_output=True, text=True, timeout=PATIENCE, check=False
    )


def syncs(path, code):
    """Returns the calls that the code makes to sync files."""
    log = path.with_name("syncs")
    ended = program(path, code, XNU_LOG=str(log))
    assert ended.returncode == 0, ended.stderr
    return log.read_text().splitlines()


def used_bytes(path):
    return sum(file.stat().st_blocks * 512 for file in path.rglob("*") if file.is_file())


def eventually(is_done):
    end = time.monotonic() + PATIENCE
    while not is_done():
        assert time.monotonic() < end
        time.sleep(0.01)


def test_messages_that_stay_in_a_pipe_are_not_acknowledged(path):
    tool("append", path, "-t", "t", input=b"one\ntwo\nthree\n")
    words = ["consume", path, "-g", "g", "-t", "t"]
    with subprocess.Popen([TOOL, *words], stdout=subprocess.PIPE, bufsize=0) as child:
        assert child.stdout.readline() == b"one\n"
        child.stdout.close()
        assert child.wait(PATIENCE) == 0
    # macOS does not tell what the reader has read just before its end.
    assert tool(*words).stdout.removeprefix(b"one\n") == b"two\nthree\n"
    assert tool(*words).stdout == b""


def test_a_follower_ends_with_its_reader(path):
    tool("append", path, "-t", "t", input=b"one\n")
    with subprocess.Popen([TOOL, "cat", path, "--follow"], stdout=subprocess.PIPE) as child:
        try:
            assert child.stdout.readline() == b"one\n"
            child.stdout.close()
            assert child.wait(PATIENCE) == 0
        finally:
            child.kill()


def test_a_command_in_the_background_ends_with_sigint(path):
    tool("append", path, "-t", "t", input=b"one\n")
    script = 'trap "" INT; exec "$0" cat "$1" --follow'
    with subprocess.Popen(["sh", "-c", script, TOOL, path], stdout=subprocess.PIPE) as child:
        try:
            assert child.stdout.readline() == b"one\n"
            child.send_signal(signal.SIGINT)
            assert child.wait(PATIENCE) == 130
        finally:
            child.kill()


def test_a_shared_store_closes_after_its_directory_was_removed(path):
    code = """
import shutil
store = cairnlog.Store.open(path, shared=True)
shutil.rmtree(path)
try:
    store.close()
except cairnlog.Error:
    pass
print("closed")
"""
    assert program(path, code).stdout == "closed\n"


def test_clients_that_have_left_a_stopped_leader_are_no_error(path, monkeypatch):
    code = f"import cairnlog\nwith cairnlog.Store.open({str(path)!r}, shared=True): input('open')"
    pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
    with subprocess.Popen([sys.executable, "-c", code], text=True, **pipes) as leader:
        assert leader.stdout.read(4) == "open"
        monkeypatch.chdir(path)
        leader.send_signal(signal.SIGSTOP)
        try:
            os.waitpid(leader.pid, os.WUNTRACED)
            for _ in range(20):
                with socket.socket(socket.AF_UNIX) as client:
                    client.connect("socket")
        finally:
            leader.send_signal(signal.SIGCONT)
        with cairnlog.Store.open(path, shared=True) as store:
            store.append("t", "after them")
        assert leader.communicate("\n", PATIENCE) == ("", "")


def append_from(path, number, opened, leader_closed):
    with cairnlog.Store.open(path, shared=True) as store:
        store.append("t", f"{number} before")
        opened.wait(PATIENCE)
        assert leader_closed.wait(PATIENCE)
        store.append("t", f"{number} after")


def test_thirty_forked_clients_continue_when_the_leader_closes(path):
    context = multiprocessing.get_context("fork")
    opened, leader_closed = context.Barrier(31), context.Event()
    with cairnlog.Store.open(path, shared=True):
        arguments = [(path, number, opened, leader_closed) for number in range(30)]
        clients = [context.Process(target=append_from, args=one, daemon=True) for one in arguments]
        for client in clients:
            client.start()
        opened.wait(PATIENCE)
    leader_closed.set()
    for client in clients:
        client.join(PATIENCE)
    assert [client.exitcode for client in clients] == [0] * 30
    wanted = [f"{number} {when}" for number in range(30) for when in ("before", "after")]
    assert Counter(tool("cat", path).stdout.decode().splitlines()) == Counter(wanted)
    assert list(Path("/tmp").glob(f".cairnlog-{os.getpid()}-*")) == []


def test_a_kill_forgets_no_acknowledgement(path):
    tool("append", path, "-t", "t", input=b"one\ntwo\nthree\n")
    code = """
consumer = cairnlog.Store.open(path).consumer("g", "t", start_from="first")
for delivery, _ in zip(consumer, range(2)):
    delivery.acknowledge()
    if delivery.message.queue_offset == 1:
        os.kill(os.getpid(), 9)
"""
    assert program(path, code).returncode == -signal.SIGKILL
    assert tool("consume", path, "-g", "g", "-t", "t").stdout == b"three\n"


@pytest.mark.parametrize("end", ["store.close()", "os.kill(os.getpid(), 9)"])
def test_opening_reads_little_after_the_end_of_the_log(path, end):
    program(path, f"store = cairnlog.Store.open(path)\nstore.append('t', b'one')\n{end}")
    code = """
with cairnlog.Store.open(path) as store:
    print(store.append("t", b"two").queue_offset, resource.getrusage(0).ru_maxrss << 10)
"""
    offset, resident_bytes = map(int, program(path, code).stdout.split())
    assert offset == 1
    assert resident_bytes < 200 * MIB


def test_a_record_is_found_anywhere_that_a_killed_writer_had_reached(path):
    code = """
store = cairnlog.Store.open(path)
for _ in range(40):
    store.append("t", b"x" * (1 << 20))
os.kill(os.getpid(), 9)
"""
    program(path, code)
    with next((path / "commitlog").iterdir()).open("r+b") as log:
        log.write(bytes(39 * MIB))
    assert b"found none before 40" in tool("verify", path).stdout


def test_a_write_limit_that_another_writer_has_passed_hides_no_record(path):
    tool("append", path, "-t", "t", input=b"one\n")
    checkpoint = (path / "checkpoint").read_bytes()
    with cairnlog.Store.open(path) as store:
        placed = [store.append("t", b"x" * MIB).physical_offset for _ in range(8)]
    (path / "checkpoint").write_bytes(checkpoint)
    shutil.rmtree(path / "consumequeue")
    with next((path / "commitlog").iterdir()).open("r+b") as log:
        log.seek(placed[1])
        log.write(bytes(placed[7] - placed[1]))
    with pytest.raises(cairnlog.Error, match="bytes after the end of the log"):
        cairnlog.Store.open(path)


def test_a_store_and_its_backup_take_little_space(path):
    with cairnlog.Store.open(path) as store:
        store.append("t", b"one", keys=["key"], delay=60)
        store.append("t", b"two", keys=["key"])
        eventually(lambda: used_bytes(path / "commitlog") > 0)
    assert used_bytes(path / "commitlog") <= 8 * MIB
    copy = path.with_name("copy")
    assert tool("backup", path, copy).returncode == 0
    assert used_bytes(copy) < 8 * MIB
    assert tool("query", copy, "--topic", "t", "--key", "key").stdout.count(b"two") == 1


def test_a_durable_append_syncs_only_its_own_pages(path):
    code = """
with cairnlog.Store.open(path, flush_mode="sync") as store:
    for _ in range(20):
        store.append("t", b"x" * 1000)
"""
    calls = syncs(path, code)
    assert calls.count("F_FULLFSYNC") >= 20
    sizes = [int(call.split()[1]) for call in calls if call.startswith("msync")]
    assert len(sizes) >= 20
    assert max(sizes) <= 8192


def test_the_files_of_many_queues_share_one_flush_of_the_device(path):
    code = """
with cairnlog.Store.open(path) as store:
    store.append_many(cairnlog.Message(f"t{number}", b"x") for number in range(300))
"""
    calls = syncs(path, code)
    assert calls.count("fsync") >= 300
    assert calls.count("F_FULLFSYNC") < 100
    assert calls[-1] == "F_FULLFSYNC"


def test_only_a_disk_without_the_full_sync_gets_a_weaker_one(path):
    code = "cairnlog.Store.open(path, flush_mode='sync').append('t', b'one')"
    assert "Input/output error" in program(path, code, XNU_FULLFSYNC="EIO").stderr
    assert program(path, code, XNU_FULLFSYNC="ENOTSUP").stderr == ""
    assert tool("cat", path).stdout == b"one\n"


def test_the_doctor_finds_nothing(path):
    path.mkdir()
    ended = tool("doctor", path, "--json")
    assert ended.returncode == 0, ended.stdout
    assert json.loads(ended.stdout)["checks"]
