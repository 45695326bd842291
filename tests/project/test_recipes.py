"""Kills the programs of docs/recipes.md before each of their lines, and checks what the page says.

`test_docs.py` runs the examples of the page. No test here simulates a power failure.

SPDX-License-Identifier: Apache-2.0
"""

import itertools
import multiprocessing
import os
import shlex
import shutil
import signal
import sys
from contextlib import closing
from pathlib import Path
from types import ModuleType

import pytest

import cairnlog
from harness.build_outputs import CHECKOUT
from harness.page_runs import environment_of_examples, run
from harness.pages import blocks, saved_files

FAN_IN = CHECKOUT / "python/examples/recipes/fan_in.py"
FILES = {**saved_files(blocks("docs/recipes.md")), FAN_IN.name: FAN_IN.read_text()}
JOBS = {"preset": "jobs", "flush_mode": "sync", "segment_size_bytes": "1M"}


def recipe(name):
    module = ModuleType(name.removesuffix(".py"))
    exec(compile(FILES[name], name, "exec"), module.__dict__)
    return module


def kill_before(step, name, function=""):
    """Kills this process when its thread has run so many lines of a recipe, or of one function."""
    steps = itertools.count()

    def trace(frame, event, _):
        if frame.f_code.co_filename != name or not frame.f_code.co_qualname.startswith(function):
            return None
        if event in ("line", "return") and next(steps) == step:
            os.kill(os.getpid(), signal.SIGKILL)
        return trace

    sys.settrace(trace)


def after_each_kill(program, tmp_path):
    """Runs `program(directory, step)` with each step, until it survives. Yields directories."""
    for step in itertools.count():
        directory = tmp_path / str(step)
        process = multiprocessing.get_context("fork").Process(
            target=program, args=(directory, step), daemon=True
        )
        process.start()
        process.join(60)
        assert process.exitcode in (0, -signal.SIGKILL)
        yield directory
        if process.exitcode == 0:
            assert step > 3
            return


def test_the_table_has_each_change_whole_or_not_at_all(tmp_path):
    table_class = recipe("table.py").Table
    # Two such changes do not fit into one log file, so the snapshot deletes the first file.
    large = "x" * 600_000
    before = {large: 2, "ada": 100, "bob": 0}
    after = {large: 2, "ada": 70, "bob": 30}

    def program(directory, step):
        table = table_class(directory)
        table.update({large: 1, "ada": 100, "bob": 0})
        table.update({large: 2})
        kill_before(step, "table.py")
        table.save_snapshot()
        table.update({"ada": 70, "bob": 30})

    has_changed = []
    for directory in after_each_kill(program, tmp_path):
        table = table_class(directory)
        with table.log:
            assert table.rows in (before, after)
            has_changed.append(table.rows == after)
            has_deleted = table.log.min_offset > 0
    assert has_changed == sorted(has_changed) and has_changed[-1] and has_deleted


@pytest.mark.parametrize(
    ("lost", "words"), [("snapshot", "snapshot is missing"), ("log", "newer than the log")]
)
def test_the_table_refuses_a_snapshot_that_does_not_fit(tmp_path, lost, words):
    table_class = recipe("table.py").Table
    table = table_class(tmp_path / "whole")
    with table.log:
        for number in range(2):
            table.update({"x" * 600_000: number})
        table.save_snapshot()
    shutil.copytree(tmp_path / "whole", tmp_path / "part", ignore=shutil.ignore_patterns(lost))
    with pytest.raises(RuntimeError, match=words):
        table_class(tmp_path / "part")


