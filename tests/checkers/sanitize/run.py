"""Runs the tests in Rust, C and Python under AddressSanitizer and ThreadSanitizer.

    PYTHONPATH=tests python3 -m checkers.sanitize.run [--all] [--only TEXT] [PIECE...]

A piece is a sanitizer and a part of the tests, such as `thread-c`. The part `store` has the tests
in core/tests/store, `tool` those of the tool, and `rust` all other tests in Rust.

The pieces of a sanitizer share one instrumented build, which the pinned compiler makes. First, the
sanitizer must report a defect of its kind in a program that is built and started like those of the
piece. The reports of all processes go to `target/sanitize/<sanitizer>/<part>`, and any report is a
failure. The results are printed, and written to `target/sanitize/<piece>.json`.
"""

import argparse
import dataclasses
import json
import os
import platform
import re
import shutil
import subprocess
import sys
import time
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from checkers.leaks.checker import Test, execute
from harness.rust import SMALL_AMOUNTS, built_tests, is_slow

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[2]
TARGET = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")).resolve() / "sanitize"
TRIPLE = f"{platform.machine()}-unknown-linux-gnu"
# One command builds all of them, because cargo compiles the engine again for another choice.
PACKAGES = ("cairnlog", "cairnlog-log", "cairnlog-ffi", "cairnlog-cli", "cairnlog-python")
# These tests check the header's text, exported symbols and an installation, and not memory.
NOT_RUN = "ffi/library/"
# ThreadSanitizer needs mappings for itself, and ends a process that has none left.
USES_ALL_MAPPINGS = "tests/test_limits.py::test_the_limit_of_mappings_is_named"
# These parts run tests in Rust.
IN_RUST = ("rust", "store", "tool")
TESTS_PER_CORE = 2
REPORT = re.compile(r"(?m)^(?:==\d+==ERROR: |WARNING: )(?:\w+Sanitizer): .*$")
DEFECTS = {"address": 1, "thread": 2}
# The first frame must be in the defective code itself, not only in a function of the runtime. This
# shows that the code is instrumented.
FIRST_FRAME = r"[\s\S]*?of size 8 at .*\n +#0 .*/defect\.(?:rs|c):"
EXPECTED = {
    "address": re.compile("AddressSanitizer: heap-use-after-free" + FIRST_FRAME),
    "thread": re.compile("ThreadSanitizer: data race" + FIRST_FRAME),
}

MISSING = (
    "the sanitizers: they need Linux, llvm-symbolizer, and clang {0} with its runtimes, such as "
    "Debian's clang-{0} and libclang-rt-{0}-dev, or conda-forge's clang and compiler-rt; "
    "CLANG=... names it"
)

Command = Sequence[str | Path]


@dataclasses.dataclass
class Tools:
    """The compilers and the sanitizer."""

    sanitizer: str
    clang: str
    compiler: str

    @property
    def directory(self) -> Path:
        """The directory for everything that is built with this sanitizer."""
        return TARGET / self.sanitizer

    @property
    def libraries(self) -> Path:
        return self.directory / TRIPLE / "debug"

    @property
    def flags(self) -> list[str]:
        """The flags for rustc. Rust and C share one runtime, that of clang."""
        flags = [f"-Zsanitizer={self.sanitizer}", "-Zexternal-clangrt", f"-Clinker={self.clang}"]
        flags += [f"-Clink-arg=-fsanitize={self.sanitizer}"]
        return flags + ["--cfg=cairnlog_sanitizer", f"--cfg=cairnlog_{self.sanitizer}_sanitizer"]

    @property
    def runtime(self) -> str:
        """The runtime to preload into a program that was not linked with it."""
        names = {"address": "asan", "thread": "tsan"}
        name = f"libclang_rt.{names[self.sanitizer]}-{platform.machine()}.so"
        return output_of([self.clang, f"-print-file-name={name}"])

    @property
    def symbolizer(self) -> str:
        """Finds names for addresses. Suppressions need the names."""
        return output_of([self.clang, "-print-prog-name=llvm-symbolizer"])

    def initializer(self) -> Path:
        """Builds an empty instrumented library, which initializes a preloaded runtime. Otherwise
        ThreadSanitizer crashes in a shell, which calls `setjmp` before anything else."""
        library = self.directory / "libinitializer.so"
        flags = [f"-fsanitize={self.sanitizer}", "-shared", "-fPIC", "-xc"]
        subprocess.run([self.clang, *flags, os.devnull, "-o", library], check=True)
        return library

    def build_all(self) -> list[Test]:
        """Builds the instrumented libraries, programs and tests. Returns the tests in Rust."""
        arguments = ["build", "--locked", "--target", TRIPLE]
        arguments += [f"--package={package}" for package in PACKAGES]
        arguments += ["--lib", "--bins", "--tests", "--examples"]
        if self.sanitizer == "thread":
            # ThreadSanitizer must see the atomics and locks of the standard library.
            subprocess.run(["rustup", "--quiet", "component", "add", "rust-src"], check=True)
            arguments.append("-Zbuild-std")
        os.environ.update(self.environment(self.directory / "report-of-build"))
        return list(built_tests(arguments))

    def environment(self, reports: Path) -> dict[str, str]:
        """The environment for building and running. The names of the report files begin with
        `reports`."""
        options = {
            "log_path": reports,
            "log_exe_name": 1,
            "exitcode": 66,
            "detect_leaks": 1,
            # The engine has its own handler.
            "handle_sigbus": 0,
            "external_symbolizer_path": self.symbolizer,
        }
        thread = {"suppressions": HERE / "thread.supp", "history_size": 4, "die_after_fork": 0}
        return {
            **os.environ,
            "CARGO_TARGET_DIR": str(self.directory),
            # This build is rare, so the data for incremental builds would only cost time.
            "CARGO_INCREMENTAL": "0",
            # Lets the pinned compiler accept the unstable flags.
            "RUSTC_BOOTSTRAP": "1",
            "RUSTFLAGS": " ".join(self.flags),
            # Some tests let a thread panic, and wait for the effect. Instrumented code can need
            # longer for the backtrace than they wait.
            "RUST_BACKTRACE": "0",
            "ASAN_OPTIONS": joined(options),
            "TSAN_OPTIONS": joined(options | {"detect_leaks": 0} | thread),
            # More cases find faults of the file format, but none of memory.
            **SMALL_AMOUNTS,
        }


