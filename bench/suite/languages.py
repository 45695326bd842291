"""Compares appends through the C ABI, Python and Java with the same appends in Rust.

The programs are in `bench/languages`. They write into memory that the store prepared before.
Otherwise the benchmark would also measure the kernel and the host of a virtual machine.
"""

import functools
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable

from . import figures
from .cases import ROOT, Case, Context, Results
from .syncs import Result

sys.path.append(str(ROOT / "tests"))

from harness import build_outputs  # It is in the directory of the tests.

SOURCES = ROOT / "bench" / "languages"
# The store prepares the next file when 1/8 of the first one is used. The programs end before that.
MESSAGES = {"full": 400_000, "quick": 100_000, "smoke": 2000}
OPTIONS = ["warm_mapped_file_enable=true", "segment_size_bytes=1G"]

# The name of a row, the language, the argument WAY of its program, and the target in nanoseconds.
ROWS = [
    ("C append", "c", "loop", None),
    ("Python append", "python", "loop", 670.0),
    ("Python append_many of 1000", "python", "many", 200.0),
    ("Java append", "java", "loop", 330.0),
]


def python(_context: Context) -> list[str]:
    """The command for the Python program. The package is in the virtual environment that
    CAIRNLOG_VENV names, by default `target/venv`."""
    venv = os.environ.get("CAIRNLOG_VENV", ROOT / "target" / "venv")
    return [str(pathlib.Path(venv) / "bin" / "python"), str(SOURCES / "append.py")]


@functools.cache
def place_of_programs() -> pathlib.Path:
    """A new directory for this run. Classes of an earlier one could be of other sources."""
    place = ROOT / "target" / "bench-programs"
    shutil.rmtree(place, ignore_errors=True)
    place.mkdir(parents=True)
    return place


@functools.cache
def compiled(binaries: pathlib.Path, source: str, *flags: str) -> list[str]:
    """Compiles a program in C or Java. Returns the command that runs it. `source` is a name in
    `bench/languages`, or an absolute path."""
    os.environ["CAIRNLOG_TARGET"] = str(binaries)
    compile_one = build_outputs.c_program if source.endswith(".c") else build_outputs.java_program
    return compile_one(SOURCES / source, place_of_programs(), *flags)


PROGRAMS: dict[str, Callable[[Context], list[str]]] = {
    "rust": lambda context: [str(context.binaries / "cairnlog-append")],
    "c": lambda context: compiled(context.binaries, "append.c"),
    "python": python,
    "java": lambda context: compiled(context.binaries, "Append.java"),
}


def measure(language: str, way: str, context: Context) -> Result:
    """Measures one round: the processor time of an append in nanoseconds."""
    messages = MESSAGES[context.amount]
    options = OPTIONS if context.amount != "smoke" else []
    with tempfile.TemporaryDirectory(dir=context.directory) as directory:
        command = [*PROGRAMS[language](context), directory, way, str(messages), *options]
        # On success, the log lines of the bindings are not printed.
        done = subprocess.run(command, capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise RuntimeError(f"{' '.join(command)}\n{done.stderr}")
    return {"nanoseconds": float(done.stdout) / messages * 1e9}


def cases(_context: Context) -> list[Case]:
    """One case for each program and way."""
    works = [("rust", "loop"), ("rust", "many"), *((language, way) for _, language, way, _ in ROWS)]
    return [
        Case(f"{language}: {way}", functools.partial(measure, language, way), f"languages, {way}")
        for language, way in works
    ]


def rows(_context: Context, results: Results) -> list[figures.Row]:
    """One row for each language and way."""

    def times(language: str, way: str) -> list[float]:
        return [result["nanoseconds"] for result in results[f"{language}: {way}"]]

    floor = "the same appends in Rust"
    return [
        figures.row(
            f"{name}, 100 B, processor time",
            "ns",
            times(language, way),
            floor,
            times("rust", way),
            {"at_most": target} if target else None,
        )
        for name, language, way, target in ROWS
    ]
