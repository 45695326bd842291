"""Shows the main job of cairnlog on real input.

    python3 tests/project/demo/demo.py [--file FILE]

Builds the tool and stores the lines of a text durably. Kills the writer halfway, opens the store
again, and shows that no acknowledged line is lost. Then reads the same store from C, Python and
Java, and consumes it in a group that loses a member. Also runs the first program of each
language's guide. `make demo` runs this program.
"""

import argparse
import contextlib
import hashlib
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
sys.path.insert(0, str(ROOT / "tests"))

from harness.build_outputs import (  # noqa: E402
    BUILD_VARIABLES,
    JAVAC,
    c_program,
    java_classes,
    java_program,
)
from harness.progress import Progress  # noqa: E402
from harness.systems import shared_library  # noqa: E402

PROGRAMS = ROOT / "tests" / "languages"
TARGET = ROOT / "target"
DEBUG = TARGET / "debug"
TOOL = DEBUG / "cairnlog"
WORK = TARGET / "demo"
STORE = WORK / "store"
TOPIC = "lines"
QUEUES = 4
# Into a pipe, the demo prints what it is doing if it has said nothing for so long.
LONGEST_SILENCE_S = 20
FIRST_RUN = "compiling for some minutes: the engine, the tool and their dependencies"


def run(
    arguments: list[str | Path], environment: Mapping[str, str] | None = None
) -> subprocess.CompletedProcess[bytes]:
    """Runs a command. If it fails, prints its output and ends the demo."""
    variables = {**os.environ, **(environment or {})}
    done = subprocess.run(arguments, capture_output=True, env=variables, check=False)
    if done.returncode != 0:
        sys.stderr.buffer.write(done.stdout + done.stderr)
        sys.exit(f"demo: failed: {' '.join(map(str, arguments))}")
    return done


def left_out() -> list[str]:
    """Why Java cannot take part. Empty if it can. tests/harness/needs.sh wrote the file."""
    return [line.partition("|")[2] for line in (TARGET / "missing").read_text().splitlines()]


def build(progress: Progress, what: str, *targets: str) -> None:
    """Runs cargo, and shows its progress. `make test` uses the same build."""
    progress.running(what)
    variables = {"CARGO_TERM_PROGRESS_WHEN": "always", "CARGO_TERM_PROGRESS_WIDTH": "80"}
    cargo = subprocess.Popen(
        [os.environ.get("CARGO", "cargo"), "build-tested", *targets],
        cwd=ROOT,
        env={**os.environ, **BUILD_VARIABLES, **variables, "CARGO_TARGET_DIR": str(TARGET)},
        stderr=subprocess.PIPE,
        text=True,
    )
    assert cargo.stderr is not None
    lines = []
    # Python treats the carriage returns of cargo's progress bar as line ends.
    for line in cargo.stderr:
        lines.append(line)
        if done := re.search(r"Building .* (\d+)/(\d+)", line):
            progress.running(f"{what}: {done[1]} of {done[2]} crates")
    if cargo.wait() != 0:
        sys.exit("".join(line for line in lines if "Building [" not in line) + "demo: cargo failed")


# --- Input ------------------------------------------------------------------------------------


def source_lines() -> Iterator[bytes]:
    """Every line of the engine's source code."""
    for path in sorted((ROOT / "core" / "src").rglob("*.rs")):
        yield from path.read_bytes().split(b"\n")


def make_input(file: str | None) -> list[bytes]:
    """The lines to store, without empty ones, because a message must have a body."""
    source = Path(file).read_bytes().split(b"\n") if file else source_lines()
    lines = [line for line in source if line.strip() and len(line) <= 1 << 20]
    if len(lines) < 2:
        sys.exit("demo: the input has fewer than two lines that are not empty")
    (WORK / "input.txt").write_bytes(b"\n".join(lines) + b"\n")
    return lines


# --- Store and kill ---------------------------------------------------------------------------


@dataclass(frozen=True)
class Ack:
    """One acknowledgement: the number of the line, and the position of its message."""

    line: int
    physical_offset: int
    queue_id: int
    queue_offset: int


def read_acks(path: Path) -> list[Ack]:
    """The acknowledgements written so far, without an incomplete last line."""
    content = path.read_bytes() if path.exists() else b""
    whole = content[: content.rfind(b"\n") + 1]
    return [Ack(*map(int, line.split())) for line in whole.splitlines()]


def append(source: Path, acks: Path, kill_after: int | None) -> bool:
    """Appends the lines of a file. Returns true if the writer was killed before the end."""
    # By default, an append fails if a busy machine takes more than 5 seconds for its sync.
    conf = WORK / "patient.conf"
    conf.write_text("sync_flush_timeout_ms=10min\n")
    command: list[str | Path] = [TOOL, "append", STORE, "-t", TOPIC, "--queues", str(QUEUES)]
    command += ["--flush", "sync", "--inflight", "32", "--segment-size", "1M"]
    command += ["--conf", conf, "--acks", acks, source]
    writer = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    while kill_after is not None and writer.poll() is None:
        if acks.exists() and acks.read_bytes().count(b"\n") >= kill_after:
            writer.send_signal(signal.SIGKILL)
            break
        time.sleep(0.002)
    _, errors = writer.communicate()
    if writer.returncode == -signal.SIGKILL:
        return True
    if writer.returncode != 0:
        sys.exit(f"demo: the writer failed: {errors.decode()}")
    return False


