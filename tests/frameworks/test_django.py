"""Django's tasks run in real workers, which are stopped and killed."""

import asyncio
import signal
import subprocess
from datetime import timedelta
from pathlib import Path
from unittest.mock import patch

import pytest
from django.conf import settings
from django.core.management import call_command
from django.db import connection, transaction
from django.tasks.exceptions import InvalidTask, TaskResultDoesNotExist
from django.test import override_settings
from django.utils import timezone

import django_project
from cairnlog.django import WorkerDiedError
from django_project import (
    SMALL_FILES,
    Worker,
    backlog,
    finished,
    job_of,
    refreshed,
    store,
    tasks,
    work_here,
)
from harness.unchecked_records import append_unreadable
from real_workers import MAX_SECONDS, notes, until

project = django_project.project


def test_results_have_values_errors_and_times(project, monkeypatch):
    monkeypatch.setenv("SHOP_SIGNALS", "1")
    added, failed = tasks.add.enqueue(1, second=2), tasks.add.enqueue(1, "x")
    assert tasks.add.get_result(added.id).status == "READY"
    project.run_ready_tasks()

    assert refreshed(added).return_value == 3 and added.attempts == 1
    assert added.enqueued_at <= added.started_at <= added.finished_at
    assert refreshed(failed).status == "FAILED"
    assert [error.exception_class for error in failed.errors] == [TypeError]
    assert "first + second" in failed.errors[0].traceback
    begun = "started RUNNING"
    assert notes() == [begun, "finished SUCCESSFUL", begun, "finished FAILED"]
    assert backlog() == (0, 0, 0, 1)
    for unknown in ("", "no such id", "0" * 32):
        with pytest.raises(TaskResultDoesNotExist):
            tasks.add.get_result(unknown)


def test_with_a_database_a_task_commits_with_its_transaction(project):
    project.configure(database="default")
    call_command("migrate", verbosity=0)
    with transaction.atomic():
        kept = tasks.add.enqueue(1, 2)
        with pytest.raises(KeyError), transaction.atomic():
            undone = tasks.add.enqueue(3, 4)
            raise KeyError
        assert refreshed(kept).status == "READY" and backlog() == (0, 0, 0, 0)
    until(lambda: backlog() == (1, 0, 0, 0))
    alone = asyncio.run(tasks.add.aenqueue(5, 6))
    chain = tasks.enqueue_length.enqueue(4)
    project.run_ready_tasks()
    assert (refreshed(kept).return_value, refreshed(alone).return_value) == (3, 11)
    assert tasks.length.get_result(refreshed(chain).return_value).return_value == 4
    with pytest.raises(TaskResultDoesNotExist):
        undone.refresh()


@pytest.mark.parametrize("flags", [["--burst"], []])
def test_a_worker_relays_the_tasks_of_a_process_that_has_died(project, flags):
    project.configure(database="default")
    call_command("migrate", verbosity=0)
    with patch("django.db.transaction.on_commit"):
        result = tasks.add.enqueue(1, 2)
    assert tasks.add.get_backend().outbox.metrics().waiting == 2
    assert refreshed(result).status == "READY"
    project.worker(*flags)
    assert finished(result).return_value == 3


def test_in_a_new_store_a_row_waits_for_the_worker_of_its_queue(project):
    project.configure(database="default", path="lost")
    call_command("migrate", verbosity=0)
    with patch("django.db.transaction.on_commit"):
        tasks.write.using(queue_name="mail.urgent").enqueue("urgent")
        tasks.write.enqueue("default")
    store().close()
    with connection.cursor() as cursor:
        cursor.execute("DELETE FROM cairnlog_outbox_store")
    project.configure(database="default")
    for queue in ("default", "mail.urgent"):
        project.run_ready_tasks("--queues", queue)
    assert notes() == ["default", "urgent"]


def test_a_database_serves_one_store(project, monkeypatch):
    project.configure(database="default")
    other = {**settings.TASKS["default"], "OPTIONS": {"path": "other", "database": "default"}}
    monkeypatch.setitem(settings.TASKS, "other", other)
    (problem,) = tasks.add.get_backend().check()
    assert "serves one store" in problem.msg


@pytest.mark.parametrize(
    ("database", "mode", "expected"),
    [
        ("default", None, ["cairnlog.W002"]),
        ("default", "DEFERRED", ["cairnlog.W002"]),
        ("default", "immediate", []),
        ("default", "EXCLUSIVE", []),
        (None, None, []),
        ("missing", None, ["cairnlog.E001"]),
    ],
)
def test_an_outbox_in_sqlite_wants_immediate_transactions(
    project, monkeypatch, database, mode, expected
):
    monkeypatch.setitem(settings.DATABASES["default"]["OPTIONS"], "transaction_mode", mode)
    project.configure(database=database)
    assert [message.id for message in tasks.add.get_backend().check()] == expected


