"""How the children of Django's worker start, and what happens if they cannot."""

import os
import subprocess
import sys
from pathlib import Path

import pytest
from django.core.management import CommandError, call_command

import django_project
from cairnlog.django import _child
from cairnlog.django._child_command import ChildCommand
from django_project import errors, finished, job_of, refreshed, tasks, work_here
from real_workers import MAX_SECONDS, notes, until

project = django_project.project

# The settings exist only in a process that has run this. `in_children` runs from the second start.
MANAGE = """
import os, sys, time
from pathlib import Path
os.chdir({directory!r})
import shop.settings
sys.modules["prepared"] = shop.settings
os.environ["DJANGO_SETTINGS_MODULE"] = "prepared"
if Path("started").exists() and not Path("fixed").exists():
    {in_children}
Path("started").touch()
from django.core.management import execute_from_command_line
execute_from_command_line(sys.argv)
"""
# Notes each of its runs.
PLAIN_MANAGE = """
import os, sys
with open("notes", "a") as notes:
    print(os.getpid(), file=notes)
from django.conf import settings
{preparation}
from django.core.management import execute_from_command_line
execute_from_command_line(sys.argv)
"""
# Each process has another key.
RANDOM_SETTINGS = """
import secrets
from shop.settings import *
SECRET_KEY = secrets.token_hex()
"""


def write_manage_py(in_children="pass", directory="."):
    Path("manage.py").write_text(MANAGE.format(in_children=in_children, directory=directory))


def write_plain_manage_py(preparation="pass"):
    Path("manage.py").write_text(PLAIN_MANAGE.format(preparation=preparation))


def run_in_children(project, task, *flags):
    """Runs a task in two children, one after the other. Returns its values, and the log."""
    results = [task.enqueue() for _ in range(2)]
    words = "manage.py", "cairnlog_worker", "--burst", "--max-tasks-per-child=1", *flags
    worker = project.start(*words, stderr=subprocess.PIPE)
    log = worker.communicate(timeout=MAX_SECONDS)[1]
    assert worker.returncode == 0, log
    for result in map(refreshed, results):
        assert (result.status, result.attempts, job_of(result).crashes) == ("SUCCESSFUL", 1, 0), log
    return [result.return_value for result in results], log


def is_untouched(result):
    job = job_of(refreshed(result))
    return (result.status, result.attempts, job.attempts, job.crashes) == ("READY", 0, 0, 0)


@pytest.mark.parametrize(
    "line",
    [
        "manage.py cairnlog_worker",
        "-u -m manage cairnlog_worker --processes 1",
        "manage.py cairnlog_worker --reload",
    ],
)
def test_a_child_starts_as_the_worker_did(project, line):
    write_manage_py()
    result = tasks.describe_process.enqueue()
    project.start(*line.split())
    assert finished(result).return_value["arguments"][-len(line.split()) :] == line.split()


def test_manage_py_runs_once_if_the_settings_are_enough(project):
    Path("random_settings.py").write_text(RANDOM_SETTINGS)
    write_plain_manage_py(
        "os.environ['DJANGO_SETTINGS_MODULE'] = 'random_settings'\n"
        "import django; django.setup()\n"
        "from shop.tasks import write; write.enqueue('warm')"
    )
    worker = project.start("manage.py", "cairnlog_worker", "--burst", "--processes", "2")
    assert worker.wait(MAX_SECONDS) == 0 and notes() == [str(worker.pid), "warm"]


@pytest.mark.parametrize(("flags", "runs"), [([], 1), (["--use-manage-py"], 3)])
def test_a_child_inherits_the_environment_and_the_path(project, flags, runs):
    write_plain_manage_py(
        "if 'SHOP_COLOR' not in os.environ:\n"
        "    os.environ['SHOP_COLOR'] = 'red'\n"
        "    sys.path.append('vendor')"
    )
    for child in run_in_children(project, tasks.describe_process, *flags)[0]:
        assert child["color"] == "red" and "vendor" in child["path"]
    assert len(notes()) == runs


def test_a_child_has_the_flags_of_the_interpreter(project, monkeypatch):
    monkeypatch.delenv("PYTHONUNBUFFERED", raising=False)
    write_plain_manage_py()
    result = tasks.describe_process.enqueue()
    project.start("-u", "-X", "utf8", "manage.py", "cairnlog_worker")
    assert {"-u", "utf8"} <= set(finished(result).return_value["arguments"])
    assert len(notes()) == 1


