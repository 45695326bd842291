"""A forked child opens a shared store when it uses it, and keeps nothing of its parent."""

import pytest

from conftest import LONG, SHARED, OpenStore
from processes import Start

# The child answers in place of its parent. At the end of its input it exits in the normal way.
CHILD_GOES_ON = "if os.fork(): os._exit(os.waitstatus_to_exitcode(os.wait()[1]))"
# The same, but the parent closes the store before the child continues.
CHILD_IS_ALONE = """
closed, has_closed = os.pipe()
if os.fork():
    store.close()
    os.close(has_closed)
    os._exit(os.waitstatus_to_exitcode(os.wait()[1]))
os.close(has_closed)
os.read(closed, 1)
"""


def test_a_child_opens_the_store_of_its_parent(open_store: OpenStore, start: Start) -> None:
    child = start().open()
    child.run(CHILD_GOES_ON)
    child.run("store.append('orders', 'inherited')")
    child.run("cairnlog.Store.open(path, **SHARED).append('orders', 'opened')")
    assert [message.text() for message in open_store(**SHARED).scan()] == ["inherited", "opened"]
    assert child.exit() == 0


def test_the_child_of_a_parent_with_an_exclusive_store_opens_only_others(start: Start) -> None:
    child = start().open(shared=False)
    child.run(CHILD_GOES_ON)
    assert child.ask("cairnlog.Store.open(path)").startswith("LockedError")
    child.run("cairnlog.Store.open(path + '2', **SHARED).append('orders', 'own')")
    assert child.exit() == 0


def test_a_closed_store_stays_closed(open_store: OpenStore, start: Start) -> None:
    child = start().open()
    child.run("store.close()")
    child.run(CHILD_GOES_ON)
    assert child.ask("store.closed")
    assert child.ask("store.append('orders', 'x')").startswith(("ClosedError", "ForkedError"))
    # Any process in the store would keep this opening out.
    open_store().close()
    child.open()
    assert child.exit() == 0


@pytest.mark.parametrize("end", ["store.close()", "del store", "pass"])
def test_a_child_does_not_open_a_store_that_it_does_not_use(
    open_store: OpenStore, start: Start, end: str
) -> None:
    child = start().open()
    child.run(CHILD_IS_ALONE)
    child.run("repr(store), store.path, store.closed")
    with open_store():
        child.run(end)
        assert child.exit() == 0


def test_a_child_closes_an_inherited_store_at_exit(open_store: OpenStore, start: Start) -> None:
    child = start().open()
    child.run(CHILD_IS_ALONE)
    child.run("store.append('orders', 'x')")
    # With this reference, the interpreter never drops the store.
    child.run("import ctypes; ctypes.pythonapi.Py_IncRef(ctypes.py_object(store))")
    assert child.exit() == 0
    assert open_store().recovery_report.clean_stop


def test_a_child_logs_for_an_inherited_store(start: Start) -> None:
    child = start()
    child.run("import logging; logger = logging.getLogger('cairnlog'); logger.setLevel('INFO')")
    child.open().run(CHILD_IS_ALONE)
    child.run("logged = threading.Event(); logger.addFilter(lambda line: logged.set())")
    child.run("store.append('orders', 'x'); store.close()")
    assert child.ask("logged.wait(LONG)")
    assert child.exit() == 0


WORK = """
consumer = store.consumer("workers", "jobs", start_from="first")
(in_hand,) = consumer.poll(1, LONG)
"""


def test_the_child_of_a_dead_worker_does_not_keep_its_messages(
    open_store: OpenStore, start: Start
) -> None:
    store = open_store(**SHARED)
    store.append("jobs", "in hand")
    worker = start().open()
    worker.run(WORK)
    worker.run(CHILD_GOES_ON)
    worker.kill()
    store.append("jobs", "new")
    with store.consumer("workers", "jobs", timeout=LONG) as consumer:
        assert [next(consumer).message.text() for _ in range(2)] == ["in hand", "new"]
    # The child still lives, and can use the store.
    worker.run("store.append('jobs', 'of the child')")
    worker.run("store.close()")


def test_the_exit_of_a_child_does_not_end_the_consumers_of_its_parent(
    open_store: OpenStore, start: Start
) -> None:
    open_store(**SHARED).append("jobs", "in hand")
    worker = start().open()
    worker.run(WORK)
    worker.run("if not os.fork(): store.append('jobs', 'of the child'); sys.exit()")
    assert worker.ask("os.wait()[1]") == 0
    assert worker.ask("in_hand.acknowledge()") is True
    assert worker.ask("consumer.poll(1, LONG)[0].message.text()") == "of the child"
