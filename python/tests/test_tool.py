"""The tool in the package. `make python-tool` runs all tests of the tool against it."""

import os
import signal
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest

import cairnlog
from conftest import LONG

MODULE = [sys.executable, "-m", "cairnlog"]
APPEND = "append store -t t --segment-size 64K"
WORK = "work store -g g -t t --idle 0 --"
APP = """
import cairnlog

tasks = cairnlog.Tasks("store")

@tasks.task
def double(number: int) -> int:
    return 2 * number
"""


@pytest.fixture(autouse=True)
def in_empty_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.fixture
def script(tmp_path_factory):
    """The command of a script like the one that pip writes."""
    project = tomllib.loads((Path(__file__).parents[1] / "pyproject.toml").read_text())["project"]
    module, entry = project["scripts"]["cairnlog"].split(":")
    path = tmp_path_factory.mktemp("bin") / "cairnlog"
    path.write_text(f"from {module} import {entry}\nif __name__ == '__main__': exit({entry}())\n")
    return [sys.executable, str(path)]


@pytest.fixture(params=["script", "module"])
def tool(request, script):
    return script if request.param == "script" else MODULE


def run(tool, words, input=b"", before=""):
    """Runs the tool in a shell. Returns its exit status, output and error output."""
    command = ["sh", "-c", f'{before}\nexec "$@" {words}', "sh", *tool]
    ended = subprocess.run(command, input=input, capture_output=True, timeout=LONG, check=False)
    return ended.returncode, os.fsdecode(ended.stdout), os.fsdecode(ended.stderr)


def test_output_and_exit_statuses(tool):
    assert run(tool, "--version") == (0, f"cairnlog {cairnlog.__version__}\n", "")
    assert run(tool, "") == (2, "", "cairnlog: no command given: see cairnlog --help\n")
    assert run(tool, "cat store")[0] == 1
    assert run(tool, APPEND, b"pears")[0] == 0
    assert run(tool, "cat store") == (0, "pears\n", "")


def test_the_help_has_the_worker(tool):
    assert "\n  worker " in run(tool, "--help")[1]
    name = "python -m cairnlog" if tool == MODULE else "cairnlog"
    for words in ("worker --help", "help worker"):
        assert run(tool, words)[1].startswith(f"usage: {name} worker [-h]")


def test_closed_streams(tool):
    assert "it is closed" in run(tool, f"{APPEND} <&-")[2]
    assert run(tool, f"{APPEND} >&- 2>&-", b"pears")[0] == 0
    assert "it is closed" in run(tool, "cat store >&-")[2]
    assert run(tool, f"{WORK} sh -c 'cat && touch printed' <&- >&- 2>&-")[0] == 0
    assert Path("printed").exists()


def test_the_tool_prints_the_warnings_of_the_engine():
    Path("empty.conf").touch()
    errors = run(MODULE, f"{APPEND} --conf empty.conf")[2]
    assert errors.startswith("cairnlog: empty.conf: line 1: there are no options")


def test_an_argument_need_not_be_utf_8():
    run(MODULE, APPEND, b"pears")
    word = os.fsdecode(b"caf\xe9")
    assert run(MODULE, f"{WORK} echo {word}") == (0, f"{word}\n", "")


@pytest.mark.needs_linux("/proc")
def test_a_command_does_not_inherit_the_locale_that_python_sets():
    run(MODULE, APPEND, b"pears")
    words = f"{WORK} sh -c 'echo ${{LC_CTYPE-none}}'"
    assert run(MODULE, words, before="unset LANG LC_ALL LC_CTYPE") == (0, "none\n", "")


def test_output_beyond_the_limit_of_a_file_ends_the_tool():
    assert run(MODULE, "options > file", before="ulimit -c 0; ulimit -f 0")[0] == -signal.SIGXFSZ


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_a_signal_ends_a_command_quietly(number):
    run(MODULE, APPEND, b"pears")
    command = [*MODULE, "cat", "store", "--follow"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as process:
        first = process.stdout.readline()
        process.send_signal(number)
        assert (first, process.stdout.read(), process.wait(LONG)) == (b"pears\n", b"", 130)


def test_the_children_of_the_doctor_import_nothing_from_the_working_directory(script):
    Path("cairnlog.py").write_text("raise SystemExit(3)")
    command = [*script, "doctor", ".", "--timeout", f"{LONG}s"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        checks = (line for line in process.stdout if line.startswith(("ok ", "FAILED ")))
        assert next(line for line in checks if " lock " in line).startswith("ok ")
    # The closed pipe has ended it.
    assert process.returncode == 0


@pytest.mark.parametrize("processes", ["1", "2"])
def test_the_script_runs_the_tasks_of_the_working_directory(script, open_store, processes):
    Path("app.py").write_text(APP)
    store = open_store(preset="jobs")
    id = store.append("double", {"number": 21}).id
    with subprocess.Popen([*script, "worker", "app:tasks", "--processes", processes]) as process:
        try:
            assert store.result("tasks", id, LONG) == b"42"
        finally:
            process.terminate()
    assert process.returncode == 0
