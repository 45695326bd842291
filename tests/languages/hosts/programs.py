"""The programs that the hosts run: those of the guides, the tests in C, and the loads.

SPDX-License-Identifier: Apache-2.0
"""

import re
import subprocess
from pathlib import Path

from harness.build_outputs import CHECKOUT, c_program
from languages.packages.installed import first_block

HERE = Path(__file__).parent
# Builds and environments that later runs use again.
WORK = CHECKOUT / "target" / "hosts"
HANG_SECONDS = 900

SMALL, FULL = "cairnlog-lite", "cairnlog"
LOADS_SCRIPT = HERE / "loads.sh"
_LOADS = re.findall(r"^load_(\w+)\(\)", LOADS_SCRIPT.read_text(), re.MULTILINE)
LOADS = {SMALL: [load for load in _LOADS if not load.startswith("full_")], FULL: _LOADS}
C_TESTS = {
    SMALL: [
        CHECKOUT / name for name in (CHECKOUT / "tests/languages/c/lite.txt").read_text().split()
    ],
    FULL: [
        *sorted(CHECKOUT.glob("tests/languages/c/test_*.c")),
        *sorted(CHECKOUT.glob("ffi/examples/*.c")),
    ],
}
_C_FLAGS = ("-O0", "-D_POSIX_C_SOURCE=200809L")
C_FLAGS = {SMALL: (*_C_FLAGS, "-DONLY_LOG"), FULL: _C_FLAGS}

_FIRST_PROGRAMS = {"python": "first.py", "c": "first.c", "java": "First.java"}
# Each run of a first program appends this line, and prints all lines of the store.
FIRST_LINE = "20 pears\n"


def save_first_program(language: str, folder: Path) -> Path:
    """Saves the first program of this language's guide."""
    file = folder / _FIRST_PROGRAMS[language]
    file.write_text(first_block(f"docs/{language}.md", language))
    return file


def compile_c(source: Path, folder: Path, library: str) -> list[str]:
    """Compiles a program for this machine. Returns the command that runs it."""
    return c_program(source, folder, *C_FLAGS[library], library=library)


def run(*words: object, cwd: Path = CHECKOUT, env: dict[str, str] | None = None) -> str:
    """Runs a command that must succeed, and returns its output."""
    command = list(map(str, words))
    ended = subprocess.run(
        command, cwd=cwd, env=env, capture_output=True, text=True, timeout=HANG_SECONDS, check=False
    )
    assert ended.returncode == 0, f"{' '.join(command)}\n{ended.stdout}{ended.stderr}"
    return ended.stdout


def check_first_program(*words: object, cwd: Path) -> None:
    """Runs a first program twice, so that it also continues a store."""
    assert run(*words, cwd=cwd) == FIRST_LINE
    assert run(*words, cwd=cwd) == 2 * FIRST_LINE