@pytest.mark.parametrize(
    ("preparation", "reason"),
    [
        (
            "import shop.settings; sys.modules['prepared'] = shop.settings\n"
            "os.environ['DJANGO_SETTINGS_MODULE'] = 'prepared'",
            "No module named 'prepared'",
        ),
        (
            "import shop.settings as module\n"
            "settings.configure(**{k: v for k, v in vars(module).items() if k.isupper()})",
            "the module of the settings",
        ),
        ("settings.TIME_ZONE = 'Europe/Berlin'", "the assignment to settings.TIME_ZONE"),
        ("import shop.settings; shop.settings.COLOR = 'red'", "the setting COLOR"),
        ("settings.TASKS['default']['OPTIONS']['path'] = './store'", "the store of TASKS"),
        ("settings.DATABASES['default']['NAME'] = 'other.db'", "the database 'default'"),
    ],
)
def test_children_start_through_manage_py_if_the_settings_are_not_enough(
    project, preparation, reason
):
    write_plain_manage_py(preparation)
    children, log = run_in_children(project, tasks.describe_process)
    assert [child["arguments"][0] for child in children] == ["manage.py"] * 2
    assert log.count(reason) == log.count("starts through manage.py") == 1
    assert "Traceback" not in log


def test_children_start_through_manage_py_if_they_die_without_it(project):
    Path("deadly.py").write_text(
        "import os, sys\n"
        "from shop.settings import *\n"
        "if not hasattr(sys, 'is_prepared'):\n"
        "    os.kill(os.getpid(), 9)\n"
    )
    write_plain_manage_py("sys.is_prepared = True")
    run_in_children(project, tasks.describe_process, "--settings=deadly")
    assert len(notes()) == 3


def test_a_task_that_only_manage_py_can_import_loses_no_attempt(project, monkeypatch):
    monkeypatch.setenv("SHOP_NEEDS", "library")
    write_plain_manage_py("sys.modules['library'] = os")
    _, log = run_in_children(project, tasks.describe_process)
    assert log.count("cannot import shop.tasks.describe_process") == 1 and len(notes()) == 3


def test_a_task_that_the_worker_cannot_import_fails_without_manage_py(project, monkeypatch):
    monkeypatch.setenv("SHOP_NEEDS", "library")
    write_plain_manage_py()
    result = tasks.add.enqueue(1, 2)
    worker = project.start("manage.py", "cairnlog_worker", "--burst", "--processes", "1")
    assert worker.wait(MAX_SECONDS) == 0 and len(notes()) == 1
    assert errors(refreshed(result)) == [ModuleNotFoundError]


def test_a_later_failure_of_the_settings_does_not_run_manage_py(project):
    Path("fragile.py").write_text(
        "import os\nfrom shop.settings import *\nassert not os.path.exists('broken')\n"
    )
    write_plain_manage_py()
    words = "manage.py", "cairnlog_worker", "--settings=fragile", "--max-tasks-per-child=1"
    worker = project.start(*words)
    finished(tasks.describe_process.enqueue())
    Path("broken").touch()
    result = tasks.describe_process.enqueue()
    assert worker.wait(MAX_SECONDS) == 1 and is_untouched(result) and len(notes()) == 1


@pytest.mark.parametrize(("flags", "runs"), [([], 2), (["--load-only-settings"], 1)])
def test_the_settings_must_do_if_manage_py_cannot_run_twice(project, flags, runs):
    write_plain_manage_py("settings.COLOR = 'red'\nos.mkdir('lock')")
    run_in_children(project, tasks.describe_process, *flags)
    assert len(notes()) == runs


@pytest.mark.parametrize(
    ("flag", "preparation", "runs"),
    [
        ("--use-manage-py", "os.mkdir('lock')", 2),
        (
            "--load-only-settings",
            "settings.DEBUG\nos.environ['DJANGO_SETTINGS_MODULE'] = 'missing'",
            1,
        ),
    ],
)
def test_a_flag_allows_no_other_start(project, flag, preparation, runs):
    write_plain_manage_py(preparation)
    result = tasks.describe_process.enqueue()
    worker = project.start("manage.py", "cairnlog_worker", "--burst", flag)
    assert worker.wait(MAX_SECONDS) == 1 and is_untouched(result) and len(notes()) == runs


