"""C and C++: symbols, layouts, and programs that are compiled with the headers of a release.

A test in C is a whole program here, because its functions share their store. With other headers,
the same source is another program.
"""

from __future__ import annotations

import re
import shutil
import sys
import tempfile
from collections.abc import Iterator, Sequence
from functools import partial
from hashlib import sha256
from pathlib import Path

from checkout import (
    BUILT,
    ROOT,
    TESTING,
    Job,
    Outcome,
    Release,
    Word,
    files,
    lost,
    must,
    outcome,
    run,
)
from choice import Choice
from definitions import code, definitions

PROGRAMS = ("tests/c/test_*.c", "tests/c/*.cc", "ffi/examples/*.c", "ffi/examples/*.cc")
# These programs need each other, and one of them does not end.
ONLY_COMPILED = ("ffi/examples/mailer/*.c", "ffi/examples/mailer/*.cc")
COMPILERS = {".c": ["cc", "-std=c11", "-D_POSIX_C_SOURCE=200809L"], ".cc": ["c++", "-std=c++17"]}


def jobs(releases: Sequence[Release], is_full: bool) -> Iterator[tuple[Release, Job]]:
    choice = Choice(is_full)
    for source in files(ROOT, *PROGRAMS):
        choice.is_new(program_code(ROOT, source, is_full))
    for release in releases:
        yield release, partial(interface, release)
        # Programs ask for the library by its soname.
        (release.work / "c").mkdir()
        for name in ("libcairnlog.so", "libcairnlog.so.0"):
            (release.work / "c" / name).symlink_to(BUILT / "libcairnlog.so")
        if (generator := release.tree / "tests/c/null.py").exists():
            generator.with_name("test_pointers.c").write_text(must([sys.executable, generator]))
        for source in files(release.tree, *PROGRAMS):
            is_new = choice.is_new(program_code(release.tree, source, is_full))
            runs = is_new and choice.is_wanted(source, "main")
            if runs:
                leave_out_timed_calls(source, choice)
            yield release, partial(program, release, source, runs)
        for source in files(release.tree, *ONLY_COMPILED):
            yield release, partial(program, release, source, False)


def program_code(root: Path, source: Path, with_helpers: bool) -> tuple[str, ...]:
    """The statements of a program, after a digest of the headers that it is compiled with."""
    headers = files(root, "include/*", *["tests/c/*.h"][:with_helpers])
    return sha256(repr([code(header) for header in headers]).encode()).hexdigest(), *code(source)


def leave_out_timed_calls(source: Path, choice: Choice) -> None:
    """Removes the calls of the functions in timed.txt from `main`."""
    before, main, body = source.read_text().rpartition("\nint main(")
    for found in definitions(source):
        if not choice.is_wanted(source, found.name):
            body = re.sub(rf"(?m)^ +{found.name}\(.*\);$", ";", body)
    source.write_text(before + main + body)


def layout(root: Path) -> Iterator[str]:
    """The constants, and the places of the fields of each struct. A struct may become longer."""
    struct = ""
    for line in (root / "ffi/abi/layout.txt").read_text().splitlines():
        if line.startswith("struct "):
            struct = line.split()[1]
        else:
            yield f"{struct} {line.strip()}" if line.startswith(" ") else line


def prototypes(root: Path) -> Iterator[str]:
    """The functions of the header with the types of their parameters, and its macros' names."""
    header = root / "include/cairnlog.h"
    for found in definitions(header):
        if found.is_function and found.lines[-1].endswith(") ;") and found.name:
            without_names = re.sub(r"(?<!\( \*) \w+(?= [,)])", "", " ".join(found.lines))
            yield f"{found.name}: {without_names}"
    yield from re.findall(r"^#define \w+", header.read_text(), re.MULTILINE)


def interface(release: Release) -> Iterator[Outcome]:
    listed = (release.tree / "ffi/abi/symbols.txt").read_text().split()
    exported = must(["nm", "-D", "--defined-only", BUILT / "libcairnlog.so"]).split()
    yield lost("ffi/abi/symbols.txt", listed, exported)
    yield lost("ffi/abi/layout.txt", layout(release.tree), layout(ROOT))
    yield lost("include/cairnlog.h", prototypes(release.tree), prototypes(ROOT))


def program(release: Release, source: Path, runs: bool) -> Iterator[Outcome]:
    """Compiles a program with the headers of this checkout. If it runs, then with the old ones."""
    name, work = str(source.relative_to(release.tree)), release.work / "c"
    compiler: list[Word] = [*COMPILERS[source.suffix], f"-I{release.tree}/tests/c", source]
    strict = ["-Werror=implicit-function-declaration", "-Werror=incompatible-pointer-types"]
    check: list[Word] = [
        *compiler,
        f"-I{ROOT}/include",
        "-fsyntax-only",
        *strict[: 2 * (source.suffix == ".c")],
    ]
    yield outcome(f"{name} with the new headers", run(check))
    if not runs:
        return
    link: list[Word] = [
        f"-L{work}",
        "-lcairnlog",
        f"-Wl,-rpath,{work}",
        "-pthread",
        "-o",
        work / source.stem,
    ]
    ended = run([*compiler, f"-I{release.tree}/include", *link])
    if not ended[0]:
        with tempfile.TemporaryDirectory() as store:
            if source.name == "read_all.c":
                # This example reads an existing store.
                shutil.copytree(release.tree / "tests/fixtures/v533-basic/store", f"{store}/store")
                store += "/store"
            ended = run([work / source.stem, store], lanes=TESTING)
    # The comment at the end of an example is the output that it must print.
    expected = re.sub(r"(?m)^// ?", "", source.read_text().partition("\n// Output:\n")[2])
    if not ended[0] and expected and ended[1] != expected:
        yield Outcome(name, f"expected:\n{expected}\nfound:\n{ended[1]}")
    else:
        yield outcome(name, ended)
