"""Time limits, and the processes that the worker of tasks and its jobs start."""

import fcntl
import os
import subprocess
import sys
from collections import Counter
from pathlib import Path

import pytest

import cairnlog
from conftest import LONG, wait_until
from test_task_worker import APP, begun, wait_for_line, wait_until_started, with_each_count, worker

MORE = """
import fcntl, subprocess, sys
from cairnlog.tasks import Snooze, current_job

def start_program(name):
    with open(f"{name}.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        return subprocess.Popen(["sleep", "600"], stdout=lock, stderr=lock, start_new_session=True)

@tasks.around_attempt
def note_failure(attempt):
    try:
        yield
    except Exception as error:
        with open("failures", "a") as file:
            print(type(error).__name__, attempt.is_last, file=file)

@tasks.task(time_limit="300ms", max_retries=1, retry_delays=[0])
def hang():
    start_program("hang")
    sum(range(10**15))

@tasks.task(time_limit="1h", max_retries=0)
async def evaluate(code: str):
    return eval(code)

@tasks.task
def detach() -> int:
    return start_program("detached").pid

@tasks.task
def convert():
    print("converting")
    start_program("convert")
    hold("converting")

sys.stdout = open("output", "a")
if __name__ == "__main__":
    with tasks.worker():
        sys.exit(evaluate.enqueue("os.getppid()").result(120) != os.getpid())
"""