# --- Check ------------------------------------------------------------------------------------


def records() -> list[dict[str, object]]:
    """Every record of the log, as `cairnlog inspect` shows it."""
    shown = run([TOOL, "inspect", STORE, "records", "--json"]).stdout
    entries = [json.loads(line) for line in shown.splitlines()]
    return [entry for entry in entries if not entry.get("blank")]


def check_acknowledged(lines: list[bytes], acks: list[Ack], found: list[dict[str, object]]) -> None:
    """Checks that every acknowledged line is in the log, at the acknowledged position."""
    at = {record["physical_offset"]: record for record in found}
    for ack in acks:
        record = at.get(ack.physical_offset)
        expected = hashlib.sha256(lines[ack.line - 1]).hexdigest()
        place = (ack.queue_id, ack.queue_offset)
        if record is None:
            sys.exit(f"demo: LOST: line {ack.line} was acknowledged at {ack.physical_offset}")
        if (record["queue_id"], record["queue_offset"]) != place:
            sys.exit(f"demo: line {ack.line} has moved to another place in its queue")
        if record["body_sha256"] != expected:
            sys.exit(f"demo: WRONG BYTES at {ack.physical_offset} (line {ack.line})")


def check_prefix(lines: list[bytes], found: list[dict[str, object]]) -> None:
    """Checks that the log has the first lines of the input, in order and each once."""
    for number, (record, line) in enumerate(zip(found, lines, strict=False), start=1):
        if record["body_sha256"] != hashlib.sha256(line).hexdigest():
            sys.exit(f"demo: record {number} is not line {number}")
    if len(found) > len(lines):
        sys.exit("demo: the log holds more records than the input has lines")


