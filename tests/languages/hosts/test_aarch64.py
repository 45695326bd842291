"""The small library and the tests of the crate `cairnlog-log` pass on aarch64, with each page size.

SPDX-License-Identifier: Apache-2.0
"""

import json
import os
import re
import shlex
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from harness.build_outputs import CHECKOUT
from languages.hosts.guest import COMPILER, Guest, start_guest
from languages.hosts.programs import (
    C_FLAGS,
    C_TESTS,
    FIRST_LINE,
    HERE,
    LOADS,
    LOADS_SCRIPT,
    SMALL,
    WORK,
    run,
    save_first_program,
)
from languages.hosts.runtimes import RUNTIMES

BUILD = WORK / "aarch64"
GLIBC = "aarch64-unknown-linux-gnu"
BUILDS = {
    GLIBC: ("-p", "cairnlog-log", "--tests", "-p", SMALL, "--lib"),
    "aarch64-unknown-linux-musl": ("-p", "cairnlog-log", "--tests"),
}
# Debian's cross compiler is too old for C23, so it only links the programs in Rust. Without the
# last flag, zig adds a sanitizer.
ZIG_CC = (
    CHECKOUT / "target/dist-venv/bin/python",
    *("-m", "ziglang", "cc", "-target", "aarch64-linux-gnu", "-fno-sanitize=undefined"),
)
PAGE_BYTES = {"aarch64-4k": 4 << 10, "aarch64-16k": 16 << 10}
# Each case of this property test takes half a minute in the emulator.
SLOW_TEST = "scans::model"

pytestmark = pytest.mark.parametrize("piece", PAGE_BYTES, scope="module")


def build(target: str, *arguments: str) -> list[Path]:
    """Builds with cargo, and returns the programs that it has made."""
    run("rustup", "--quiet", "target", "add", target)
    command = [os.environ.get("CARGO", "cargo"), "build", "--locked", *arguments]
    command += ["--target", target, "--config", f"target.{target}.linker='{COMPILER}'"]
    command += ["--target-dir", str(BUILD), "--message-format=json-render-diagnostics"]
    messages = map(json.loads, run(*command).splitlines())
    return [Path(message["executable"]) for message in messages if message.get("executable")]


@pytest.fixture(scope="module")
def programs(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A directory with the library and the programs in C, and for each target the crate's tests."""
    folder = tmp_path_factory.mktemp("programs")
    for target, arguments in BUILDS.items():
        (folder / target).mkdir()
        for program in build(target, *arguments):
            shutil.copy(program, folder / target)
    library = folder / "libcairnlog-lite.so.0"
    shutil.copy(BUILD / GLIBC / "debug" / "libcairnlog_lite.so", library)
    run("tools/supply/venv.sh", "dist-venv", "requirements-dist.txt")
    flags = ["-std=c23", *C_FLAGS[SMALL], f"-I{CHECKOUT / 'include'}", "-pthread"]
    for source in (save_first_program("c", folder), HERE / "load.c", *C_TESTS[SMALL]):
        run(*ZIG_CC, *flags, source, library, f"-Wl,-rpath,{folder}", "-o", folder / source.stem)
    return folder


@pytest.fixture(scope="module")
def guest(piece: str, programs: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Guest]:
    with start_guest(RUNTIMES[piece].path(), programs, tmp_path_factory.mktemp(piece)) as guest:
        assert output_of(guest, "uname", "-m") == "aarch64\n"
        output_of(guest, programs / "load", "", "", f"pages_have={PAGE_BYTES[piece]}")
        yield guest


def output_of(guest: Guest, *words: object) -> str:
    ended = guest.run(shlex.join(map(str, words)))
    assert ended.returncode == 0, f"{ended.args}\n{ended.stdout}"
    return ended.stdout


def test_the_first_program_runs(guest: Guest, programs: Path) -> None:
    assert output_of(guest, "sh", "-c", '"$0" && "$0"', programs / "first") == 3 * FIRST_LINE


@pytest.mark.parametrize("source", C_TESTS[SMALL], ids=lambda source: source.name)
def test_a_test_in_c_passes(guest: Guest, programs: Path, source: Path) -> None:
    output_of(guest, "sh", "-c", '"$0" "$PWD"', programs / source.stem)


@pytest.mark.parametrize("load", LOADS[SMALL])
def test_a_load_reads_what_it_has_written(guest: Guest, programs: Path, load: str) -> None:
    output_of(guest, "sh", LOADS_SCRIPT, load, programs / "load")


@pytest.mark.parametrize("target", BUILDS)
def test_the_tests_of_the_crate_pass(guest: Guest, programs: Path, target: str) -> None:
    # Some tests write files beside their program.
    script = 'cp "$0" tests && ./tests --quiet --skip "$1" && PROPTEST_CASES=1 ./tests --quiet "$1"'
    for program in (programs / target).iterdir():
        printed = output_of(guest, "sh", "-c", script, program, SLOW_TEST)
        assert re.search(r"ok\. [1-9]\d* passed; 0 failed; 0 ignored", printed), printed
