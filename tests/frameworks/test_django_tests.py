"""The tests of a Django project never reach its real store."""

import contextlib
import select
import socket
import subprocess
from pathlib import Path

import pytest

from real_workers import MAX_SECONDS, Processes

SETTINGS = """
SECRET_KEY = "test"
INSTALLED_APPS = ["cairnlog.django", "cairnlog.django.outbox"]
DATABASES = {{"default": {{
    "ENGINE": "django.db.backends.sqlite3",
    "NAME": "real.db",
    "OPTIONS": {{"transaction_mode": "IMMEDIATE"}},
    "TEST": {{"NAME": "test.db"}},
}}}}
OPTIONS = {{"path": "real", "time_limit": 300, "store": {{"commit_log_paths": "real-log"}}}}
TASKS = {{"default": {{"BACKEND": "cairnlog.django.TaskBackend", "OPTIONS": OPTIONS | {more!r}}}}}
"""
JOBS = """
from django.db import connection
from django.tasks import task

@task
def database():
    return connection.settings_dict["NAME"]
"""
TESTS = """
import copy, os
from django.conf import settings
from django.core.management import call_command
from django.db import transaction
from django.test import TestCase, TransactionTestCase
from jobs import database

def work():
    call_command("cairnlog_worker", "--burst", verbosity=0)

class Worked(TransactionTestCase):
    def test_a_worker_has_the_database_of_the_test(self):
        result = database.enqueue()
        work()
        result.refresh()
        # A process of `--parallel` has its copy of the database in memory.
        self.assertRegex(result.return_value, "^test|^file:memorydb_default_")

    def test_another_spelling_of_the_real_path(self):
        tasks = copy.deepcopy(settings.TASKS)
        options = tasks["default"]["OPTIONS"]
        options["path"] = options["path"].replace("real", os.path.abspath("real"))
        with self.settings(TASKS=tasks):
            database.enqueue()

    def test_only_the_option_database_follows_a_rollback(self):
        with transaction.atomic():
            result = database.enqueue()
            transaction.set_rollback(True)
        work()
        result.refresh()
        self.assertEqual(result.is_finished, "database" not in settings.TASKS["default"]["OPTIONS"])

    def test_a_path_of_the_test_is_used(self):
        backend = {"BACKEND": "cairnlog.django.TaskBackend", "OPTIONS": {"path": "own"}}
        with self.settings(TASKS={"default": backend}):
            database.enqueue()
        self.assertTrue(os.path.isdir("own"))

class Left(TestCase):
    def test_a_task_has_a_result(self):
        self.assertEqual(database.get_result(database.enqueue().id).status, "READY")
"""


@pytest.fixture
def run(tmp_path, monkeypatch):
    """Runs Python in a project, and checks that it leaves no store."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("DJANGO_SETTINGS_MODULE", "settings")
    monkeypatch.setenv("TMPDIR", str(tmp_path / "temporary"))
    Path("temporary").mkdir()
    Path("jobs.py").write_text(JOBS)

    def run(options, *words):
        Path("settings.py").write_text(SETTINGS.format(more=options))
        process = processes.start("-B", *words, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        report = process.communicate(timeout=MAX_SECONDS)[0]
        assert process.returncode == 0, report
        assert [*tmp_path.glob("real*"), *tmp_path.glob("temporary/cairnlog*")] == []
        return report

    with contextlib.closing(Processes()) as processes:
        yield run


@pytest.mark.parametrize("processes", ["1", "2"])
def test_the_runner_of_django_gets_a_temporary_store(run, processes):
    Path("tests.py").write_text(TESTS)
    assert "Ran 5" in run({}, "-m", "django", "test", "tests", "--parallel", processes)


def test_the_cluster_of_the_settings_gets_no_connection(run):
    Path("tests.py").write_text(TESTS)
    with socket.create_server(("127.0.0.1", 0)) as server:
        options = {"path": f"rocketmq://127.0.0.1:{server.getsockname()[1]}"}
        assert "Ran 1" in run(options, "-m", "django", "test", "tests", "-k", "spelling")
        assert select.select([server], [], [], 0)[0] == []


def test_a_database_that_is_kept_serves_the_next_run(run):
    Path("tests.py").write_text(TESTS)
    for _ in range(2):
        assert "Ran 5" in run({"database": "default"}, "-m", "django", "test", "tests", "--keepdb")


def test_pytest_django_gets_a_temporary_store_while_it_collects(run):
    enqueue = "import django; django.setup(); import jobs; jobs.database.enqueue()"
    Path("test_shop.py").write_text(f"{enqueue}\ndef test_nothing(): pass")
    # `-p django` registers a plugin with the name of pytest-django, which would change our tests.
    run({}, "-m", "pytest", "-p", "django", "-p", "cairnlog.pytest_plugin", "test_shop.py")