def test_the_flag_for_manage_py_is_refused_if_it_cannot_apply(project):
    flags = "--use-manage-py", "--load-only-settings"
    assert "exclude each other" in project.error_of("cairnlog_worker", *flags)
    with pytest.raises(CommandError, match="needs a command line"):
        call_command("cairnlog_worker", "--burst", "--use-manage-py")


def test_manage_py_can_change_the_directory(project):
    here = Path.cwd()
    write_manage_py(directory=here.name)
    result = tasks.describe_process.enqueue()
    worker = project.start(f"{here.name}/manage.py", "cairnlog_worker", "--burst", cwd=here.parent)
    assert worker.wait(MAX_SECONDS) == 0
    assert refreshed(result).return_value["directory"] == os.getcwd()


@pytest.mark.parametrize(
    "call",
    [
        "call_command('cairnlog_worker', '--burst')",
        "execute_from_command_line(['manage.py', 'cairnlog_worker', '--burst'])",
    ],
)
def test_a_child_does_not_repeat_a_program_that_has_a_worker_inside(project, call):
    Path("program.py").write_text(
        "import django.core.management\n"
        "django.setup()\n"
        "from shop.tasks import note\n"
        "note('other work')\n"
        f"django.core.management.{call}\n"
    )
    result = tasks.describe_process.enqueue()
    assert project.start("program.py").wait(MAX_SECONDS) == 0
    assert refreshed(result).status == "SUCCESSFUL" and notes() == ["other work"]


@pytest.mark.parametrize("failure", ["sys.exit(1)", "sys.exit(0)", "os.kill(os.getpid(), 9)"])
def test_a_burst_without_children_runs_the_other_tasks_and_fails(project, failure):
    write_manage_py(failure)
    limited = [tasks.describe_process.enqueue() for _ in range(2)]
    plain = [tasks.add.enqueue(1, number) for number in range(3)]
    words = "manage.py", "cairnlog_worker", "--burst", "--concurrency", "2"
    worker = project.start(*words, stderr=subprocess.PIPE)
    assert "before its task began" in worker.communicate(timeout=MAX_SECONDS)[1]
    assert worker.returncode == 1 and all(map(is_untouched, limited))
    assert [refreshed(one).return_value for one in plain] == [1, 2, 3]


def test_tasks_with_a_limit_wait_until_a_child_can_start(project):
    write_manage_py("sys.exit(1)")
    limited = [tasks.describe_process.enqueue() for _ in range(3)]
    plain = tasks.add.enqueue(1, 2)
    worker = project.start("manage.py", "cairnlog_worker")
    assert finished(plain).return_value == 3 and all(map(is_untouched, limited))
    Path("fixed").touch()
    assert [(finished(one).status, one.attempts) for one in limited] == [("SUCCESSFUL", 1)] * 3
    worker.terminate()
    assert worker.wait(MAX_SECONDS) == 0


def test_a_task_runs_behind_many_whose_program_is_missing(project):
    limited = [tasks.describe_process.enqueue() for _ in range(2100)]
    plain = tasks.add.enqueue(1, 2)
    with pytest.raises(_child.ChildStartError, match="No such file"):
        work_here(child_command=ChildCommand(["./missing"], "."))
    assert refreshed(plain).return_value == 3 and is_untouched(limited[-1])


def test_a_start_that_hangs_has_a_limit(project, monkeypatch):
    monkeypatch.setattr("cairnlog._children.process._START_SECONDS", 0.2)
    limited = tasks.describe_process.enqueue()
    plain = tasks.add.enqueue(1, 2)
    hanging = ChildCommand([sys.executable, "-c", "import signal; signal.pause()"], ".")
    with pytest.raises(_child.ChildStartError, match="has not started within"):
        work_here(child_command=hanging)
    assert refreshed(plain).return_value == 3 and is_untouched(limited)


def test_a_signal_does_not_wait_for_the_start_of_a_child(project):
    write_manage_py("Path('hangs').touch(); time.sleep(600)")
    limited = tasks.describe_process.enqueue()
    worker = project.start("manage.py", "cairnlog_worker", "--processes", "1")
    until(Path("hangs").exists)
    worker.terminate()
    assert worker.wait(MAX_SECONDS) == 0 and is_untouched(limited)
