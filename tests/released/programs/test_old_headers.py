"""Programs that were compiled with the last release's headers link and work with this version.

SPDX-License-Identifier: Apache-2.0
"""

import re
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

import release
from example import c_flags, run_example
from harness.build_outputs import CHECKOUT, built, c_program
from harness.home import install_c
from harness.output import output_of
from harness.pages import blocks

pytestmark = pytest.mark.needs_linux("libraries in ELF format")

ONLY_LOG = [
    *re.findall(r"ffi/examples/\S+", release.files()["tests/languages/c/lite.txt"]),
    "tests/languages/c/log_classes.cc",
]
PROGRAMS = [
    *((name, "cairnlog") for name in release.names("ffi/examples/*.c*")),
    *((name, "cairnlog-lite") for name in ONLY_LOG),
]


@pytest.mark.parametrize(("name", "library"), PROGRAMS)
def test_a_program_links_and_works(name: str, library: str, old: Path, tmp_path: Path) -> None:
    source = old / name
    flags = c_flags(source) + (["-DONLY_LOG"] if library == "cairnlog-lite" else [])
    program = c_program(source, tmp_path, *flags, library=library, headers=old / "include")
    run_example(program, source, tmp_path)


@pytest.mark.parametrize(
    ("library", "listed"),
    [("libcairnlog.so", "symbols.txt"), ("libcairnlog_lite.so", "symbols-lite.txt")],
)
def test_the_library_has_each_symbol(library: str, listed: str) -> None:
    exported = output_of(["nm", "-D", "--defined-only", str(built(library))], CHECKOUT).split()
    assert set(release.files()[f"ffi/abi/{listed}"].split()) - set(exported) == set()


def preprocessed(root: Path, *flags: str) -> str:
    return output_of(["cc", "-std=c11", "-E", "-P", *flags, "include/cairnlog.h"], root)


def compile_with_todays_header(code: str) -> None:
    command = ["cc", "-std=c11", "-fsyntax-only", "-Iinclude", "-include", "cairnlog.h", "-xc", "-"]
    output_of(command, CHECKOUT, code)


def conditions(layout: str) -> Iterator[str]:
    """Turns the lines of layout.txt into conditions in C. A struct may only become longer."""
    for line in layout.splitlines():
        match line.split():
            case ["struct", struct, "size", size]:
                is_open = f"struct {struct} size {size}\n  struct_size " in layout
                yield f"sizeof({struct}) {'>=' if is_open else '=='} {size}"
            case [field, "at", offset, "size", size]:
                yield f"offsetof({struct}, {field}) == {offset}"
                yield f"sizeof((({struct} *)0)->{field}) == {size}"
            case [constant, "=", value]:
                yield f"{constant} == {value}"
            case _:
                raise ValueError(f"layout.txt has the unknown line {line!r}")


def test_each_field_and_constant_is_kept() -> None:
    layout = release.files()["ffi/abi/layout.txt"]
    code = "".join(f'_Static_assert({it}, "{it}");\n' for it in conditions(layout))
    compile_with_todays_header(code)


def test_each_function_and_callback_keeps_its_type(old: Path) -> None:
    """The compiler refuses a second declaration with another type."""
    declarations = re.findall(r"(?m)^\w[^;{}]*\bcairn_\w+\)?\([^;{}]*\);", preprocessed(old))
    functions = release.files()["ffi/abi/symbols.txt"].split()
    assert set(functions) <= set(re.findall(r"\w+", " ".join(declarations)))
    compile_with_todays_header("\n".join(declarations))


def test_each_macro_is_kept(old: Path) -> None:
    """A number also keeps its value, unless it is a version."""

    def macros(root: Path) -> set[str]:
        defined = preprocessed(root, "-dM")
        numbers = re.findall(r"(?m)^#define (CAIRN_(?!\w*VERSION)\w+ -?\d.*)", defined)
        return {*re.findall(r"(?m)^#define (CAIRN_\w+)", defined), *numbers}

    assert macros(old) - macros(CHECKOUT) == set()


def test_cmake_finds_this_version_as_the_manual_shows(old: Path, tmp_path: Path) -> None:
    [lines] = (it.text for it in blocks("docs/reference/c.md", old) if it.language == "cmake")
    source = old / "ffi/examples/replay.c"
    start = "cmake_minimum_required(VERSION 3.16)\nproject(program C)\n"
    (tmp_path / "CMakeLists.txt").write_text(f"{start}add_executable(program {source})\n{lines}")
    install_c(tmp_path / "prefix")
    for arguments in (["-Bbuild", f"-DCMAKE_PREFIX_PATH={tmp_path}/prefix"], ["--build", "build"]):
        subprocess.run(["cmake", *arguments], cwd=tmp_path, check=True)
    run_example([str(tmp_path / "build/program")], source, tmp_path)