def joined(options: Mapping[str, object]) -> str:
    """Formats options for a sanitizer's runtime."""
    return ":".join(f"{name}={value}" for name, value in options.items())


def output_of(command: Command) -> str:
    """Returns the output of a command, or nothing if it fails."""
    try:
        done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    except FileNotFoundError:
        return ""
    return done.stdout.strip() if done.returncode == 0 else ""


def find_tools(sanitizer: str) -> Tools:
    """Returns the tools, or ends the program with a text that says what is missing."""
    version = output_of(["rustc", "-vV"])
    found = re.search(r"(?m)^LLVM version: (\d+)", version)
    llvm = found[1] if found else "?"
    for clang in filter(None, (os.environ.get("CLANG"), f"clang-{llvm}", "clang")):
        if output_of([clang, "-dumpversion"]).partition(".")[0] == llvm:
            tools = Tools(sanitizer, clang, version.splitlines()[0])
            if Path(tools.runtime).is_file() and Path(tools.symbolizer).is_file():
                return tools
    sys.exit(MISSING.format(llvm))


def run(
    command: Command, log: Path, environment: Mapping[str, str], directory: Path = ROOT
) -> tuple[int, str]:
    """Runs a command with its output in a file. Returns its status and output."""
    print("+ " + " ".join(map(str, command)), flush=True)
    with log.open("w", encoding="utf-8") as out:
        done = subprocess.run(
            command, cwd=directory, env=environment, stdout=out, stderr=out, check=False
        )
    return done.returncode, log.read_text(encoding="utf-8", errors="replace")


def build(command: Command, log: Path, environment: Mapping[str, str]) -> None:
    """Runs a command and ends the program if it fails."""
    status, text = run(command, log, environment)
    if status != 0:
        print("\n".join(text.splitlines()[-60:]))
        sys.exit(f"{command[0]} failed: all of it is in {log}")


