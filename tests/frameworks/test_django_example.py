"""The example python/examples/django_shop loses no order, whichever of its processes is killed."""

import contextlib
import os
import signal
import sqlite3
import subprocess
from pathlib import Path

import cairnlog
from harness.build_outputs import CHECKOUT
from real_workers import MAX_SECONDS, Processes, until

MANAGE = str(CHECKOUT / "python/examples/django_shop/manage.py")
# Takes two orders. Then it dies between the commit of a third one and its relay.
WEB = """
import os, django.test, unittest.mock
from django.core.management import call_command
call_command("migrate", verbosity=0)
call_command("makemigrations", "--check", verbosity=0)
call_command("dumpdata", output="dump.json", verbosity=0)
order = lambda item: django.test.Client(SERVER_NAME="localhost").post("/", {"item": item})
die = lambda *_, **__: os.kill(os.getpid(), 9)
order("apple"), order("pear")
with unittest.mock.patch("cairnlog.outbox.Outbox._relay", die):
    order("plum")
"""


def invoiced():
    with contextlib.closing(sqlite3.connect("shop.db", timeout=MAX_SECONDS)) as database:
        rows = database.execute("SELECT item FROM orders_order WHERE is_invoiced ORDER BY id")
        return [item for (item,) in rows]


def attempts_of_the_running_task():
    with cairnlog.Store.open_reader("task-store") as store:
        states = [message.json() for message in store.scan(topic="django_results")]
    running = [state for state in states if state["status"] == "RUNNING"]
    return len(running[-1]["worker_ids"]) if running else 0


def test_its_own_tests_pass_and_leave_no_file(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with contextlib.closing(Processes()) as processes:
        tests = processes.start(MANAGE, "test", "orders", stderr=subprocess.PIPE)
        report = tests.communicate(timeout=MAX_SECONDS)[1]
    assert tests.returncode == 0 and "Ran 0 tests" not in report, report
    assert list(tmp_path.iterdir()) == []


def test_each_order_gets_its_invoice(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with contextlib.closing(Processes()) as processes:

        def worker(*flags):
            words = MANAGE, "cairnlog_worker", "--no-reload", *flags
            return processes.start(*words, stdout=subprocess.PIPE)

        web = processes.start(MANAGE, "shell", "-v", "0", "-c", f"exec({WEB!r}, {{}})")
        assert web.wait(MAX_SECONDS) == -signal.SIGKILL
        # The first task cannot write its invoice until the test reads it.
        Path("invoices").mkdir()
        os.mkfifo("invoices/1.txt")

        killed = worker()
        until(lambda: attempts_of_the_running_task() == 1)
        killed.kill()
        # The output ends with the last of its processes.
        killed.communicate(timeout=MAX_SECONDS)

        stopped = worker()
        until(lambda: attempts_of_the_running_task() == 2)
        stopped.terminate()
        until(lambda: "Stopping" in stopped.stdout.readline())
        assert Path("invoices/1.txt").read_text() == "1 x apple\n"
        assert stopped.wait(MAX_SECONDS) == 0 and invoiced() == ["apple"]

        assert worker("--burst").wait(MAX_SECONDS) == 0
    assert invoiced() == ["apple", "pear", "plum"]
    assert Path("invoices/3.txt").read_text() == "1 x plum\n"
