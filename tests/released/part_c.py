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
    printed,
    run,
)
from choice import Choice
from definitions import code, definitions

EXAMPLES = ("ffi/examples/*.c", "ffi/examples/*.cc")
TESTS = ("tests/c/test_*.c", "tests/c/*.cc")
# These programs need each other, and one of them does not end.
ONLY_COMPILED = ("ffi/examples/mailer/*.c", "ffi/examples/mailer/*.cc")
COMPILERS = {".c": ["cc", "-std=c11", "-D_POSIX_C_SOURCE=200809L"], ".cc": ["c++", "-std=c++17"]}


def jobs(releases: Sequence[Release], is_full: bool) -> Iterator[tuple[Release, Job]]:
    choice = Choice()
    for source in files(ROOT, *EXAMPLES, *TESTS):
        choice.is_new(program_code(ROOT, source))
    for release in releases:
        yield release, partial(interface, release)
        if not (is_full or release.is_newest):
            continue
        generator = release.tree / "tests/c/null.py"
        if generator.exists():
            generator.with_name("test_pointers.c").write_text(must([sys.executable, generator]))
        for source in files(release.tree, *EXAMPLES, *TESTS, *ONLY_COMPILED):
            if is_full or not is_in_checkout(release, source):
                yield release, partial(compiles, release, source)
        if is_full:
            yield from run_jobs(release, choice)


def is_in_checkout(release: Release, source: Path) -> bool:
    """Whether this checkout has the same program, which its own tests compile with its headers."""
    for path in (source, *files(source.parent, "*.h")):
        own = ROOT / path.relative_to(release.tree)
        if not own.exists() or own.read_bytes() != path.read_bytes():
            return False
    return True


def run_jobs(release: Release, choice: Choice) -> Iterator[tuple[Release, Job]]:
    # Programs ask for the library by its soname.
    (release.work / "c").mkdir()
    for name in ("libcairnlog.so", "libcairnlog.so.0"):
        (release.work / "c" / name).symlink_to(BUILT / "libcairnlog.so")
    sources = files(release.tree, *EXAMPLES)
    if release.is_newest:
        sources += files(release.tree, *TESTS)
    for source in sources:
        if choice.is_new(program_code(release.tree, source)):
            yield release, partial(runs, release, source)


def program_code(root: Path, source: Path) -> tuple[str, ...]:
    """The statements of a program, after a digest of the headers that it is compiled with."""
    headers = files(root, "include/*", "tests/c/*.h")
    return sha256(repr([code(header) for header in headers]).encode()).hexdigest(), *code(source)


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


def compiler(release: Release, source: Path, headers: Path) -> list[Word]:
    return [*COMPILERS[source.suffix], f"-I{release.tree}/tests/c", f"-I{headers}", source]


def compiles(release: Release, source: Path) -> Iterator[Outcome]:
    """Checks a program with the headers of this checkout."""
    command = [*compiler(release, source, ROOT / "include"), "-fsyntax-only"]
    if source.suffix == ".c":
        command += ["-Werror=implicit-function-declaration", "-Werror=incompatible-pointer-types"]
    yield outcome(f"{source.relative_to(release.tree)} with the new headers", run(command))


def runs(release: Release, source: Path) -> Iterator[Outcome]:
    """Compiles a program with its own headers, and runs it with the library of this checkout."""
    name = str(source.relative_to(release.tree))
    work = release.work / "c"
    program = work / source.stem
    command = compiler(release, source, release.tree / "include")
    command += [f"-L{work}", "-lcairnlog", f"-Wl,-rpath,{work}", "-pthread", "-o", program]
    ended = run(command)
    if not ended[0]:
        with tempfile.TemporaryDirectory() as store:
            if source.name == "read_all.c":
                # This example reads an existing store.
                shutil.copytree(release.tree / "tests/fixtures/v533-basic/store", f"{store}/store")
                store += "/store"
            ended = run([program, store], lanes=TESTING)
    # The comment at the end of an example is the output that it must print.
    expected = re.sub(r"(?m)^// ?", "", source.read_text().partition("\n// Output:\n")[2])
    if expected:
        yield printed(name, ended, expected)
    else:
        yield outcome(name, ended)
