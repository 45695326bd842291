"""Django's tasks in child processes: time limits, replacements, deaths and signals."""

import fcntl
import itertools
import os
import signal
import subprocess
from pathlib import Path
from types import SimpleNamespace

import pytest

import django_project
from cairnlog.django import TimeLimitError, WorkerDiedError, _child
from django_project import backlog, errors, finished, job_of, refreshed, tasks, work_here
from real_workers import MAX_SECONDS, notes, until

project = django_project.project


def nothing_hangs():
    with open("held", "w") as held:
        try:
            fcntl.flock(held, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            return False
    return True


def test_a_time_limit_ends_a_task_in_c_and_no_other(project):
    others = [tasks.wait_for_file.enqueue("go"), tasks.wait_in_a_child.enqueue("go")]
    project.worker("--concurrency", "3")
    notes(2)
    stuck = finished(tasks.hang_with_a_limit.enqueue())
    assert stuck.status == "FAILED" and errors(stuck) == [TimeLimitError] * 2
    until(nothing_hangs)
    until(lambda: backlog() == (0, 2, 0, 1))
    assert "0.3 seconds" in job_of(stuck).error
    assert [job_of(other).crashes for other in others] == [0, 0]
    Path("go").touch()
    assert [(finished(one).status, one.attempts) for one in others] == [("SUCCESSFUL", 1)] * 2


def test_the_result_the_signal_the_log_and_the_job_agree_after_a_time_limit(project, monkeypatch):
    monkeypatch.setenv("SHOP_SIGNALS", "1")
    result = tasks.hang_with_a_limit.enqueue()
    worker = project.worker(stderr=subprocess.PIPE)
    until(lambda: backlog() == (0, 0, 0, 1))
    worker.terminate()
    log = worker.communicate(timeout=MAX_SECONDS)[1]
    assert errors(refreshed(result)) == [TimeLimitError] * job_of(result).attempts
    assert [note for note in notes() if "finished" in note] == ["finished FAILED"]
    assert "TimeLimitError" in log and "SUCCESSFUL" not in log


@pytest.mark.parametrize(("delays", "status"), [([], "FAILED"), ([3600], "READY")])
def test_a_failure_before_the_limit_stays_the_outcome(project, monkeypatch, delays, status):
    project.configure(retry_delays=delays)
    # The clock stands still until the child hangs.
    days = itertools.count(step=86_400)
    clock = SimpleNamespace(monotonic=lambda: next(days) if notes() else 0)
    monkeypatch.setattr("cairnlog._children.process.time", clock)
    monkeypatch.setattr("cairnlog._children.process._MAX_STEP_SECONDS", 86_400)
    result = tasks.fail_and_hang_in_the_log.enqueue()
    work_here()
    assert (refreshed(result).status, errors(result)) == (status, [ValueError])
    assert "ValueError: in time" in until(lambda: job_of(result).error)


def test_the_limit_of_the_backend_counts_unless_the_task_has_its_own(project):
    project.configure(time_limit=0.1)
    stuck, free = tasks.hang.enqueue(), tasks.process_id_without_limit.enqueue()
    work_here()
    assert errors(refreshed(stuck)) == [TimeLimitError]
    assert refreshed(free).return_value == os.getpid()


def test_a_pause_of_the_machine_does_not_use_up_the_limit(project, monkeypatch):
    project.configure(time_limit=3600)
    days = itertools.count(step=86_400)
    monkeypatch.setattr(
        "cairnlog._children.process.time", SimpleNamespace(monotonic=lambda: next(days))
    )
    result = tasks.enqueue_length.enqueue(1)
    work_here()
    assert refreshed(result).status == "SUCCESSFUL"


def test_a_child_is_replaced_after_a_number_of_tasks(project, monkeypatch):
    monkeypatch.setenv("SHOP_SIGNALS", "1")
    first, failed = tasks.process_id.enqueue(), tasks.add.enqueue(1, "x")
    second, third = tasks.process_id.enqueue(), tasks.process_id.enqueue()
    project.run_ready_tasks("--max-tasks-per-child", "3")
    ids = [refreshed(one).return_value for one in (first, second, third)]
    assert ids[0] == ids[1] != ids[2]
    assert "first + second" in refreshed(failed).errors[0].traceback
    assert "TypeError" in job_of(failed).error
    assert notes()[:4] == [
        "started RUNNING",
        "finished SUCCESSFUL",
        *notes()[:1],
        "finished FAILED",
    ]


def test_a_task_that_kills_each_child_fails_alone(project):
    other = tasks.wait_in_a_child.enqueue("go")
    worker = project.worker("--processes", "2")
    notes(1)
    deadly = tasks.die.enqueue()
    # After two crashes, a task waits until it can run alone.
    until(lambda: job_of(deadly).crashes == 2)
    assert job_of(other).crashes == 0
    Path("go").touch()
    assert errors(finished(deadly)) == [WorkerDiedError] and deadly.attempts == 5
    assert finished(other).attempts == 1 and worker.poll() is None


def test_no_process_outlives_a_killed_worker(project):
    result = tasks.hang.enqueue()
    worker = project.worker("--processes", "1")
    notes(1)
    assert not nothing_hangs()
    worker.kill()
    until(nothing_hangs)
    until(lambda: refreshed(result).status == "READY")


@pytest.mark.parametrize("flags", [[], ["--processes", "1"]])
def test_a_signal_to_the_fork_of_a_task_ends_only_that(project, flags):
    results = [tasks.end_a_fork.enqueue() for _ in range(3)]
    project.run_ready_tasks(*flags)
    assert [refreshed(one).return_value for one in results] == [-signal.SIGTERM] * 3


def test_the_fork_of_a_task_keeps_no_child_alive(project):
    project.configure(time_limit=3600)
    tasks.hang.enqueue()
    worker = project.worker("--concurrency", "2")
    notes(1)
    finished(tasks.leave_a_fork.enqueue())
    worker.kill()
    until(nothing_hangs)


def test_a_task_in_a_child_outlasts_a_failover_and_a_signal_to_all_processes(project):
    leader = project.worker("--queues", "mail.urgent", stdout=subprocess.PIPE)
    leader.stdout.readline()
    running, waiting = tasks.wait_in_a_child.enqueue("go"), tasks.add.enqueue(1, 1)
    worker = project.worker("--processes", "1", stdout=subprocess.PIPE)
    child = int(notes(1)[0])
    leader.kill()
    os.killpg(os.getpgid(child), signal.SIGTERM)
    worker.terminate()
    until(lambda: "Stopping" in worker.stdout.readline())
    Path("go").touch()
    assert worker.wait(MAX_SECONDS) == 0
    assert (refreshed(running).status, running.attempts) == ("SUCCESSFUL", 1)
    assert refreshed(waiting).status == "READY"
    with pytest.raises(ProcessLookupError):
        os.kill(child, 0)


def test_a_child_that_cannot_start_stops_the_worker_and_blames_no_task(project, monkeypatch):
    result = tasks.add.enqueue(1, 1)
    monkeypatch.setenv("DJANGO_SETTINGS_MODULE", "missing")
    with pytest.raises(_child.ChildStartError, match="before its task began"):
        work_here(uses_children=True)
    assert (refreshed(result).status, result.attempts, job_of(result).crashes) == ("READY", 0, 0)
