"""The recipes of the Makefile start in the same state, whatever the state of make's caller is.

SPDX-License-Identifier: Apache-2.0
"""

import json
import os
import shlex
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

import pytest

from harness.build_outputs import CHECKOUT

MAX_SECONDS = 120
# Runs a command with unusual settings of every kind.
HOSTILE = """
import os, resource, signal, sys
for number in (signal.SIGHUP, signal.SIGINT, signal.SIGQUIT, signal.SIGTERM, signal.SIGUSR1):
    signal.signal(number, signal.SIG_IGN)
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGALRM, signal.SIGUSR2])
os.umask(0o077)
for kind, limit in {resource.RLIMIT_NOFILE: 100, resource.RLIMIT_FSIZE: 1 << 20}.items():
    resource.setrlimit(kind, (limit, resource.getrlimit(kind)[1]))
os.environ.update(LANG="C", LC_ALL="C", TZ="Asia/Tokyo", NO_COLOR="1", RUST_BACKTRACE="full")
os.environ.update(PYTHONOPTIMIZE="1", ROCKETMQ_ACCESS_KEY="ada", BLESS="1")
os.execvp(sys.argv[1], sys.argv[1:])
"""
# Prints the state in which it has started.
STATE = """
import json, os, resource, signal
handlers = {int(number): signal.getsignal(number) for number in signal.valid_signals()}
limits = [name for name in dir(resource) if name.startswith("RLIMIT_")]
print(json.dumps({
    "ignored": sorted(number for number in handlers if handlers[number] == signal.SIG_IGN),
    "blocked": sorted(signal.pthread_sigmask(signal.SIG_BLOCK, [])),
    "umask": os.umask(0),
    "limits": {name: resource.getrlimit(getattr(resource, name)) for name in limits},
    "variables": dict(os.environ),
}))
"""


def make(target: str, recipe: str, folder: Path) -> list[str]:
    """Returns the command that runs a target of the Makefile with another recipe."""
    (folder / "recipe.mk").write_text(f"{target}:\n\t@{recipe}\n")
    command = ["make", "--silent", f"--directory={CHECKOUT}", f"PYTHON={sys.executable}"]
    command += ["--file=Makefile", f"--file={folder / 'recipe.mk'}", target]
    return [*command, *(f"--assume-old={name}" for name in ("programs", "python-package"))]


def state(target: str, folder: Path, *caller: str) -> dict[str, Any]:
    (folder / "state.py").write_text(STATE)
    command = make(target, shlex.join([sys.executable, str(folder / "state.py")]), folder)
    ended = subprocess.run(
        [*caller, *command], capture_output=True, text=True, timeout=MAX_SECONDS, check=False
    )
    assert ended.returncode == 0, ended.stderr
    return dict(json.loads(ended.stdout))


@pytest.mark.parametrize("target", ["test", "demo", "python", "rust"])
def test_a_recipe_inherits_nothing_that_changes_results(target: str, tmp_path: Path) -> None:
    found = state(target, tmp_path, sys.executable, "-c", HOSTILE)
    # Python itself ignores these two.
    assert found["ignored"] == sorted([signal.SIGPIPE, signal.SIGXFSZ])
    assert (found["blocked"], found["umask"], found["variables"]["TZ"]) == ([], 0o022, "UTC")
    assert found == state(target, tmp_path)


def test_an_installation_keeps_the_settings_of_the_user(tmp_path: Path) -> None:
    assert state("install", tmp_path, sys.executable, "-c", HOSTILE)["umask"] == 0o077


@contextmanager
def job(command: list[str]) -> Iterator[subprocess.Popen[str]]:
    """Starts a command in its own process group, as a shell does in a terminal."""
    with subprocess.Popen(
        command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, process_group=0
    ) as process:
        try:
            yield process
        finally:
            with suppress(ProcessLookupError, PermissionError):
                os.killpg(process.pid, signal.SIGKILL)


def test_ctrl_c_stops_a_tier_and_no_other_part_begins(tmp_path: Path) -> None:
    began, part = tmp_path / "began", tmp_path / "part"
    os.mkfifo(began)
    # Each part reports its start, and then waits for longer than the test does.
    script = f"printf x >{shlex.quote(str(began))}; exec sleep {2 * MAX_SECONDS}"
    part.write_text(f"#!/bin/sh\n{script}\n")
    part.chmod(0o755)
    # One lane runs a build and two parts. The logs go to the temporary directory.
    runner = (
        "import pathlib; from harness import run; "
        f"run.LANES, run.ROOT = 1, pathlib.Path({str(tmp_path)!r}); "
        "raise SystemExit(run.main())"
    )
    (tmp_path / "target").mkdir()
    (tmp_path / "target" / "missing").touch()
    recipe = ["env", f"MAKE={part}", "PYTHONPATH=tests", sys.executable, "-c", runner]
    with job(make("check", shlex.join([*recipe, "check", "c", "lint"]), tmp_path)) as tier:
        assert began.read_text() == "x"
        os.killpg(tier.pid, signal.SIGINT)
        tier.communicate(timeout=MAX_SECONDS)
    assert tier.returncode != 0
    assert len(list((tmp_path / "target" / "check").iterdir())) == 1


def test_a_run_with_nohup_outlives_its_terminal_and_can_be_stopped(tmp_path: Path) -> None:
    with job(["nohup", *make("test", "cat", tmp_path)]) as run:
        assert run.stdin and run.stdout
        for _ in range(2):
            print("still there", file=run.stdin, flush=True)
            assert run.stdout.readline() == "still there\n"
            os.killpg(run.pid, signal.SIGHUP)
        os.killpg(run.pid, signal.SIGTERM)
        assert run.wait(MAX_SECONDS) != 0
        # The output ends only when `cat` has ended, too.
        assert run.stdout.read() == ""
