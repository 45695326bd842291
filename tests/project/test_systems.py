"""The scripts of `make build`, `install`, `demo` and `test` use nothing that macOS lacks.

SPDX-License-Identifier: Apache-2.0
"""

import os
import re
import signal
import subprocess
import sys

import pytest

from harness.build_outputs import CHECKOUT
from harness.rust import functions_of
from harness.systems import SONAME, shared_library

SCRIPTS = (
    "Makefile",
    "ffi/install.sh",
    "java/run-tests.sh",
    "python/run-tests.sh",
    "tests/languages/c/run.sh",
    "tests/durability/crash/run.sh",
    "tests/harness/needs.sh",
    "tests/harness/systems.sh",
    "tools/supply/venv.sh",
)
RUNNERS = (
    "tests/harness/build_outputs.py",
    "tests/project/demo/demo.py",
    "tests/harness/run.py",
    "tests/harness/rust.py",
)
# These know the names of the libraries on both systems.
WITH_LIBRARY_NAMES = ("ffi/install.sh", "tests/harness/systems.sh")
# Each pattern has an example that it must find. macOS has the tools of BSD, bash 3.2 and make 3.81.
NOT_ON_MACOS = {
    r"(?<![\w-])(timeout|nproc|readelf|ldd|sha256sum|setpriv|tac)(?![\w-])": "if timeout 9 x",
    r"\b(readlink -f|sed -i|stat -c|nm -D|install -D|grep -\w*P|date -d)\b": "sed -i s/a/b/ x",
    r"--reflink|--as-needed|-Bstatic|-lrt\b|\bdate .*%N|LD_LIBRARY_PATH": "cc -lrt",
    r"\b(grep|sed) .*\\[bsw+]": r'grep -q "\\b$symbol("',
    r"\b(mapfile|readarray|coproc|wait -n|(declare|local) -[An])\b": "declare -A seen",
    r"\|&|&>>|\$\{\w+(,,|\^\^)": "echo ${name,,}",
    r"^\.(ONESHELL|SHELLFLAGS|RECIPEPREFIX)|^\w+ (!|::)= |\$\(file ": "now != date",
}


def lines_with(pattern, name):
    lines = (CHECKOUT / name).read_text().splitlines()
    return [
        line for line in lines if not line.lstrip().startswith("#") and re.search(pattern, line)
    ]


@pytest.mark.parametrize("script", SCRIPTS)
def test_a_script_uses_only_tools_that_macos_has(script):
    for pattern, example in NOT_ON_MACOS.items():
        assert re.search(pattern, example)
        assert lines_with(pattern, script) == []


@pytest.mark.parametrize("name", sorted({*SCRIPTS, *RUNNERS} - {*WITH_LIBRARY_NAMES}))
def test_a_script_asks_for_the_name_of_a_library(name):
    assert lines_with(r"\blib\w+\.(so|dylib)\b", name) == []


def test_shell_and_python_know_the_same_names(tmp_path):
    script = '. tests/harness/systems.sh && link_c_library /built "$0"'
    subprocess.run(["sh", "-c", script, tmp_path], cwd=CHECKOUT, check=True)
    library = shared_library("cairnlog")
    links = {path.name: os.readlink(path) for path in tmp_path.iterdir()}
    assert links == dict.fromkeys([library, SONAME], f"/built/{library}")
    assert f'{SONAME}"'.replace("cairnlog", "{name}") in (CHECKOUT / "ffi" / "build.rs").read_text()


MARKED = """
#[test]
fn quick() {}

#[test]
#[ignore = "slow: many seeds"]
fn slow() { panic!() }

#[test]
#[cfg_attr(any(not(target_os = "linux"), cairnlog_portable), ignore = "needs Linux: /proc")]
fn on_linux() { panic!() }
"""


@pytest.mark.parametrize("flags", [[], ["--cfg", "cairnlog_portable"]])
def test_the_runner_reads_the_marks_of_rust_and_runs_no_test_for_that(tmp_path, flags):
    (tmp_path / "marked.rs").write_text(MARKED)
    program = tmp_path / "marked"
    command = ["rustc", "--test", *flags, tmp_path / "marked.rs", "-o", program]
    subprocess.run(command, cwd=CHECKOUT, check=True)
    on_linux = "needs Linux: /proc" if flags or sys.platform != "linux" else ""
    expected = {"quick": "", "slow": "slow: many seeds", "on_linux": on_linux}
    assert functions_of(str(program), tmp_path) == expected


@pytest.mark.parametrize(
    ("directory", "file", "test"),
    [
        ("tests", "project/test_bench.py", "test_only_the_measuring_thread_is_pinned"),
        ("python", "tests/test_limits.py", "test_the_limit_of_mappings_is_named"),
    ],
)
@pytest.mark.parametrize("system", ["", "macos"])
def test_only_other_systems_leave_a_test_out_and_name_it(directory, file, test, system):
    command = [sys.executable, "-m", "pytest", "-q", "--collect-only", "-p", "no:cacheprovider"]
    environment = {**os.environ, "CAIRNLOG_TEST_SYSTEM": system}
    listed = subprocess.check_output(
        [*command, file], cwd=CHECKOUT / directory, env=environment, text=True
    )
    (line,) = [line for line in listed.splitlines() if test in line]
    is_left_out = system == "macos" or sys.platform != "linux"
    assert line.startswith(f"LEFT OUT: {file}::{test}: " if is_left_out else file)


def test_the_time_limit_kills_a_command_and_its_children():
    def status(seconds, script):
        command = [
            sys.executable,
            CHECKOUT / "tests/languages/c/time_limit.py",
            seconds,
            "sh",
            "-c",
            script,
        ]
        # The output ends only when the child has ended, too.
        return subprocess.run(command, capture_output=True, timeout=120).returncode

    assert status("120", "exit 3") == 3
    assert status("1", "sleep 300 & wait") == 128 + signal.SIGKILL