def check_that_defects_are_reported(tools: Tools, part: str) -> None:
    """Checks that a run without reports means something: the sanitizer must report a known
    defect."""
    work = tools.directory / "defects" / part
    shutil.rmtree(work, ignore_errors=True)
    work.mkdir(parents=True)
    environment = tools.environment(work / "unused")
    rustc = ["rustc", "--edition=2024", "-g", "--target", TRIPLE]
    # The compiler's own standard library is enough for these programs.
    rustc += [*tools.flags, "-Cunsafe-allow-abi-mismatch=sanitizer", HERE / "defect.rs"]
    kind = DEFECTS[tools.sanitizer]
    ways = []
    if part in IN_RUST:
        build([*rustc, "-o", work / "defect"], work / "build.log", environment)
        ways = [[work / "defect"]]
    else:
        library = work / "libdefect.so"
        build([*rustc, "--crate-type=cdylib", "-o", library], work / "build.log", environment)
    if part == "c":
        program = [tools.clang, "-std=gnu23", f"-fsanitize={tools.sanitizer}", "-g", "-pthread"]
        program += [HERE / "defect.c", library, f"-Wl,-rpath,{work}", "-o", work / "defect"]
        build(program, work / "build-c.log", environment)
        ways = [[work / "defect", "c"], [work / "defect", "rust"]]
    if part == "python":
        call = "import ctypes, sys; ctypes.CDLL(sys.argv[1]).defect(int(sys.argv[2]))"
        ways = [[venv_python(), "-c", call, library]]
    for number, way in enumerate(ways):
        reports = work / f"report-{number}"
        environment = part_environment(tools, part, reports)
        sound, _ = run([*way, "0"], work / "sound.log", environment)
        if sound != 0 or list(work.glob(f"{reports.name}*")):
            sys.exit(f"{way[0]} without a defect ends with {sound}: see {work}")
        status, _ = run([*way, str(kind)], work / "defect.log", environment)
        texts = [path.read_text(errors="replace") for path in work.glob(f"{reports.name}*")]
        if status != 66 or not any(map(EXPECTED[tools.sanitizer].search, texts)):
            sys.exit(f"a defect goes unreported by {way[0]}, which ends with {status}: see {work}")


def part_environment(tools: Tools, part: str, reports: Path) -> dict[str, str]:
    """The environment for the programs of a part."""
    environment = tools.environment(reports)
    if part in IN_RUST:
        # `make leaks` looks for leaks in these tests, and knows the intended ones.
        environment["ASAN_OPTIONS"] += ":detect_leaks=0"
    if part == "python":
        # The interpreter is not instrumented, and keeps objects until it ends.
        environment["ASAN_OPTIONS"] += ":detect_leaks=0"
        # Some programs end with an open store, whose finished threads are not joined yet.
        environment["TSAN_OPTIONS"] += ":report_thread_leaks=0"
        # Some programs limit their memory, and expect the error OUT_OF_MEMORY.
        for options in ("ASAN_OPTIONS", "TSAN_OPTIONS"):
            environment[options] += ":allocator_may_return_null=1"
        environment["LD_PRELOAD"] = f"{tools.runtime}:{tools.initializer()}"
        environment["PYTHONMALLOC"] = "malloc"
    return environment


def check_that_it_is_instrumented(tools: Tools, library: Path) -> None:
    """Checks that the engine in a library calls the sanitizer."""
    symbols = output_of(["nm", "-D", "--undefined-only", library])
    wanted = {"address": "__asan_report_load8", "thread": "__tsan_read8"}[tools.sanitizer]
    if wanted not in symbols:
        sys.exit(f"{library} is not instrumented")


def rust_part(tools: Tools, work: Path, tests: Sequence[Test]) -> tuple[int, int]:
    """Runs each test in Rust in its own process. Returns how many passed and failed."""
    environment = part_environment(tools, "rust", work / "report")
    with ThreadPoolExecutor(TESTS_PER_CORE * (os.cpu_count() or 1)) as pool:
        results = list(pool.map(lambda test: execute(test, environment), tests))
    results.sort(key=lambda result: -result.seconds)
    times = [f"{result.seconds:8.1f} s  {result.test.name}\n" for result in results]
    (work / "times.log").write_text("".join(times), encoding="utf-8")
    failed = [result for result in results if not result.passed]
    for result in failed:
        print(f"FAILED {result.test.name}: {result.output}", flush=True)
    return len(results) - len(failed), len(failed)


def c_part(tools: Tools, work: Path, only: str) -> tuple[int, int]:
    """Runs the tests and examples in C. Returns how many steps passed and failed."""
    environment = part_environment(tools, "c", work / "report")
    check_that_it_is_instrumented(tools, tools.libraries / "libcairnlog.so")
    environment |= {
        "BUILD_DIR": str(tools.libraries),
        "SANITIZER": tools.sanitizer,
        "CC": tools.clang,
        "ONLY": only,
    }
    status, text = run(["tests/languages/c/run.sh"], work / "tests.log", environment)
    result = re.search(r"(?m)^c: (\d+) passed, (\d+) failed", text)
    passed, failed = (int(result[1]), int(result[2])) if result else (0, 1)
    return passed, failed or int(status != 0)


