"""A child made by fork() can still use a shared store. It cannot use others, nor damage them."""

import os
from pathlib import Path

import cairnlog
from conftest import OpenStore, run_program

# Runs in its own process. Otherwise the child would be a copy of pytest.
PARENT = """
import os, sys, threading, warnings
import cairnlog
warnings.simplefilter("ignore", DeprecationWarning)

options = {"segment_size_bytes": "1M", "flush_mode": "sync", "sync_flush_timeout_ms": "1h"}
store = cairnlog.Store.open(sys.argv[1], **options)
store.append("orders", b"parent")
consumer = store.consumer("billing", "orders", start_from="first")
delivery = next(consumer)
push = store.subscribe("shipping", "orders", print)
waiting = threading.Thread(target=consumer.poll)
waiting.start()
child = os.fork()
if child == 0:
    uses = [
        lambda: consumer.poll(),
        lambda: next(consumer),
        lambda: consumer.acknowledge(delivery),
        lambda: delivery.retry_later(),
        lambda: consumer.assigned,
        lambda: consumer.seek("orders", 0, 0),
        lambda: consumer.commit(),
        lambda: consumer.close(),
        lambda: store.consumer("billing", "orders"),
        lambda: store.subscribe("billing", "orders", print),
        lambda: store.groups(),
        lambda: store.commit_offset("billing", "orders", 0, 1),
        lambda: store.remove_expired(),
        lambda: store.append("orders", b"child"),
        lambda: store.append_async("orders", b"child"),
        lambda: store.append_many([cairnlog.Message("orders", b"child")]),
        lambda: store.flush(),
        lambda: store.close(),
        lambda: store.read_at(0),
        lambda: store.read("orders", 0, 0),
        lambda: next(store.tail("orders")),
        lambda: store.wait_message("orders", 0, 0),
    ]
    for use in uses:
        try:
            use()
        except cairnlog.ForkedError as error:
            assert error.status is cairnlog.Status.FORKED
        else:
            os._exit(10)
    with cairnlog.Store.open(sys.argv[2], segment_size_bytes="1M") as own:
        own.append_async("orders", b"of the child").result()
    push.close()
    del uses, use, push, delivery, waiting, consumer
    # An ordinary exit, with atexit functions and destructors.
    sys.exit(0)
_, status = os.waitpid(child, 0)
assert os.waitstatus_to_exitcode(status) == 0, status
assert delivery.acknowledge()
push.close()
store.append("orders", b"parent again")
waiting.join()
assert [bytes(m.body) for m in store.scan()] == [b"parent", b"parent again"]
store.close()
"""


# The parent closes its store before the fork.
LATER = """
import os, sys
import cairnlog

sync = {"flush_mode": "sync", "sync_flush_timeout_ms": "1h"}
with cairnlog.Store.open(sys.argv[1], segment_size_bytes="1M", **sync) as store:
    store.append("orders", b"parent")
child = os.fork()
if child == 0:
    with cairnlog.Store.open(sys.argv[2], segment_size_bytes="1M", **sync) as own:
        own.append_async("orders", b"of the child").result()
    sys.exit(0)
_, status = os.waitpid(child, 0)
assert os.waitstatus_to_exitcode(status) == 0, status
with cairnlog.Store.open(sys.argv[1], **sync) as store:
    store.append("orders", b"parent again")
"""

# Parent and child share the store.
SHARED = """
import os, sys
import cairnlog

store = cairnlog.Store.open(sys.argv[1], segment_size_bytes="1M", shared=True)
orders = store.queue("orders", 0)
orders.append(b"parent")
child = os.fork()
if child == 0:
    store.append("orders", b"child")
    orders.append(b"child again")
    store.close()
    sys.exit(0)
_, status = os.waitpid(child, 0)
assert os.waitstatus_to_exitcode(status) == 0, status
orders.append(b"parent again")
store.close()
"""


def run(code: str, *paths: Path) -> None:
    assert hasattr(os, "fork")
    ended = run_program(code, *paths)
    assert ended.returncode == 0, ended.stderr


def bodies(store: cairnlog.Store) -> list[bytes]:
    assert store.recovery_report.clean_stop
    return [bytes(message.body) for message in store.scan()]


def test_a_forked_child_can_use_only_its_own_store(open_store: OpenStore, tmp_path: Path) -> None:
    run(PARENT, tmp_path / "store", tmp_path / "child")
    assert bodies(open_store(tmp_path / "store")) == [b"parent", b"parent again"]
    assert bodies(open_store(tmp_path / "child")) == [b"of the child"]


def test_a_child_forked_without_open_stores_opens_its_own(
    open_store: OpenStore, tmp_path: Path
) -> None:
    run(LATER, tmp_path / "store", tmp_path / "child")
    assert bodies(open_store(tmp_path / "store")) == [b"parent", b"parent again"]
    assert bodies(open_store(tmp_path / "child")) == [b"of the child"]


def test_a_forked_child_goes_on_with_a_shared_store(open_store: OpenStore, tmp_path: Path) -> None:
    run(SHARED, tmp_path / "store")
    with open_store(tmp_path / "store") as store:
        stored = [bytes(message.body) for message in store.scan()]
    assert stored == [b"parent", b"child", b"child again", b"parent again"]


# The older hook runs after that of cairnlog. Meanwhile, the other thread begins its fork.
TWO_THREADS = """
import os, threading, time
os.register_at_fork(before=lambda: time.sleep(0.05))
import cairnlog

def fork():
    for _ in range(3):
        if (child := os.fork()) == 0:
            os._exit(0)
        os.waitpid(child, 0)

other = threading.Thread(target=fork)
other.start()
fork()
other.join()
"""


def test_two_threads_can_fork_at_once() -> None:
    run(TWO_THREADS)
