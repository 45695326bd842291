"""The engine's diagnostics reach Python's logging."""

import logging
import threading
from pathlib import Path
from typing import Any

import pytest

import cairnlog
from conftest import OpenStore, damage_after_crash, logged, run_program, wait_until


def lines(caplog: pytest.LogCaptureFixture, directory: Path) -> list[logging.LogRecord]:
    return [
        record
        for record in caplog.records
        if record.name == "cairnlog" and str(directory) in record.getMessage()
    ]


def test_what_the_engine_tells_is_logged(
    open_store: OpenStore, directory: Path, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.INFO, logger="cairnlog")
    with open_store():
        pass
    wait_until(lambda: len(lines(caplog, directory)) >= 2)
    opened, closed = lines(caplog, directory)[:2]
    assert opened.levelno == closed.levelno == logging.INFO
    assert "opened" in opened.getMessage()
    assert "closed" in closed.getMessage()
    assert vars(opened)["target"].startswith("cairnlog")


def test_a_logger_set_to_warnings_gets_warnings_only(
    open_store: OpenStore, directory: Path, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.WARNING, logger="cairnlog")
    with open_store() as store:
        placed = [store.append("orders", bytes(100)) for _ in range(4)]
    damage_after_crash(directory, placed[1].physical_offset + 120)
    with open_store(damage_policy="truncate") as store:
        assert len(list(store.scan())) == 1
    wait_until(lambda: caplog.records)
    assert {record.levelno for record in caplog.records} == {logging.WARNING}


def test_a_handler_may_use_the_store(open_store: OpenStore, directory: Path) -> None:
    seen: list[int] = []

    def emit(_: logging.LogRecord) -> None:
        try:
            seen.append(store.stats().messages)
        except cairnlog.ClosedError:
            seen.append(-1)

    store = open_store()
    with logged(emit):
        open_store(directory.parent / "other").close()
        wait_until(lambda: len(seen) >= 2)


@pytest.mark.parametrize("failure", [LookupError, SystemExit])
def test_a_handler_that_fails_costs_one_line(
    open_store: OpenStore,
    directory: Path,
    failure: type[BaseException],
    capfd: pytest.CaptureFixture[str],
    caplog: pytest.LogCaptureFixture,
) -> None:
    closed = threading.Event()
    tried: list[int] = []

    def emit(record: logging.LogRecord) -> None:
        line = record.getMessage()
        # The last line does not fail, so nothing is printed while `capfd` closes its file.
        if "store closed" in line and str(directory) in line:
            closed.set()
        if not closed.is_set():
            raise failure

    def listen(delivery: cairnlog.Delivery) -> bool:
        tried.append(delivery.reconsume_times)
        if len(tried) == 1:
            raise ValueError("no such customer")
        return True

    with logged(emit):
        with open_store() as store:
            store.append("orders", b"20 pears")
            options: Any = {"order": "orderly", "suspend_queue_ms": 1, "start_from": "first"}
            with store.subscribe("billing", "orders", listen, threads=1, **options):
                wait_until(lambda: len(tried) == 2)
        wait_until(closed.is_set)
    assert tried == [0, 1]
    assert failure.__name__ in capfd.readouterr().err
    # The logged exception refers to the delivery.
    caplog.clear()


def test_logging_goes_on_if_the_failure_of_a_handler_cannot_be_printed(directory: Path) -> None:
    code = (
        "import cairnlog, logging, sys\n"
        "class Failing(logging.Handler):\n"
        "    def emit(self, record): print(record.getMessage()); raise LookupError\n"
        "logging.basicConfig(level=logging.INFO, handlers=[Failing()])\n"
        "sys.stderr.close()\n"
        "cairnlog.Store.open(sys.argv[1], segment_size_bytes='1M').close()\n"
    )
    assert "store closed" in run_program(code, directory).stdout


def test_the_last_lines_are_logged_at_exit_and_none_without_a_handler(directory: Path) -> None:
    code = (
        "import cairnlog, logging, sys\n"
        "if sys.argv[2] == 'loud': logging.basicConfig(level=logging.INFO)\n"
        "store = cairnlog.Store.open(sys.argv[1], segment_size_bytes='1M')\n"
    )
    for mode in ("loud", "silent"):
        run = run_program(code, directory, mode)
        assert run.returncode == 0, run.stderr
        assert ("INFO:cairnlog:store closed" in run.stderr) == (mode == "loud")
        assert run.stderr == "" or mode == "loud"
        assert run.stdout == ""


def test_warnings_are_shown_without_a_logging_configuration(directory: Path) -> None:
    with cairnlog.Store.open(directory, segment_size_bytes="1M") as store:
        store.append("orders", b"1")
        for offset in 0, 1:
            store.commit_offset("billing", "orders", 0, offset)
            store.persist_offsets()
    (directory / "config" / "consumerOffset.json").write_text("{")
    code = "import cairnlog, sys\ncairnlog.Store.open(sys.argv[1]).close()"
    run = run_program(code, directory)
    assert run.returncode == 0, run.stderr
    assert "consumerOffset.json" in run.stderr
    assert all(line.startswith("cairnlog: ") for line in run.stderr.splitlines())