def python_part(tools: Tools, work: Path, only: str) -> tuple[int, int]:
    """Runs the tests in Python. Returns how many passed and failed."""
    library = tools.libraries / "lib_native.so"
    check_that_it_is_instrumented(tools, library)
    package = work / "package" / "cairnlog"
    shutil.rmtree(work / "package", ignore_errors=True)
    shutil.copytree(ROOT / "python/cairnlog", package, ignore=shutil.ignore_patterns("_native*.so"))
    shutil.copy(library, package / "_native.abi3.so")
    environment = part_environment(tools, "python", work / "report")
    environment["PYTHONPATH"] = str(package.parent)
    line = [venv_python(), "-m", "pytest", "-q", "-p", "no:cacheprovider"]
    line += ["-c", ROOT / "python/pyproject.toml", ROOT / "python/tests"]
    line += ["-k", only] if only else []
    if tools.sanitizer == "thread":
        line += ["--deselect", USES_ALL_MAPPINGS]
    status, text = run(line, work / "tests.log", environment, directory=work)
    counts = {word: int(count) for count, word in re.findall(r"(\d+) (passed|failed|error)", text)}
    failed = counts.get("failed", 0) + counts.get("error", 0)
    return counts.get("passed", 0), failed or int(status != 0)


def venv_python() -> Path:
    """The interpreter for the tests in Python."""
    venv = Path(os.environ.get("CAIRNLOG_VENV", ROOT / "target/venv"))
    return venv / "bin" / "python"


def part_of(test: Test) -> str:
    """Returns the part that runs a test in Rust."""
    if test.name.startswith("core/store/"):
        return "store"
    if test.name.startswith("cli/"):
        return "tool"
    return "rust"


def chosen(tests: Sequence[Test], part: str, given: argparse.Namespace) -> list[Test]:
    """Returns the tests in Rust that the user wants. A name also finds slow ones."""
    named = [test for test in tests if given.only in test.name]
    named = [test for test in named if not test.name.startswith(NOT_RUN)]
    named = [test for test in named if part_of(test) == part]
    if given.all or given.only:
        return named
    return [test for test in named if not is_slow(test)]


def run_part(tools: Tools, part: str, given: argparse.Namespace) -> dict[str, int]:
    """Runs the tests of a part, and returns their results."""
    work = tools.directory / part
    shutil.rmtree(work, ignore_errors=True)
    work.mkdir(parents=True)
    check_that_defects_are_reported(tools, part)
    tests = tools.build_all()
    started = time.monotonic()
    if part in IN_RUST:
        passed, failed = rust_part(tools, work, chosen(tests, part, given))
    elif part == "c":
        passed, failed = c_part(tools, work, given.only)
    else:
        passed, failed = python_part(tools, work, given.only)
    texts = [path.read_text(errors="replace") for path in sorted(work.glob("report*"))]
    reports = [line for text in texts for line in REPORT.findall(text)]
    if failed or texts:
        print("\n".join(text[:6000] for text in texts[:5]))
        print(f"{tools.sanitizer}, {part}: output and reports are in {work}", flush=True)
    figures = {
        "passed": passed,
        "failed": failed,
        # If a program was killed while it wrote a report, the report may lack the line that REPORT
        # finds.
        "reports": max(len(reports), len(texts)),
        "seconds": round(time.monotonic() - started),
    }
    print(f"{tools.sanitizer}, {part}: {json.dumps(figures)}", flush=True)
    return figures


def main() -> int:
    parts = (*IN_RUST, "c", "python")
    pieces = [f"{sanitizer}-{part}" for sanitizer in DEFECTS for part in parts]
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("pieces", nargs="*", metavar="PIECE", help="default: " + " ".join(pieces))
    parser.add_argument("--all", action="store_true", help="adds the slow tests in Rust")
    parser.add_argument("--only", default="", help="runs the tests whose names contain this text")
    parser.add_argument("--find-tools", action="store_true", help="only looks for the compilers")
    given = parser.parse_args()
    if unknown := set(given.pieces) - set(pieces):
        parser.error(f"there is no piece {unknown.pop()}; the pieces are {' '.join(pieces)}")
    if given.find_tools:
        find_tools("address")
        return 0
    status = 0
    for piece in given.pieces or pieces:
        sanitizer, part = piece.split("-")
        tools = find_tools(sanitizer)
        figures = run_part(tools, part, given)
        machine = f"{platform.machine()}, {os.cpu_count()} processors"
        report = {"machine": machine, "compiler": tools.compiler, **figures}
        (TARGET / f"{piece}.json").write_text(json.dumps(report, indent=2) + "\n", "utf-8")
        if figures["failed"] or figures["reports"] or not figures["passed"]:
            status = 1
    return status


if __name__ == "__main__":
    sys.exit(main())
