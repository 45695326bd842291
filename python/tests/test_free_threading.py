"""Threads share a store and its arguments. On free-threaded CPython, they run at the same time."""

import sysconfig
import threading
from concurrent.futures import ThreadPoolExecutor

from cairnlog import Message, Store
from conftest import LONG, run_program


def test_the_import_leaves_the_lock_of_the_interpreter_as_it_is() -> None:
    program = "import sys, cairnlog.aio; print(sys._is_gil_enabled())"
    has_lock = not sysconfig.get_config_var("Py_GIL_DISABLED")
    ended = run_program(program)
    assert (ended.stdout, ended.stderr) == (f"{has_lock}\n", "")


def test_another_thread_can_change_the_arguments(store: Store) -> None:
    """Each append stores a body whose checksum is right, and properties that the dict has had."""
    body, keys, messages = bytearray(b"a" * 100), ["k"], [Message("many", "x")]
    properties = {f"name{number}": "value" for number in range(20)}
    is_done = threading.Event()

    def change() -> None:
        while not is_done.wait(0):
            for letter in (b"b", b"a"):
                body[:] = letter * 100
            properties["more"] = "value"
            del properties["more"]
            keys.append("more")
            keys.pop()
            messages.append(Message("many", "y"))
            messages.pop()
            is_done.wait(1e-6)

    with ThreadPoolExecutor(1) as threads:
        changing = threads.submit(change)
        try:
            for _ in range(2000):
                store.append("orders", body, keys=keys, properties=properties)
                store.append_many(messages)
        finally:
            is_done.set()
        changing.result(LONG)
    stored = list(store.scan(topic="orders"))
    assert len(stored) == 2000
    for message in stored:
        assert set(bytes(message.body)) <= set(b"ab")
        assert message.keys[0] == "k"
        assert message.property("name19") == "value"


def test_threads_share_appends_and_a_scan(store: Store) -> None:
    def append(thread: int) -> None:
        for number in range(500):
            store.append("orders", [thread, number])
        store.flush()

    with ThreadPoolExecutor(4) as threads:
        list(threads.map(append, range(4)))
        scan = store.scan()
        parts = threads.map(lambda _: [message.json() for message in scan], range(4))
        found = sorted(body for part in parts for body in part)
    assert found == [[thread, number] for thread in range(4) for number in range(500)]
