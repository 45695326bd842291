"""The results of Django's tasks are true and complete, whatever happens to their jobs."""

import json
import math
import subprocess
import sys
from datetime import timedelta
from pathlib import Path
from unittest.mock import Mock

import pytest
from django.utils import timezone

import django_project
from cairnlog import BusyError, Consumer, CorruptionError, Delivery
from cairnlog._tasks import Results
from cairnlog.django import TaskCancelledError, WorkerDiedError
from cairnlog.django._results import TaskResults
from cairnlog.django._steering import Queue
from django_project import (
    SMALL_FILES,
    backlog,
    delete_finished_jobs,
    errors,
    job_of,
    refreshed,
    store,
    tasks,
    work_here,
)
from harness.build_outputs import built
from harness.log_records import all_records
from real_workers import MAX_SECONDS, notes, until

project = django_project.project
TOPIC = "django-default"


def next_year():
    return timezone.now() + timedelta(days=365)


def test_only_the_job_and_the_last_state_have_the_arguments(project):
    def copies():
        return sum(message.content().count(b"needle") for message in all_records(store()))

    result = tasks.length.enqueue("needle")
    assert refreshed(result).args == ["needle"] and copies() == 1
    work_here()
    assert refreshed(result).args == ["needle"] and copies() == 2


def test_results_keep_their_arguments_through_retention_and_a_restart(project):
    project.configure(store=SMALL_FILES)
    done, failed = tasks.length.enqueue(text="done"), tasks.add.enqueue(1, "x")
    work_here()
    job_id = job_of(done).id
    store().delete_jobs(TOPIC, TOPIC, "dead")
    ready, scheduled = tasks.add.enqueue(1, 2), tasks.add.using(run_after=next_year()).enqueue(3, 4)
    cancelled = tasks.add.enqueue(5, 6)
    assert Queue(tasks.add.get_backend(), "default").change(job_of(cancelled).id, "cancel")
    delete_finished_jobs()
    store().close()

    assert store().job(TOPIC, job_id) is None
    results = map(tasks.add.get_backend().get_result, [done.id, failed.id, ready.id, scheduled.id])
    assert [(one.status, one.args, one.kwargs) for one in results] == [
        ("SUCCESSFUL", [], {"text": "done"}),
        ("FAILED", [1, "x"], {}),
        ("READY", [1, 2], {}),
        ("READY", [3, 4], {}),
    ]
    cancelled = tasks.add.get_result(cancelled.id)
    assert (errors(cancelled), cancelled.args) == ([TaskCancelledError], [5, 6])


@pytest.mark.parametrize("how", ["cancel", "delete", "purge"])
def test_a_task_whose_job_is_withdrawn_has_failed(project, how):
    project.configure(retry_delays=[3600])
    retried = tasks.add.enqueue(1, "x")
    work_here()
    results = [
        retried,
        tasks.add.enqueue(1, 2),
        tasks.add.using(run_after=next_year()).enqueue(1, 3),
    ]
    assert [refreshed(one).status for one in results] == ["READY"] * 3
    if how == "cancel":
        assert all(store().cancel_job(job_of(one).id) for one in results)
    elif how == "delete":
        assert sum(store().delete_jobs(TOPIC, TOPIC, one) for one in ("ready", "scheduled")) == 3
    else:
        store().purge_topic(TOPIC)
    for result in results:
        found = tasks.add.get_result(result.id)
        assert (found.status, found.args) == ("FAILED", result.args) and found.finished_at
        assert errors(found)[-1] is TaskCancelledError


def test_a_task_that_is_cancelled_while_it_runs_and_then_fails_keeps_its_result(project):
    project.configure(store=SMALL_FILES, result_ttl=math.inf)
    result = tasks.fail_after_file.enqueue("go")
    worker = project.worker("--burst")
    notes(1)
    assert Queue(tasks.add.get_backend(), "default").change(job_of(result).id, "cancel")
    Path("go").touch()
    assert worker.wait(MAX_SECONDS) == 0
    delete_finished_jobs()
    assert errors(tasks.fail_after_file.get_result(result.id)) == [ValueError, TaskCancelledError]


def test_the_tool_counts_no_results_of_a_busy_store(project):
    for _ in range(5):
        tasks.add.enqueue(1, 1)
        tasks.add.enqueue(1, 2)
        words = [built("cairnlog"), "groups", "store", "--backlog"]
        listed = subprocess.run(words, capture_output=True, text=True, check=True).stdout
        assert TOPIC in listed and "results" not in listed


def test_a_dead_letter_has_failed_until_it_is_retried(project):
    never_begun, failed = tasks.add.enqueue(1, 2), tasks.add.enqueue(1, "x")
    with store().consumer(TOPIC, TOPIC) as consumer:
        consumer.poll(1, 60)[0].give_up("a reason")
    work_here()
    assert errors(refreshed(never_begun)) == [WorkerDiedError]
    assert [refreshed(one).status for one in (never_begun, failed)] == ["FAILED"] * 2
    store().retry_dead_letters(TOPIC)
    assert [refreshed(one).status for one in (never_begun, failed)] == ["READY"] * 2