ENQUEUE_ON_THREADS = """
import threading, django
from django.conf import settings
settings.DATABASES["default"]["OPTIONS"]["init_command"] = "PRAGMA synchronous=NORMAL"
django.setup()
from shop.tasks import add
for _ in range(3):
    thread = threading.Thread(target=add.enqueue, args=[1, 2])
    thread.start()
    thread.join()
"""


def test_the_warning_about_syncs_appears_once_for_all_threads(project):
    project.configure(database="default")
    call_command("migrate", verbosity=0)
    web = project.start("-c", ENQUEUE_ON_THREADS, stderr=subprocess.PIPE)
    assert web.communicate(timeout=MAX_SECONDS)[1].count("does not sync its commits") == 1
    until(lambda: backlog() == (3, 0, 0, 0))


def test_the_log_says_if_the_store_has_not_recorded_an_outcome(project, caplog):
    tasks.add.enqueue(1, 1)
    end = Worker._end

    def end_too_late(worker, delivery, failure):
        if not delivery.redelivered:
            delivery.give_back()
        end(worker, delivery, failure)

    with patch.object(Worker, "_end", end_too_late):
        work_here()
    assert caplog.text.count("had already ended the attempt") == 1


def test_an_async_task_runs_in_a_queue_with_a_dot(project):
    urgent = asyncio.run(tasks.echo.using(queue_name="mail.urgent").aenqueue("gr\xfc\xdfe"))
    other = tasks.add.enqueue(1, 1)
    project.run_ready_tasks("--queues", "mail.urgent")
    assert refreshed(urgent).return_value == "gr\xfc\xdfe"
    assert refreshed(other).status == "READY"


def test_priorities_and_run_after_decide_the_order(project):
    due = timezone.now() + timedelta(seconds=1)
    late = tasks.add.using(run_after=due).enqueue(1, 1)
    never = tasks.add.using(run_after=due + timedelta(days=400)).enqueue(1, 1)
    for priority in (0, -100, 100, 7):
        tasks.write.using(priority=priority).enqueue(priority)
    project.worker()
    assert notes(4) == ["100", "7", "0", "-100"]
    # The store counts in milliseconds.
    assert finished(late).started_at > due - timedelta(milliseconds=1)
    assert refreshed(never).status == "READY"


def test_retries_follow_the_task_or_else_the_backend(project):
    project.configure(retry_delays=[0])
    project.worker("--concurrency", "2")
    recovers, fails = tasks.fail.enqueue(2), tasks.fail.enqueue(3)
    assert finished(recovers).return_value == 3 and len(recovers.errors) == 2
    assert finished(fails).status == "FAILED" and fails.attempts == 3
    assert finished(tasks.add.enqueue(1, "x")).attempts == 2

    until(lambda: backlog() == (0, 0, 0, 2))
    store().retry_dead_letters("django-default")
    until(lambda: refreshed(fails).status == "SUCCESSFUL")
    with pytest.raises(InvalidTask, match="retry_delays"):
        tasks.task(retry_delays="10s")(tasks.note)


def test_the_task_of_a_killed_worker_runs_in_the_next(project):
    first = project.worker(stdout=subprocess.PIPE)
    first.stdout.readline()  # so it is the leader of the store
    result = tasks.wait_for_file.enqueue("go")
    notes(1)
    assert refreshed(result).status == "RUNNING"
    project.worker()
    first.kill()
    notes(2)
    Path("go").touch()
    assert finished(result).status == "SUCCESSFUL" and len(set(result.worker_ids)) == 2


def test_a_kill_after_a_signal_is_no_crash(project):
    worker = project.worker(stdout=subprocess.PIPE)
    tasks.wait_for_file.enqueue("go")
    notes(1)
    worker.terminate()
    assert any("Stopping" in str(line) for line in worker.stdout)
    worker.kill()
    with store().consumer("django-default", "django-default") as consumer:
        assert store().job("django-default", next(consumer).id).crashes == 0


def test_a_task_that_kills_each_worker_fails(project):
    result = tasks.die.enqueue()
    for status in [-signal.SIGKILL] * 5 + [0]:
        assert project.worker("--burst").wait(MAX_SECONDS) == status
        # The next worker finds no task until the leader has noticed the end of this one.
        until(lambda: not store().workers("django-default"))
    assert finished(result).errors[0].exception_class is WorkerDiedError