def test_the_forwarder_leaves_out_no_message_and_no_damage(tmp_path):
    forward = recipe("forward.py").forward
    log = tmp_path / "log"
    with cairnlog.Store.open(log, segment_size_bytes="1M", consume_queue_enable=False) as store:
        _, lost, _ = (store.append("readings", body) for body in ("first", "lost", "last"))
    with open(log / "commitlog" / ("0" * 20), "r+b") as file:
        file.seek(lost.physical_offset)
        file.write(b"\xee" * 20)

    def run_once(directory):
        with open(directory / "told", "ab", buffering=0) as told:
            forward(
                directory / "log",
                lambda messages: told.write(b"".join(it.content() + b"\n" for it in messages)),
                lambda damage: told.write(b"%r\n" % damage),
            )
        return (directory / "told").read_text().splitlines()

    def program(directory, step):
        shutil.copytree(log, directory / "log")
        kill_before(step, "forward.py")
        run_once(directory)

    for directory in after_each_kill(program, tmp_path):
        told = run_once(directory)
        assert set(told) == {"first", "last", repr(range(lost.physical_offset, lost.end_offset))}
        assert run_once(directory) == told


def test_the_forwarder_sends_only_what_is_synced(tmp_path):
    forward = recipe("forward.py").forward
    sent = []
    with cairnlog.Store.open(tmp_path / "log", flush_interval_ms="1h") as store:
        store.append("readings", "synced")
        store.flush()
        store.append("readings", "later")
        forward(tmp_path / "log", sent.extend, pytest.fail)
        assert [message.text() for message in sent] == ["synced", "later"]
        assert store.positions().durable_offset == store.max_offset


def test_the_forwarder_sends_what_replaces_a_damaged_end(tmp_path):
    forward = recipe("forward.py").forward
    log, sent, reported = tmp_path / "log", [], []
    with cairnlog.Store.open(log, segment_size_bytes="1M") as store:
        _, lost = (store.append("readings", body) for body in ("first", "lost"))
    with open(log / "commitlog" / ("0" * 20), "r+b") as file:
        file.seek(lost.physical_offset + 88)
        file.write(b"?")
    forward(log, sent.extend, reported.append)
    with cairnlog.Store.open(log, damage_policy="truncate") as store:
        assert store.append("readings", "next").end_offset == lost.end_offset
    forward(log, sent.extend, reported.append)
    assert [message.text() for message in sent] == ["first", "next"]
    assert reported == [range(lost.physical_offset, lost.end_offset)]


def test_the_forwarder_fails_for_a_loss_before_its_first_send(tmp_path):
    forward = recipe("forward.py").forward

    def down(_messages):
        raise ConnectionError

    with cairnlog.Store.open(tmp_path, segment_size_bytes="64K") as store:
        store.append("readings", "first")
        store.flush()
        with pytest.raises(ConnectionError):
            forward(tmp_path, down, pytest.fail)
        store.append_many([cairnlog.Message("readings", "x" * 1000)] * 100)
        store.remove_before(store.max_offset)
    with pytest.raises(cairnlog.OffsetError, match="uplink"):
        forward(tmp_path, pytest.fail, pytest.fail)


def test_the_forwarder_sends_the_last_lines_of_a_killed_writer(tmp_path):
    def write():
        store = cairnlog.Store.open(tmp_path, segment_size_bytes="1M", flush_interval_ms="1h")
        store.append("lines", "fatal: out of memory")
        os.kill(os.getpid(), signal.SIGKILL)

    writer = multiprocessing.get_context("fork").Process(target=write)
    writer.start()
    writer.join(60)
    sent = []
    recipe("forward.py").forward(tmp_path, sent.extend, pytest.fail)
    assert [message.text() for message in sent] == ["fatal: out of memory"]


def test_the_forwarder_sends_all_of_a_log_that_was_made_again(tmp_path):
    for bodies in (["old 1"], ["new 1", "new 2"]):
        shutil.rmtree(tmp_path)
        with cairnlog.Store.open(tmp_path, segment_size_bytes="1M") as store:
            store.append_many(cairnlog.Message("readings", body) for body in bodies)
        sent = []
        recipe("forward.py").forward(tmp_path, sent.extend, pytest.fail)
        assert [message.text() for message in sent] == bodies