def test_an_error_that_is_too_large_is_shortened(project):
    project.configure(store=SMALL_FILES, retry_delays=[0])
    result = tasks.fail_with.enqueue("x", 20_000)
    until(lambda: work_here() or refreshed(result).is_finished)
    assert (result.status, result.attempts) == ("FAILED", 2)
    assert errors(result) == [ValueError] and backlog() == (0, 0, 0, 1)


def test_a_result_of_a_released_worker_replaces_the_first_state(project):
    result = tasks.add.enqueue(1, 2)
    results = Results(store(), "django_results")
    # That version fails if it finds a state without arguments.
    assert results.get(result.id) is None
    body = job_of(result).message.json()
    results.set(result.id, json.dumps(body | {"status": "SUCCESSFUL", "return_value": 3}))
    assert refreshed(result).return_value == 3


class Refusing:
    """Refuses each call of a store, a consumer or a delivery the first time."""

    def __init__(self, target, refused):
        self._target, self._refused = target, refused

    def __enter__(self):
        return self

    def __exit__(self, *error):
        return self._target.__exit__(*error)

    def __getattr__(self, name):
        member = getattr(self._target, name)
        if not callable(member) or name in ("fileno", "close", "_is_drained"):
            return member

        def call(*args, **kwargs):
            bodies = [one.body for one in args[0]] if name == "append_many" else args
            if (key := (name, repr(bodies))) not in self._refused:
                self._refused.add(key)
                if name == "append_many":
                    member(*args)  # only its answer is lost
                raise BusyError("refused")
            return self._wrap(member(*args, **kwargs))

        return call

    def _wrap(self, value):
        if isinstance(value, list):
            return [*map(self._wrap, value)]
        return Refusing(value, self._refused) if isinstance(value, Consumer | Delivery) else value


def test_no_refused_call_changes_the_outcome_of_a_task(project, monkeypatch):
    project.configure(retry_delays=[0])
    chain, failed = tasks.enqueue_length.enqueue(3), tasks.add.enqueue(1, "x")
    real, refused = store(), set()
    with monkeypatch.context() as patch:
        patch.setattr("cairnlog.django._backend.open_store", lambda *_: Refusing(real, refused))
        project.configure(retry_delays=[0])
        # The retry can become ready after the worker has stopped.
        until(lambda: work_here() or real.backlog(TOPIC, TOPIC).dead)
    project.configure()
    successor = tasks.length.get_result(refreshed(chain).return_value)
    assert (chain.attempts, successor.return_value, successor.attempts) == (1, 3, 1)
    assert errors(refreshed(failed)) == [TypeError] * 2
    ends = {"consumer", "poll", "set_started", "acknowledge", "retry_later", "give_up"}
    assert ends < {name for name, _ in refused}


def test_a_store_that_cannot_write_its_index_blocks_no_caller():
    blocked = Mock(dispatch_error=BusyError("no space"), **{"wait_dispatched.return_value": False})
    with pytest.raises(BusyError, match="no space"):
        TaskResults(blocked, timedelta(days=1)).find("id")


def test_a_task_that_has_not_begun_counts_no_crash(project, monkeypatch):
    def fail(*_):
        raise CorruptionError("damaged")

    result = tasks.add.enqueue(1, 2)
    monkeypatch.setattr(TaskResults, "save", fail)
    with pytest.raises(CorruptionError):
        work_here()
    assert (refreshed(result).status, job_of(result).crashes) == ("READY", 0)


def test_a_task_is_acknowledged_after_the_receivers_of_its_end(project):
    seen = []

    def receive(task_result, **_):
        seen.append((refreshed(task_result).status, job_of(task_result).state))

    tasks.add.enqueue(1, 2)
    tasks.signals.task_finished.connect(receive)
    try:
        work_here()
    finally:
        tasks.signals.task_finished.disconnect(receive)
    assert seen == [("SUCCESSFUL", "running")]


@pytest.mark.needs_linux("a mount in a namespace")
def test_workers_lose_nothing_on_a_full_disk(project):
    Path("disk").mkdir()
    mount = [
        "unshare",
        "-rm",
        "sh",
        "-c",
        'mount -t tmpfs -o size=100M none disk && exec "$@"',
        "-",
    ]
    if subprocess.run([*mount, "true"], check=False).returncode:
        print("LEFT OUT: Django on a full disk: no file system can be mounted here")
        return
    program = Path(__file__).with_name("django_on_a_full_disk.py")
    subprocess.run([*mount, sys.executable, program], check=True)
