"""With the option `database`, requests do not wait long for a leader that is stopped."""

import os
import signal
import subprocess
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import timedelta
from unittest.mock import patch

import pytest
from django.core.management import call_command
from django.db import transaction
from django.utils import timezone

import django_project
from cairnlog import WaitTimeoutError
from cairnlog.django import _brief
from django_project import Project, backlog, refreshed, store, tasks
from real_workers import MAX_SECONDS, until
from test_django_requests import serve

project = django_project.project

# It has the options of the backend, because a leader resigns if a client names other settings.
LEADER = """
import sys
from django_project import store
store()
print("leads", flush=True)
sys.stdin.read()
"""
CONSUMER = """
import sys
from django_project import store
with store().consumer("others", "others"):
    print("consumes", flush=True)
    sys.stdin.read()
"""
WEB = """
import django, sys
django.setup()
from django.db import transaction
from shop import tasks
for line in sys.stdin:
    with transaction.atomic():
        result = tasks.add.enqueue(int(line), 1)
    print(result.id, flush=True)
"""
PIPES = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "bufsize": 1}
Process = subprocess.Popen[str]


@pytest.fixture
def leader(project: Project) -> Process:
    project.configure(database="default")
    call_command("migrate", verbosity=0)
    process = project.start("-c", LEADER, **PIPES)
    assert process.stdout.readline() == "leads\n"
    return process


@contextmanager
def stopped(leader: Process) -> Iterator[None]:
    """A request that hangs gets its answer in the end, and then fails the test."""
    guard = threading.Timer(MAX_SECONDS, leader.send_signal, [signal.SIGCONT])
    leader.send_signal(signal.SIGSTOP)
    os.waitpid(leader.pid, os.WUNTRACED)
    guard.start()
    try:
        with patch.object(_brief, "WAIT_SECONDS", 0.2):
            yield
        assert guard.is_alive(), "a request has waited for the leader"
    finally:
        guard.cancel()
        leader.send_signal(signal.SIGCONT)


def attempts(result_id: str) -> int:
    result = tasks.add.get_result(result_id)
    assert result.status == "SUCCESSFUL"
    return len(result.worker_ids)


def test_a_task_is_ready_at_its_commit_while_the_leader_runs(leader: Process) -> None:
    for number in range(3):
        tasks.add.enqueue(number, 1)
        assert tasks.add.get_backend().outbox.metrics().waiting == 0
    until(lambda: backlog() == (3, 0, 0, 0))


def test_requests_share_one_wait_and_their_tasks_run_once(
    project: Project, leader: Process, caplog: pytest.LogCaptureFixture
) -> None:
    results = [tasks.add.enqueue(0, 1)]
    with stopped(leader), patch.object(_brief, "_Call", wraps=_brief._Call) as calls:
        results.append(tasks.add.enqueue(1, 1))
        begun = calls.call_count
        results += [tasks.add.enqueue(number, 1) for number in range(5)]
        serve(*[lambda: results.append(tasks.add.enqueue(2, 1))] * 5)
        assert calls.call_count == begun
    assert caplog.text.count("does not answer") == 1

    until(_brief.calls_of("store")._late_calls_end)
    results.append(tasks.add.enqueue(3, 1))
    assert tasks.add.get_backend().outbox.metrics().waiting == 0
    until(lambda: backlog() == (13, 0, 0, 0))
    project.run_ready_tasks()
    assert [attempts(result.id) for result in results] == [1] * 13


def test_a_task_without_a_check_keeps_its_queue_priority_and_time(leader: Process) -> None:
    tasks.add.enqueue(0, 1)
    tomorrow = timezone.now().replace(microsecond=0) + timedelta(days=1)
    later = tasks.add.using(queue_name="mail.urgent", priority=7, run_after=tomorrow)
    with stopped(leader):
        result = later.enqueue(1, 2)
        with transaction.atomic():
            later.enqueue(3, 4)
            transaction.set_rollback(True)
    until(_brief.calls_of("store")._late_calls_end)
    later.enqueue(5, 6)
    until(lambda: store().delays().count == 2)
    unchecked, checked = sorted(store().delays().first, key=lambda job: job.message.json()["args"])
    assert unchecked.message.json()["args"] == [1, 2] and refreshed(result).status == "READY"
    for field in ("topic", "queue_id", "deliver_at_ms"):
        assert getattr(unchecked, field) == getattr(checked, field)


@pytest.mark.parametrize("has_opened_store", [False, True])
def test_a_process_enqueues_and_exits(
    project: Project, leader: Process, has_opened_store: bool
) -> None:
    web = project.start("-c", WEB, **PIPES)
    ids = []
    if has_opened_store:
        print(0, file=web.stdin)
        ids.append(web.stdout.readline().strip())
    with stopped(leader):
        ids += web.communicate("1\n2\n", timeout=MAX_SECONDS)[0].split()
        assert web.returncode == 0
    project.run_ready_tasks()
    assert [attempts(one) for one in ids] == [1] * (2 + has_opened_store)


def test_after_a_slow_failure_no_request_asks_a_cluster(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_brief, "WAIT_SECONDS", MAX_SECONDS)
    monkeypatch.setattr(_brief, "_SLOW_FAILURE_SECONDS", -1)
    monkeypatch.setattr(_brief, "_REST_SECONDS", 3600)
    calls = _brief.BriefCalls("rocketmq://nameserver")

    def time_out() -> None:
        raise WaitTimeoutError("the broker is silent")

    with pytest.raises(WaitTimeoutError):
        calls.call(time_out)
    with pytest.raises(_brief.NoAnswerError):
        calls.call(time_out)


def test_a_burst_outlasts_a_failover_that_waits_for_a_stopped_consumer(project, leader):
    consumer = project.start("-c", CONSUMER, **PIPES)
    assert consumer.stdout.readline() == "consumes\n"
    result = tasks.add.enqueue(1, 2)
    with stopped(consumer):
        leader.kill()
        leader.wait(MAX_SECONDS)
        project.run_ready_tasks()
    assert refreshed(result).return_value == 3