def test_a_repeated_booking_is_stored_once(tmp_path):
    accounts = recipe("accounts.py")
    options = {"shared": True, "flush_mode": "sync", "segment_size_bytes": "1M"}

    def program(directory, step):
        store = cairnlog.Store.open(directory, **options)
        kill_before(step, "accounts.py", "book")
        accounts.book(store, "account-7", "deposit", 100)

    for directory in after_each_kill(program, tmp_path):
        with cairnlog.Store.open(directory, **options) as store:
            accounts.book(store, "account-7", "deposit", 100)
            assert accounts.events_of(store, "account-7") == [{"booking": "deposit", "amount": 100}]


def test_an_account_begins_anew_after_its_stream_was_deleted(tmp_path: Path) -> None:
    accounts = recipe("accounts.py")
    with cairnlog.Store.open(tmp_path, segment_size_bytes="1M") as store:
        accounts.book(store, "account-7", "deposit", 100)
        store.delete_topic("account-7")
        assert accounts.events_of(store, "account-7") == []
        accounts.book(store, "account-7", "deposit", 5)
        assert accounts.events_of(store, "account-7") == [{"booking": "deposit", "amount": 5}]


def test_a_booking_decides_again_after_a_conflict(tmp_path):
    accounts = recipe("accounts.py")
    events_of = accounts.events_of

    def read_and_be_overtaken(store, account):
        events = events_of(store, account)
        accounts.events_of = events_of
        accounts.book(store, account, "first order", -70)
        return events

    with cairnlog.Store.open(tmp_path, segment_size_bytes="1M") as store:
        accounts.book(store, "account-7", "deposit", 100)
        accounts.events_of = read_and_be_overtaken
        with pytest.raises(ValueError, match="too little money"):
            accounts.book(store, "account-7", "second order", -70)


def test_the_buffer_keeps_a_reading_whose_worker_is_killed_again_and_again(tmp_path):
    for name in ("buffer.conf", "forward.sh"):
        (tmp_path / name).write_text(FILES[name])
    # The preset alone would make a dead letter of the reading after five kills.
    script = """
        seq 3 | cairnlog --conf buffer.conf append buffer -t readings
        for kill in 1 2 3 4 5 6; do sh forward.sh sh -c 'kill -9 $PPID'; done
        sh forward.sh sh -c 'cat >> sent'
    """
    ended = run(script, tmp_path, environment_of_examples())
    assert (tmp_path / "sent").read_text() == "123", ended.stdout


def test_the_fan_in_runs_as_a_program(tmp_path):
    ended = run(f"python {shlex.quote(str(FAN_IN))}", tmp_path, environment_of_examples())
    assert ended.stdout == "5 words\n"


def test_each_part_and_the_last_job_are_enqueued_once(tmp_path):
    words = recipe("fan_in.py")

    def program(directory, step):
        with words.tasks.use(cairnlog.Store.open(directory, **JOBS)):
            words.count_all.enqueue(["20 pears", "3 ripe plums"])
            kill_before(step, "fan_in.py", "count_all")
            words.tasks.drain()

    for directory in after_each_kill(program, tmp_path):
        with cairnlog.Store.open(directory, **JOBS) as store, words.tasks.use(store):
            assert words.tasks.drain().errors == []
            assert len(list(store.scan(topic="count"))) == 2
            [last] = store.scan(topic="add_up")
            assert words.add_up.handle(last.offset_message_id).result(timeout=60) == 5


def test_the_last_job_waits_for_a_part_and_fails_with_it(tmp_path):
    words = recipe("fan_in.py")
    with cairnlog.Store.open(tmp_path, **JOBS) as store, words.tasks.use(store):
        parts = [words.count.enqueue("20 pears").id]
        with pytest.raises(cairnlog.tasks.Snooze):
            words.add_up(parts)
        with closing(store.consumer("tasks", "count")) as worker:
            next(worker).give_up("no words")
        with pytest.raises(cairnlog.JobDeadError):
            words.add_up(parts)
        store.retry_dead_letter("tasks", parts[0])
        words.tasks.drain()
        assert words.add_up(parts) == 2
