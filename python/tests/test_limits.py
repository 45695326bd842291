"""Stores with many files under the limits of a process."""

import os
import socket
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

import pytest

import cairnlog
from conftest import LONG, run_program, wait_until

DESCRIPTORS = """
import os, resource, cairnlog
resource.setrlimit(resource.RLIMIT_NOFILE, (256, 256))
options = {"segment_size_bytes": "1M", "consume_queue_file_size_bytes": 2000}
stores = []
for number in range(4):
    stores.append(cairnlog.Store.open(str(number), **options))
    for queue in range(100):
        stores[-1].append("t", b"x", queue_id=queue)
    stores[-1].flush()
    stores[-1].wait_dispatched(stores[-1].max_offset)
print(len(os.listdir("/dev/fd")))
"""

SHARED = """
import faulthandler, resource, cairnlog
faulthandler.dump_traceback_later(120, exit=True)
usual = resource.getrlimit(resource.RLIMIT_NOFILE)
for limit in range(4, 40):
    resource.setrlimit(resource.RLIMIT_NOFILE, (limit, usual[1]))
    try:
        cairnlog.Store.open(str(limit), shared=True, segment_size_bytes="64K").close()
        print("closed")
    except cairnlog.Error as error:
        print(error)
    resource.setrlimit(resource.RLIMIT_NOFILE, usual)
    cairnlog.Store.open(str(limit), segment_size_bytes="64K").close()
"""

MAPPINGS = """
import ctypes, cairnlog
with cairnlog.Store.open("store", segment_size_bytes="64K", reserve_ahead_bytes="1M") as store:
    for _ in range(100):
        store.append("t", bytes(40000))
most = int(open("/proc/sys/vm/max_map_count").read())
pages = most - 50 - sum(1 for _ in open("/proc/self/maps"))
libc = ctypes.CDLL(None)
libc.mmap.restype = ctypes.c_void_p
libc.mmap.argtypes = [ctypes.c_void_p, ctypes.c_size_t, *[ctypes.c_int] * 3, ctypes.c_long]
libc.mprotect.argtypes = [ctypes.c_void_p, ctypes.c_size_t, ctypes.c_int]
# Every second page of one mapping gets another protection, which splits it.
start = libc.mmap(None, pages * 4096, 0, 0x22, -1, 0)
for page in range(1, pages, 2):
    libc.mprotect(start + page * 4096, 4096, 1)
try:
    cairnlog.Store.open("store").close()
except cairnlog.Error as error:
    print(error)
"""


def run(program: str, directory: Path) -> str:
    done = subprocess.run(
        [sys.executable, "-c", program],
        cwd=directory,
        capture_output=True,
        text=True,
        env={**os.environ, "PYTHONPATH": os.pathsep.join(sys.path)},
        check=False,
    )
    assert done.returncode == 0, done.stderr
    return done.stdout


def test_stores_leave_descriptors_to_the_program(tmp_path: Path) -> None:
    assert int(run(DESCRIPTORS, tmp_path)) < 200


def test_a_shared_store_without_descriptors_fails_and_is_free_again(tmp_path: Path) -> None:
    outcomes = run(SHARED, tmp_path).splitlines()
    assert all(outcome == "closed" or "Too many open files" in outcome for outcome in outcomes)
    assert outcomes[0] != outcomes[-1] == "closed"


def check_that_connections_leave_no_descriptors(family, address):
    before = len(os.listdir("/dev/fd"))
    with ExitStack() as stack:
        clients = [stack.enter_context(socket.socket(family)) for _ in range(30)]
        for client in clients:
            client.connect(address)
        # When the store has ended the last connection, it has accepted all.
        clients[-1].settimeout(LONG)
        clients[-1].shutdown(socket.SHUT_WR)
        while clients[-1].recv(1024):
            pass
    wait_until(lambda: len(os.listdir("/dev/fd")) < before + 10)


def test_a_leader_frees_the_descriptors_of_ended_connections(open_store, directory, monkeypatch):
    open_store(shared=True)
    monkeypatch.chdir(directory)
    check_that_connections_leave_no_descriptors(socket.AF_UNIX, "socket")


def test_a_master_frees_the_descriptors_of_ended_connections(open_store):
    master = open_store(role="async_master", ha_listen_port=0, replication_peers="127.0.0.1")
    host, port = master.replication_status().address.split(":")
    check_that_connections_leave_no_descriptors(socket.AF_INET, (host, int(port)))


@pytest.mark.needs_linux("vm.max_map_count")
def test_the_limit_of_mappings_is_named(tmp_path: Path) -> None:
    limit = Path("/proc/sys/vm/max_map_count")
    if not limit.exists() or int(limit.read_text()) > 500_000:
        pytest.skip("the mappings of a process cannot be used up here")
    assert "vm.max_map_count" in run(MAPPINGS, tmp_path)


HUGE_BATCH = """
import resource, sys, cairnlog
store = cairnlog.Store.open(sys.argv[1], segment_size_bytes="8M", shared=sys.argv[2] == "True")
batch = [cairnlog.Message("t", bytes(1 << 20))] * 600
used = int(open("/proc/self/statm").read().split()[0]) * resource.getpagesize()
resource.setrlimit(resource.RLIMIT_AS, (used + (400 << 20),) * 2)
for call in lambda: store.append_batch("t", batch), lambda: cairnlog.encode_batch(batch):
    try:
        call()
    except cairnlog.Error as error:
        print(error.status.name)
"""


@pytest.mark.needs_linux("/proc")
@pytest.mark.parametrize("shared", [False, True])
def test_a_huge_batch_is_refused_before_it_is_encoded(tmp_path, shared):
    done = run_program(HUGE_BATCH, tmp_path / "store", shared)
    assert done.stdout.split() == ["BATCH_ILLEGAL", "BODY_TOO_LARGE"], done.stderr


def test_a_refusal_names_the_option_of_its_limit(open_store):
    store = open_store(segment_size_bytes="64K", max_message_size_bytes="100K")
    with pytest.raises(cairnlog.Error, match="segment_size_bytes"):
        store.append("t", bytes(80_000))
    with pytest.raises(cairnlog.Error, match="max_message_size_bytes"):
        store.append("t", bytes(200_000))
    with pytest.raises(cairnlog.Error, match="max_message_size_bytes"):
        store.append_batch("t", [cairnlog.Message("t", bytes(60_000))] * 2)