def main_job(progress: Progress, lines: list[bytes]) -> None:
    """Stores the lines, kills the writer halfway, recovers, and reads everything back."""
    progress.running("storing")
    killed = append(WORK / "input.txt", WORK / "acks.txt", kill_after=len(lines) // 2)
    acks = read_acks(WORK / "acks.txt")
    progress.say(f"stored {len(acks):,} of {len(lines):,} lines, each synced to the disk")
    progress.say("killed the writer with SIGKILL" if killed else "the writer ended by itself")

    report = json.loads(run([TOOL, "recover", STORE, "--json"]).stdout.splitlines()[-1])
    found = records()
    check_acknowledged(lines, acks, found)
    check_prefix(lines, found)
    progress.say(
        f"recovered the store in {report['duration_ms']:.0f} ms: all {len(acks):,} "
        f"acknowledged lines are there, and {len(found) - len(acks)} that were stored "
        "but not yet acknowledged"
    )

    if rest := lines[len(found) :]:
        (WORK / "rest.txt").write_bytes(b"\n".join(rest) + b"\n")
        append(WORK / "rest.txt", WORK / "rest-acks.txt", kill_after=None)
        more = [
            Ack(ack.line + len(found), ack.physical_offset, ack.queue_id, ack.queue_offset)
            for ack in read_acks(WORK / "rest-acks.txt")
        ]
        if len(more) != len(rest):
            sys.exit(f"demo: {len(rest)} lines went in, {len(more)} were acknowledged")
        check_acknowledged(lines, more, records())
        progress.say(f"a second writer stored the other {len(rest):,} lines")
    run([TOOL, "verify", STORE])
    progress.say("verified the store: no findings")
    bodies = run([TOOL, "cat", STORE]).stdout
    check_equal("the tool", bodies, lines)
    progress.say(f"read back all {len(lines):,} lines, equal to the input")


# --- Other languages --------------------------------------------------------------------------


def check_equal(reader: str, bodies: bytes, lines: list[bytes]) -> None:
    if bodies != b"\n".join(lines) + b"\n":
        sys.exit(f"demo: {reader} read something else than what was stored")


def read_in_c() -> bytes:
    return run([*c_program(PROGRAMS / "write.c", WORK), STORE]).stdout


def python_package() -> dict[str, str]:
    """Assembles the package. Returns the environment in which Python finds it."""
    package = WORK / "python" / "cairnlog"
    shutil.copytree(
        ROOT / "python" / "cairnlog", package, ignore=shutil.ignore_patterns("_native*.so")
    )
    # The name of an extension ends with .so on macOS, too.
    shutil.copy(DEBUG / shared_library("_native"), package / "_native.abi3.so")
    return {"PYTHONPATH": str(package.parent)}


def read_in_java() -> bytes:
    return run([*java_program(PROGRAMS / "Write.java", WORK), STORE]).stdout


def consume(progress: Progress, package: dict[str, str]) -> None:
    """Consumes everything with two members of a group, one of which dies. Then consumes a delayed
    message."""
    found = {record["physical_offset"] for record in records()}
    script = ROOT / "tests" / "project" / "demo" / "consume_group.py"
    printed = run([sys.executable, script, STORE, TOPIC, str(len(found))], package).stdout
    outcome = json.loads(printed.splitlines()[-1])
    consumed = json.loads((WORK / "consumed.json").read_text())
    if set(consumed) != found:
        sys.exit(f"demo: {len(found - set(consumed))} messages were not consumed")
    if outcome["delayed_arrived"] != ["in a second"] or outcome["delayed_after_ms"] < 990:
        sys.exit(f"demo: the delayed message did not come as it should: {outcome}")
    first, second = outcome["consumed"]
    progress.say(
        f"two workers of a group processed {first:,} and {second:,} lines; one died with "
        f"{outcome['left_in_hand']} unfinished, which the other got"
    )
    progress.say(f"a message with a delay of 1 s came after {outcome['delayed_after_ms']} ms")
    groups = run([TOOL, "groups", STORE, "--json"]).stdout.splitlines()
    if not groups or any(json.loads(line)["lag"] for line in groups):
        sys.exit("demo: the groups have not consumed everything")


# --- The first program of each guide ----------------------------------------------------------


def from_guide(language: str) -> str:
    """The first program of the manual in a language, as it is printed."""
    guide = (ROOT / "docs" / f"{language}.md").read_text(encoding="utf-8")
    return guide.partition(f"```{language}\n")[2].partition("```")[0]


def first_in_python() -> list[str]:
    return [sys.executable, "-c", from_guide("python")]


def first_in_c() -> list[str]:
    source = WORK / "first.c"
    source.write_text(from_guide("c"))
    return c_program(source, WORK)


def first_in_java() -> list[str]:
    """Compiles the program as a module that requires only cairnlog's. Returns its command."""
    sources = WORK / "first-sources"
    sources.mkdir()
    (sources / "module-info.java").write_text("module first { requires io.cairnlog; }\n")
    # A module has no unnamed package.
    (sources / "First.java").write_text("package first;\n" + from_guide("java"))
    module = WORK / "first-module"
    run([*JAVAC, "-p", java_classes(), "-d", module, *sources.iterdir()])
    native = f"-Dio.cairnlog.library.path={DEBUG / shared_library('cairnlog_jni')}"
    java = ["java", "--enable-native-access=io.cairnlog", native]
    module_path = f"{java_classes()}{os.pathsep}{module}"
    return [*java, "--module-path", module_path, "--module", "first/first.First"]


def run_first_program(
    progress: Progress,
    language: str,
    command: list[str],
    environment: Mapping[str, str] | None = None,
) -> None:
    """Runs a program that appends and flushes with the defaults, on a new store."""
    shutil.rmtree(WORK / "events", ignore_errors=True)
    with contextlib.chdir(WORK):
        printed = run([*command], environment).stdout.decode()
    stored = run([TOOL, "cat", WORK / "events"]).stdout.decode()
    if not stored or stored != printed:
        sys.exit(f"demo: the program in {language} stored {stored!r}, and printed {printed!r}")
    progress.say(f"the manual's first program in {language}: {stored.strip()}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--file", help="a text file; default: the engine's source code")
    file = parser.parse_args().file
    shutil.rmtree(WORK, ignore_errors=True)
    WORK.mkdir(parents=True)
    os.environ["CAIRNLOG_TARGET"] = str(DEBUG)
    lines = make_input(file)
    with Progress(longest_silence_s=LONGEST_SILENCE_S) as progress:
        if not TOOL.exists():
            progress.say(FIRST_RUN)
        build(progress, "building the tool", "--bin", "cairnlog")
        main_job(progress, lines)

        progress.say("the main job is done. Now the same store from C, Python and Java:")
        build(progress, "building the libraries", "--lib")
        check_equal("C", read_in_c(), lines)
        progress.say(f"C read all {len(lines):,} lines")
        package = python_package()
        bodies = run([sys.executable, PROGRAMS / "write.py", STORE], package).stdout
        check_equal("Python", bodies, lines)
        progress.say(f"Python read all {len(lines):,} lines")
        if not left_out():
            check_equal("Java", read_in_java(), lines)
            progress.say(f"Java read all {len(lines):,} lines")
        run_first_program(progress, "Python", first_in_python(), package)
        run_first_program(progress, "C", first_in_c())
        if not left_out():
            run_first_program(progress, "Java (module path)", first_in_java())
        progress.running("consuming in a group")
        consume(progress, package)
        run([TOOL, "verify", STORE])
        for reason in left_out():
            progress.say(f"left out: {reason}")
        progress.say("done: nothing that was acknowledged is lost")
    tool, store = TOOL.relative_to(ROOT), STORE.relative_to(ROOT)
    print(
        f"\nLook at the store:  {tool} topics {store}\n"
        f"Read some of it:    {tool} cat {store} -t {TOPIC} | head\n"
        "This tool is built for tests. `make build` makes the fast one in target/release."
    )


if __name__ == "__main__":
    main()