def test_a_signal_lets_running_tasks_finish_and_starts_no_other(project):
    running = [tasks.wait_for_file.enqueue("go") for _ in range(2)]
    waiting = tasks.add.enqueue(1, 1)
    worker = project.worker("--concurrency", "2", stdout=subprocess.PIPE)
    notes(2)
    worker.terminate()
    until(lambda: "Stopping" in worker.stdout.readline())
    Path("go").touch()
    assert worker.wait(MAX_SECONDS) == 0
    statuses = [refreshed(result).status for result in (*running, waiting)]
    assert statuses == ["SUCCESSFUL", "SUCCESSFUL", "READY"]


def test_a_second_signal_gives_the_task_back(project):
    tasks.wait_for_file.enqueue("never")
    worker = project.worker(stdout=subprocess.PIPE)
    notes(1)
    worker.terminate()
    until(lambda: "Stopping" in worker.stdout.readline())
    worker.terminate()
    assert worker.wait(MAX_SECONDS) == 128 + signal.SIGTERM
    until(lambda: backlog() == (1, 0, 0, 0))


def test_recurring_tasks_follow_the_settings(project):
    tick = {"task": "shop.tasks.write", "schedule": "1s", "args": ["tick"]}
    nightly = {**tick, "schedule": "0 3 * * *"}
    project.configure(recurring={"a tick": tick, "nightly": nightly})
    worker = project.worker()
    notes(2)
    worker.terminate()
    worker.wait(MAX_SECONDS)

    project.configure(recurring={"nightly": nightly})
    project.run_ready_tasks()
    assert [run.every[:9] for run in store().delays().first] == ["0 3 * * *"]


def test_a_worker_stores_the_schedules_of_a_subclass(project):
    Path("own_settings.py").write_text(
        "from shop.settings import *\nTASKS['default']['BACKEND'] = 'own_backend.Backend'\n"
    )
    Path("own_backend.py").write_text(
        "from cairnlog.django import TaskBackend\n"
        "class Backend(TaskBackend):\n"
        "    def schedule_recurring(self):\n"
        "        self.store.every('1h', 'reports', 'hourly', key='own')\n"
    )
    project.run_ready_tasks("--settings", "own_settings")
    assert [series.key for series in store().series()] == ["own"]


def test_the_restart_of_an_old_worker_does_not_end_a_schedule_for_good(project):
    def start(**recurring):
        project.configure(recurring=recurring)
        worker = project.worker()
        until(lambda: worker.pid in [one.process for one in store().workers("django-default")])
        return worker

    old = start()
    start(nightly={"task": "shop.tasks.write", "schedule": "0 3 * * *", "args": ["tick"]})
    restarted = start()
    restarted.kill()
    old.kill()
    until(store().series)


def test_a_change_of_the_code_restarts_the_worker(project):
    source = "from shop.settings import *\nprint('version {}', flush=True)\n"
    code = Path("changing.py")
    code.write_text(source.format(1))
    with open("output", "w") as output:
        project.worker("--reload", "--settings", "changing", stdout=output)
    finished(tasks.add.enqueue(1, 1))

    # The reloader notices only changes after its first look at the file.
    def has_restarted():
        # The new process must never read an empty file.
        Path("next").write_text(source.format(22))
        Path("next").replace(code)
        return "version 22" in Path("output").read_text()

    until(has_restarted)
    assert finished(tasks.add.enqueue(1, 2)).return_value == 3


def test_with_reloading_a_signal_is_no_crash_and_an_error_ends_the_command(project):
    result = tasks.wait_for_file.enqueue("never")
    worker = project.worker("--reload")
    notes(1)
    worker.terminate()
    assert worker.wait(MAX_SECONDS) == 0
    until(lambda: refreshed(result).status == "READY")
    assert job_of(result).crashes == 0
    project.configure(recurring={"wrong": {"task": "shop.tasks.add", "schedule": "sometimes"}})
    assert "sometimes" in project.error_of("cairnlog_worker", "--reload")


def test_a_worker_does_not_start_with_the_outbox_of_another_store(project):
    project.configure(database="default")
    assert project.start("-m", "django", "migrate", "-v0").wait(MAX_SECONDS) == 0
    tasks.add.enqueue(1, 1)
    project.configure(database="default", path="other")
    assert "another store" in project.error_of("cairnlog_worker")
    project.configure()


def test_jobs_that_cannot_run_fail_and_the_worker_continues(project):
    project.configure(store=SMALL_FILES)
    with pytest.raises(TypeError):
        tasks.add.enqueue(object(), 1)
    too_large = tasks.repeat.enqueue("x", 20_000)
    store().append("django-default", "no JSON", priority=200)
    append_unreadable(store(), "django-default", priority=200)
    good = tasks.add.enqueue(1, 1)
    project.run_ready_tasks()
    assert "too large" in refreshed(too_large).errors[0].traceback.lower()
    assert refreshed(good).return_value == 2 and backlog() == (0, 0, 0, 3)


