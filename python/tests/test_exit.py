"""Programs that exit while stores, readers and waits are open, and their output."""

import subprocess
import sys
from pathlib import Path

import pytest

from conftest import LONG, OpenStore
from test_consumer import lag

BEGIN = """
import sys, threading, time
import cairnlog

store = cairnlog.Store.open(sys.argv[1], segment_size_bytes="1M")
"""


def run(program: str, directory: Path) -> subprocess.CompletedProcess[str]:
    """Runs a program that has not set up logging."""
    command = [sys.executable, "-X", "dev", "-c", BEGIN + program, str(directory)]
    return subprocess.run(command, capture_output=True, text=True, check=False, timeout=LONG)


IN_A_THREAD = """
reader = cairnlog.Store.open_reader(sys.argv[1])
working = threading.Event()

def work():
    while True:
        working.set()
        try:
            {}
        except Exception as error:
            print("failed:", error)

threading.Thread(target=work, daemon=True).start()
working.wait()
time.sleep(0.1)
"""


@pytest.mark.parametrize(
    "work",
    [
        "for message in store.tail('orders'): pass",
        "for message in reader.tail('orders'): pass",
        "for delivery in store.consumer('billing', 'orders'): delivery.acknowledge()",
        "store.append('orders', b'x')",
        "store.append_async('orders', b'x').result()",
        "store.wait_message('orders', 0, 1 << 40)",
    ],
)
def test_a_daemon_thread_does_not_see_the_exit(directory: Path, work: str) -> None:
    ended = run(IN_A_THREAD.format(work), directory)
    assert (ended.returncode, ended.stdout, ended.stderr) == (0, "", "")


LEFT_OPEN = """
import cairnlog.push

cairnlog.push._EXIT_SECONDS = 3600
began = threading.Event()

def listen(delivery):
    began.set()
    time.sleep(0.3)
    print(bytes(delivery.message.body).decode())

push = store.subscribe("billing", "orders", listen)
waiting = store.consumer("other", "orders")
store.append("orders", b"the last")
began.wait()
"""


def test_a_running_call_of_a_listener_ends_first(open_store: OpenStore, directory: Path) -> None:
    ended = run(LEFT_OPEN, directory)
    assert (ended.returncode, ended.stdout, ended.stderr) == (0, "the last\n", "")
    store = open_store()
    assert store.recovery_report.clean_stop
    assert lag(store, "billing") == 0


IN_A_CHILD = """
import multiprocessing, sys
import cairnlog

def work(path):
    global store, consumer
    store = cairnlog.Store.open(path, segment_size_bytes="1M")
    store.append("orders", b"the last")
    consumer = store.consumer("billing", "orders", start_from="first")
    next(consumer).acknowledge()

if __name__ == "__main__":
    child = multiprocessing.get_context(sys.argv[1]).Process(target=work, args=sys.argv[2:])
    child.start()
    child.join()
    sys.exit(child.exitcode)
"""


@pytest.mark.parametrize("method", ["fork", "forkserver", "spawn"])
def test_a_child_of_multiprocessing_closes_its_store(
    open_store: OpenStore, directory: Path, tmp_path: Path, method: str
) -> None:
    (tmp_path / "program.py").write_text(IN_A_CHILD)
    command = [sys.executable, tmp_path / "program.py", method, directory]
    ended = subprocess.run(command, capture_output=True, text=True, check=False, timeout=LONG)
    assert (ended.returncode, ended.stderr) == (0, "")
    store = open_store()
    assert store.recovery_report.clean_stop
    assert lag(store, "billing") == 0


HANGING = """
from cairnlog import push

push._EXIT_SECONDS = 0.1
began = threading.Event()

def listen(delivery):
    began.set()
    threading.Event().wait()

subscription = store.subscribe("billing", "orders", listen)
store.append("orders", b"the last")
began.wait()
"""


def test_a_hanging_listener_does_not_hold_the_exit(open_store: OpenStore, directory: Path) -> None:
    ended = run(HANGING, directory)
    assert (ended.returncode, ended.stdout, ended.stderr) == (0, "", "")
    store = open_store()
    assert store.recovery_report.clean_stop
    assert lag(store, "billing") == 1


IN_THE_LOOP = """
import asyncio
from cairnlog import push

push._EXIT_SECONDS = 0.1

async def main():
    loop, began = asyncio.get_running_loop(), asyncio.Event()

    async def ship(delivery):
        began.set()
        await asyncio.sleep(0)

    def listen(delivery):
        return asyncio.run_coroutine_threadsafe(ship(delivery), loop)

    store.append("orders", b"20 pears")
    with store, store.subscribe("billing", "orders", listen, start_from="first"):
        await began.wait()

asyncio.run(main())
"""


def test_closing_in_the_loop_that_a_call_needs_ends(open_store: OpenStore, directory: Path) -> None:
    ended = run(IN_THE_LOOP, directory)
    assert ended.returncode == 0
    assert "the listener of group billing still runs" in ended.stderr
    assert lag(open_store(), "billing") == 1


FAILING = """
def listen(delivery):
    raise ValueError("no such customer")

store.append("orders", b"20 pears")
with store.subscribe("billing", "orders", listen, start_from="first", max_reconsume_times=0):
    store.wait_message("%DLQ%billing", 0, 0)
"""


def test_an_exception_of_a_listener_is_printed(directory: Path) -> None:
    ended = run(FAILING, directory)
    assert "ValueError: no such customer" in ended.stderr
