"""The README's program and the tests of the log pass on CPython with and without the global lock:
plain, with asyncio and with threads.

SPDX-License-Identifier: Apache-2.0
"""

import os
import sys
from pathlib import Path

import pytest

from harness.build_outputs import CHECKOUT
from languages.hosts import confined
from languages.hosts.programs import WORK, check_first_program, run, save_first_program
from languages.hosts.runtimes import RUNTIMES

PACKAGE = CHECKOUT / "python"
# What must be true in each interpreter, after it has imported the package.
CONDITIONS = {
    "python": "sys._is_gil_enabled()",
    "python-free-threaded": "not sys._is_gil_enabled()",
}
# The files test_NAME.py in python/tests.
TESTS_OF_THE_LOG = {
    "plain": (
        "append",
        "bodies",
        "conditional",
        "exit",
        "exit_logging",
        "lifecycle",
        "partial_reads",
        "reader",
        "scan",
        "shortened",
        "views",
    ),
    "asyncio": ("aio", "aio_loops", "aio_order", "aio_parity", "aio_waits"),
    "threads": ("free_threading", "futures", "tail", "waiting"),
}
RUNNERS_OF_FIRST_PROGRAM = {
    "plain": "import first",
    "asyncio": """
import asyncio

async def main():
    import first

asyncio.run(main())
""",
    "threads": """
from concurrent.futures import ThreadPoolExecutor

ThreadPoolExecutor().submit(__import__, "first").result()
""",
}

pytestmark = pytest.mark.parametrize("piece", CONDITIONS, scope="module")


def build_and_install(python: Path) -> None:
    """Installs the package with the README's command. Optimizing it would only take time."""
    environment = {**os.environ, "CARGO_TARGET_DIR": str(WORK / "pip")}
    environment["CARGO_PROFILE_RELEASE_OPT_LEVEL"] = "0"
    # The Makefile sets this to build for the stable ABI.
    environment.pop("PYO3_NO_PYTHON", None)
    run(python, "-m", "pip", "install", "--quiet", "--force-reinstall", PACKAGE, env=environment)


def use_built_package(python: Path) -> None:
    """Lets an interpreter with the stable ABI import the package of `make python-package`."""
    packages = run(python, "-c", "import site; print(site.getsitepackages()[0])").strip()
    Path(packages, "cairnlog.pth").write_text(f"{PACKAGE}\n")


@pytest.fixture(scope="module")
def python(piece: str) -> Path:
    """The interpreter of a virtual environment with the package."""
    interpreter = RUNTIMES[piece].path() if piece in RUNTIMES else Path(sys.executable)
    # Another version of the interpreter gets another environment.
    tag = run(interpreter, "-c", "import sysconfig; print(sysconfig.get_config_var('SOABI'))")
    venv = WORK / tag.strip()
    create = ("tools/supply/venv.sh", venv.relative_to(CHECKOUT / "target"))
    run(*create, "requirements-hosts.txt", env={**os.environ, "PYTHON": str(interpreter)})
    python = venv / "bin" / "python"
    if piece == "python-free-threaded":
        build_and_install(python)
    else:
        use_built_package(python)
    run(python, "-c", f"import cairnlog, sys; assert {CONDITIONS[piece]}, sys.version")
    return python


@pytest.mark.parametrize("way", RUNNERS_OF_FIRST_PROGRAM)
def test_the_first_program_runs(python: Path, way: str, tmp_path: Path) -> None:
    save_first_program("python", tmp_path)
    check_first_program(python, "-W", "error", "-c", RUNNERS_OF_FIRST_PROGRAM[way], cwd=tmp_path)


def test_the_first_program_runs_as_a_service(python: Path, tmp_path: Path) -> None:
    first = save_first_program("python", tmp_path)
    check_first_program(*confined.command_for(), python, first, cwd=tmp_path)


@pytest.mark.parametrize("way", TESTS_OF_THE_LOG)
def test_the_tests_of_the_log_pass(python: Path, way: str, tmp_path: Path) -> None:
    files = [PACKAGE / "tests" / f"test_{name}.py" for name in TESTS_OF_THE_LOG[way]]
    options = ["-q", "-p", "no:cacheprovider", "--basetemp", tmp_path / "tests"]
    # In the package's directory, each interpreter would import the build for the stable ABI.
    run(python, "-m", "pytest", *options, *files, cwd=tmp_path)