def test_retention_keeps_tasks_without_a_worker_and_deletes_old_results(project):
    project.configure(store={**SMALL_FILES, "keep_unconsumed_hours": 0})
    scheduled = tasks.add.using(run_after=timezone.now() + timedelta(days=30)).enqueue(1, 1)
    first = tasks.write.enqueue("kept")
    for _ in range(40):
        store().append("other", b"x" * 10_000)
    until(lambda: store().remove_expired() and store().min_offset > 0)

    with pytest.raises(TaskResultDoesNotExist):
        first.refresh()
    assert refreshed(scheduled).status == "READY"
    project.run_ready_tasks()
    assert notes() == ["kept"]


def test_each_state_has_its_own_ttl_and_the_store_gets_no_limit(project):
    project.configure(result_ttl=5400)
    tasks.add.enqueue(1, 1)
    project.run_ready_tasks()
    states = [one for one in store().scan() if one.topic == "django_results"]
    kept_ms = {int(one.property("CAIRN_EXPIRES_MS")) - one.store_timestamp_ms for one in states}
    assert len(states) > 1 and {round(ms / 3_600_000) for ms in kept_ms} == {2}
    assert "keep_unconsumed" not in (store().path / "config/settings.json").read_text()


def test_a_result_expires_after_its_task_has_finished(project):
    project.configure(result_ttl=0.001)
    result = tasks.add.enqueue(1, 1)
    project.run_ready_tasks()
    with pytest.raises(TaskResultDoesNotExist):
        result.refresh()


def test_an_idle_worker_appends_nothing(project):
    project.worker()
    finished(tasks.add.enqueue(1, 1))
    end = store().max_offset
    project.run_ready_tasks()
    assert store().max_offset == end


def test_wrong_settings_and_flags_are_named(project):
    assert "does not have mails" in project.error_of("cairnlog_worker", "--queues", "mails")
    assert "TASKS['other']" in project.error_of("cairnlog_worker", "--backend", "other")
    recurring = {"a": {"task": "shop.tasks.note", "schedule": "1m"}, "b": {"task": "shop.no"}}
    assert "--processes must" in project.error_of("cairnlog_worker", "--processes", "0")
    wrong = {"paht": 1, "retry_delays": 5, "result_ttl": -1, "store": {"flush_mode": "fast"}}
    wrong["time_limit"] = 0
    project.configure(recurring=recurring, **wrong)
    errors = project.error_of("check")
    for name in (*wrong, "has no @task", "'b' needs"):
        assert name in errors
    assert not Path("store").exists()

    project.configure(recurring={"a": {"task": "shop.tasks.add", "schedule": "61 * * * *"}})
    assert "61" in project.error_of("cairnlog_worker")


def test_a_store_that_cannot_be_opened_ends_the_worker(project):
    Path("file").touch()
    project.configure(path="file/store")
    assert "/file: cannot open the store" in project.error_of("cairnlog_worker")


def test_a_path_is_no_url(project):
    project.configure(path="a #b;c%20d?e")
    result = tasks.add.enqueue(1, 2)
    work_here(uses_children=True)
    assert refreshed(result).return_value == 3
    store().close()
    assert [path.name for path in Path().iterdir()] == ["a #b;c%20d?e"]


def test_a_setting_that_is_not_followed_causes_a_warning(project, monkeypatch):
    monkeypatch.setitem(settings.TASKS["default"], "ENQUEUE_ON_COMMIT", True)
    project.configure()
    (warning,) = tasks.add.get_backend().check()
    assert not warning.is_serious() and "'ENQUEUE_ON_COMMIT'" in warning.msg
    with pytest.warns(UserWarning, match="ENQUEUE_ON_COMMIT.*'database'"):
        tasks.add.enqueue(1, 2)


@pytest.mark.parametrize(("name", "status"), [("Immediate", "SUCCESSFUL"), ("Dummy", "READY")])
def test_a_backend_for_tests_takes_every_task_and_opens_no_store(project, name, status):
    backend = {**settings.TASKS["default"], "BACKEND": f"cairnlog.django.{name}Backend"}
    with override_settings(TASKS={"default": backend}):
        declared = tasks.task(retry_delays=[10, 60], time_limit=5, priority=7)(tasks.add.func)
        later = declared.using(run_after=timezone.now() + timedelta(days=1))
        for result in (later.enqueue(1, 2), asyncio.run(tasks.echo.aenqueue("x"))):
            assert result.status == status
        assert refreshed(declared.enqueue(1, 2)).status == status
        with pytest.raises(TaskResultDoesNotExist):
            declared.get_result("unknown")
        for wrong in ({"time_limit": "soon"}, {"retry_delays": [float("inf")]}):
            with pytest.raises(InvalidTask, match=next(iter(wrong))):
                tasks.task(**wrong)(tasks.add.func)
    assert list(Path().iterdir()) == []
