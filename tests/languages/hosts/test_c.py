"""Both C libraries work under the filter for system calls that systemd recommends for services.

SPDX-License-Identifier: Apache-2.0
"""

import signal
import subprocess
from pathlib import Path

import pytest

from languages.hosts import confined
from languages.hosts.programs import (
    C_TESTS,
    FULL,
    HERE,
    LOADS,
    LOADS_SCRIPT,
    SMALL,
    check_first_program,
    compile_c,
    run,
    save_first_program,
)

pytestmark = pytest.mark.part("hosts.c")

USUAL = confined.command_for("@system-service")
STRICT = confined.command_for("@system-service,~@privileged,~@resources")


@pytest.mark.parametrize("library", [SMALL, FULL])
def test_the_filter_kills_at_a_forbidden_call(library: str, tmp_path: Path) -> None:
    first = compile_c(save_first_program("c", tmp_path), tmp_path, library)
    command = [*confined.command_for("@system-service,~fallocate"), *first]
    assert subprocess.run(command, cwd=tmp_path, check=False).returncode == -signal.SIGSYS


@pytest.mark.parametrize("library", [SMALL, FULL])
def test_the_first_program_runs(library: str, tmp_path: Path) -> None:
    first = compile_c(save_first_program("c", tmp_path), tmp_path, library)
    check_first_program(*STRICT, *first, cwd=tmp_path)


@pytest.mark.parametrize(
    ("library", "source"),
    [(library, source) for library, sources in C_TESTS.items() for source in sources],
    ids=lambda it: getattr(it, "name", it),
)
def test_a_test_in_c_passes(library: str, source: Path, tmp_path: Path) -> None:
    (tmp_path / "stores").mkdir()
    run(*USUAL, *compile_c(source, tmp_path, library), tmp_path / "stores")


@pytest.mark.parametrize(
    ("library", "load"), [(library, load) for library, loads in LOADS.items() for load in loads]
)
def test_a_load_needs_no_privileged_call(library: str, load: str, tmp_path: Path) -> None:
    program = compile_c(HERE / "load.c", tmp_path, library)
    run(*STRICT, LOADS_SCRIPT, load, *program, cwd=tmp_path)