@pytest.fixture
def store(open_store, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("app.py").write_text(APP + MORE)
    return open_store(preset="jobs")


def has_ended(program):
    with open(f"{program}.lock", "w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            return False
    return True


def result_of(store, task, **arguments):
    return store.result("tasks", store.append(task, arguments).id, LONG)


def test_a_time_limit_ends_c_code_and_its_programs_but_no_other_job(store):
    beside = store.append("evaluate", {"code": "hold('beside')"}).id
    with worker():
        pid = begun("beside")
        with pytest.raises(cairnlog.JobDeadError, match=r"TimeLimitError.* than 0\.3 seconds"):
            result_of(store, "hang")
        wait_until(lambda: has_ended("hang"))
        os.remove("beside")
        assert store.result("tasks", beside, LONG) == b"%d" % pid
    assert Path("failures").read_text() == "TimeLimitError False\nTimeLimitError True\n"


def test_a_child_has_its_job_and_reports_its_errors(store):
    with worker():
        assert result_of(store, "evaluate", code="current_job().cancelled") == b"false"
        with pytest.raises(cairnlog.JobDeadError, match="ZeroDivisionError: division by zero"):
            result_of(store, "evaluate", code="1 / 0")
        with pytest.raises(cairnlog.JobDeadError, match="has ended with the status 3"):
            result_of(store, "evaluate", code="os._exit(3)")
    assert Path("failures").read_text() == "ZeroDivisionError True\nChildProcessError True\n"


def test_a_script_can_have_time_limits_if_its_import_starts_no_worker(store):
    command = [sys.executable, "app.py"]
    subprocess.run(command, check=True, timeout=LONG)
    Path("app.py").write_text(APP + MORE.replace('__name__ == "__main__"', "True"))
    ended = subprocess.run(command, check=False, timeout=LONG, capture_output=True, text=True)
    assert 'put that call below `if __name__ == "__main__":`' in ended.stderr


def test_a_child_is_replaced_after_so_many_jobs(store):
    with worker("--threads", "1", "--max-tasks-per-child", "2"):
        pids = [result_of(store, "evaluate", code="os.getpid()") for _ in range(4)]
    assert pids[0] == pids[1] != pids[2] == pids[3]


@with_each_count
@pytest.mark.parametrize("flags", [[], ["--max-tasks-per-child", "9"]])
def test_the_end_of_the_grace_ends_programs_and_flushes_output(store, flags, processes):
    id = store.append("convert", {}).id
    with worker("--grace", "0.1", "--processes", processes, *flags) as process:
        begun("converting")
        detached = int(result_of(store, "detach"))
        process.terminate()
        assert process.wait(LONG) == 0
        wait_until(lambda: has_ended("convert"))
        assert not has_ended("detached")
        os.kill(detached, 9)
    assert Path("output").read_text() == "converting\n"
    job = store.job("tasks", id)
    assert (job.state.name, job.attempts) == ("READY", 0)


def test_the_grace_ends_although_nobody_reads_the_output(store):
    stuck = "sys.stdout = open(os.pipe()[1], 'w', buffering=1 << 22); print('x' * (1 << 21))"
    Path("app.py").write_text(f"{APP}import sys; {stuck}")
    store.append("hold", {"name": "job"})
    with worker("--grace", "0.1") as process:
        begun("job")
        process.terminate()
        assert process.wait(LONG) == 0


def test_a_finished_job_does_not_wait_for_the_exit_of_its_child(store):
    Path("app.py").write_text(
        APP + MORE + "import atexit, cairnlog._children.process as it\nit._EXIT_SECONDS = 600"
    )
    with worker("--max-tasks-per-child", "1"):
        assert result_of(store, "evaluate", code="bool(atexit.register(hold, 'exit'))") == b"true"
        begun("exit")


def test_a_task_that_has_gone_from_the_code_holds_back_no_other(store):
    with worker("--threads", "1", "--max-tasks-per-child", "1") as process:
        result_of(store, "evaluate", code="1")
        Path("app.py").write_text(APP + MORE.replace("def convert", "def other"))
        id = store.append("convert", {}).id
        wait_for_line(process, "the code of task convert has gone")
        assert result_of(store, "evaluate", code="2") == b"2"
        assert store.job("tasks", id).state.name == "READY"


@with_each_count
def test_a_worker_without_a_child_leaves_its_jobs_ready_and_runs_the_others(store, processes):
    def is_taken(topic):
        return any(topic in it.topics for it in store.workers("tasks"))

    running = store.append("hold", {"name": "running"}).id
    with worker("--processes", processes) as process:
        pid = begun("running")
        wait_until_started(process, processes)
        Path("app.py").write_text("import a_missing_library")
        ends = [store.append("evaluate", {"code": "os._exit(3)"}).id for _ in range(8)]
        wait_for_line(process, "cannot load the tasks")
        os.remove("running")
        assert store.result("tasks", running, LONG) == b"%d" % pid
        wait_until(lambda: not is_taken("evaluate"))
        states = Counter(store.job("tasks", id).state.name for id in ends)
        assert states.keys() == {"DEAD", "READY"} and states["DEAD"] <= int(processes)
        assert result_of(store, "end_a_child") == b"-15"
        Path("app.py").write_text(APP + MORE)
        assert result_of(store, "evaluate", code="2") == b"2"


def test_a_worker_without_any_child_waits_and_stops(store):
    with worker("--max-tasks-per-child", "1") as process:
        result_of(store, "evaluate", code="1")
        for code in ("import a_missing_library", APP + MORE, "import a_missing_library"):
            Path("app.py").write_text(code)
            id = store.append("evaluate", {"code": "2"}).id
            if "missing" in code:
                wait_until(lambda: not store.workers("tasks"))
            else:
                assert store.result("tasks", id, LONG) == b"2"
                wait_until(lambda: store.backlog("tasks", "evaluate").running == 0)
        process.terminate()
        assert process.wait(LONG) == 0
    job = store.job("tasks", id)
    assert (job.state.name, job.attempts) == ("READY", 0)


@with_each_count
def test_time_limits_work_under_gevent(store, processes):
    Path("app.py").write_text("from gevent import monkey; monkey.patch_all()" + APP + MORE)
    with worker("--processes", processes) as process:
        ids = [store.append("evaluate", {"code": str(number)}).id for number in range(3)]
        assert [store.result("tasks", id, LONG) for id in ids] == [b"0", b"1", b"2"]
        with pytest.raises(cairnlog.JobDeadError, match="TimeLimitError"):
            result_of(store, "hang")
        with pytest.raises(cairnlog.JobDeadError, match="has ended with the status"):
            result_of(store, "evaluate", code="os._exit(3)")
        process.terminate()
        assert process.wait(LONG) == 0


@pytest.mark.parametrize("patch", ["", "from gevent import monkey; monkey.patch_all()"])
def test_a_child_has_the_whole_environment_of_its_worker(store, monkeypatch, patch):
    for name in ("db.url", "api-key", "IFS", "PWD", "OLDPWD"):
        monkeypatch.setenv(name, "a b")
    in_worker = "\n@tasks.task\ndef evaluate_here(code: str):\n    return eval(code)\n"
    Path("app.py").write_text(patch + APP + MORE + in_worker)
    code = "[os.getcwd(), sorted(map(list, os.environ.items()))]"
    with worker():
        assert result_of(store, "evaluate", code=code) == result_of(
            store, "evaluate_here", code=code
        )


def test_a_child_runs_no_other_function_than_its_worker(store):
    define = "def define(mode): tasks.task(lambda: mode, name='a', time_limit=9)\ndefine('live')\n"
    Path("app.py").write_text(
        APP + define + "if __name__ == '__main__': define('dry'); tasks.worker()"
    )
    ended = subprocess.run([sys.executable, "app.py"], check=False, capture_output=True, text=True)
    assert "lacks the function of task a" in ended.stderr


def test_idle_processes_get_jobs_first(store):
    # A process that a busy machine has stalled must still count.
    patient = "cairnlog._pacing.Loads.show_alive.__defaults__ = (600,)"
    Path("app.py").write_text(APP + patient)
    with worker("--processes", "3"):
        wait_until(lambda: len(store.workers("tasks")) == 3)
        store.append_many([cairnlog.Message("hold", {"name": name}) for name in "abc"])
        assert list(Counter(map(begun, "abc")).values()) == [1, 1, 1]
