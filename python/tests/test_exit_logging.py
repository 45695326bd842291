"""Handlers of `logging` use a store until the exit has flushed and closed them."""

from pathlib import Path

import pytest

import cairnlog
from conftest import OpenStore, run_program
from processes import Start

HANDLER = """
import atexit, logging, logging.config, logging.handlers, queue, sys, threading

def open_store(name="store"):
    import cairnlog
    cairnlog._diagnostics._STOP_SECONDS = 3600
    return cairnlog.Store.open(f"{sys.argv[1]}/{name}", segment_size_bytes="1M")

class StoreHandler(logging.Handler):
    def emit(self, record):
        if record.name == "audit":
            store.append("audit", record.getMessage())

    def flush(self):
        store.flush()

    def close(self):
        store.append("audit", "closed")
        super().close()

def buffered(target):
    # A MemoryHandler drops its target, and `logging` closes only handlers that are alive.
    globals()["target"] = target
    return logging.handlers.MemoryHandler(100, target=target)

audit = logging.getLogger("audit")
"""
LOG = """
for number in range(3):
    audit.warning("%d", number)
"""
SETUPS = {
    "without a buffer": "store = open_store(); audit.addHandler(StoreHandler())",
    "after the store": "store = open_store(); audit.addHandler(buffered(StoreHandler()))",
    "before the import": "audit.addHandler(buffered(StoreHandler())); store = open_store()",
    "dictConfig": """
store = open_store()
logging.config.dictConfig({"version": 1})
logging.config.dictConfig({
    "version": 1,
    "handlers": {
        "a": {"()": StoreHandler},
        "b": {"class": "logging.handlers.MemoryHandler", "capacity": 100, "target": "a"},
    },
    "loggers": {"audit": {"handlers": ["b"]}},
})
target = audit.handlers[0].target
""",
    "a listener that the exit stops": """
records, exiting = queue.Queue(), threading.Event()
target = StoreHandler()
target.addFilter(lambda record: exiting.wait())
listener = logging.handlers.QueueListener(records, target)
listener.start()
atexit.register(listener.stop)
atexit.register(exiting.set)
audit.addHandler(logging.handlers.QueueHandler(records))
store = open_store()
""",
    "a store that opens at the exit": """
import cairnlog

class Lazy(StoreHandler):
    def emit(self, record):
        global store
        store = store or open_store()
        super().emit(record)

store = None
audit.addHandler(buffered(Lazy()))
""",
    "a handler that closes the store": """
class Owner(StoreHandler):
    def close(self):
        super().close()
        store.close()

store = open_store()
too_late = StoreHandler()
audit.addHandler(buffered(Owner()))
""",
    "a handler that also gets the lines of the store": """
class All(StoreHandler):
    def emit(self, record):
        try:
            store.append(record.name, record.getMessage())
        except Exception:
            self.handleError(record)

store = open_store()
logging.basicConfig(level=logging.INFO, handlers=[All()])
""",
}


def audited(store: cairnlog.Store) -> list[str]:
    assert store.recovery_report.clean_stop
    return [message.text() for message in store.scan(topic="audit")]


@pytest.mark.parametrize("setup", SETUPS)
def test_no_record_is_lost(open_store: OpenStore, tmp_path: Path, setup: str) -> None:
    ended = run_program(HANDLER + SETUPS[setup] + LOG, tmp_path)
    assert (ended.returncode, ended.stderr) == (0, "")
    assert audited(open_store()) == ["0", "1", "2", "closed"]


# With this reference, only the exit closes the store.
KEEP = """
store = open_store()
import ctypes
ctypes.pythonapi.Py_IncRef(ctypes.py_object(store))
"""


@pytest.mark.parametrize(
    "trouble",
    [
        "handler = logging.Handler(); handler.flush = lambda: 1 / 0",
        "atexit.register(lambda: globals().update(h=type('H', (StoreHandler,), {'flush': 0})()))",
        "atexit.unregister(logging.shutdown)",
    ],
)
def test_the_store_closes_whatever_logging_does(
    open_store: OpenStore, tmp_path: Path, trouble: str
) -> None:
    run_program(HANDLER + trouble + KEEP, tmp_path)
    assert audited(open_store()) == []


def test_a_hook_from_before_logging_finds_the_store_closed(tmp_path: Path) -> None:
    hook = "import atexit; atexit.register(lambda: print(store.closed))"
    assert run_program(hook + HANDLER + KEEP, tmp_path).stdout == "True\n"


@pytest.mark.parametrize(
    "handler",
    [
        "logging.FileHandler(file, 'w')",
        "logging.handlers.MemoryHandler(100, 99, logging.FileHandler(file, 'w'))",
        "type('Own', (logging.FileHandler,), {'format': lambda _, it: it.getMessage()})(file, 'w')",
        "type('Own', (logging.StreamHandler,), {})(open(file, 'w'))",
        # Its store is closed, so the error goes to the standard error output.
        "type('Own', (logging.Handler,), {'emit': lambda *_: store.append('log', 'x')})()",
    ],
)
def test_an_error_of_closing_is_logged(start: Start, tmp_path: Path, handler: str) -> None:
    file = tmp_path / "log.txt"
    leader, client = start().open(), start().open()
    client.run("cairnlog._diagnostics._STOP_SECONDS = LONG")
    client.run(f"import logging.handlers; file = {str(file)!r}")
    client.run(f"logging.getLogger().addHandler({handler})")
    if "file" not in handler:
        client.run("sys.stderr = open(file, 'w')")
    client.run("store.append('orders', 'x')")
    leader.stop()
    assert client.exit() == 0
    assert "closing the store failed" in file.read_text()
    assert "Traceback" not in file.read_text()
