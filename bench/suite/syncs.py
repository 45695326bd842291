"""Counts the syncs of a program by asking the system. A store may sync less than it says.

`perf` counts how often the file system syncs a file. This costs nothing. It includes `fdatasync`,
`fsync`, `msync` and writes to files opened with `O_SYNC`, also those by io_uring. Without `perf`,
`strace` counts the system calls. This slows the program down, so it is done in a separate short
run.
"""

import dataclasses
import json
import os
import pathlib
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Callable
from typing import Any

# The tracepoint for syncs of each file system type in /proc/self/mountinfo.
TRACEPOINTS = {
    "ext4": "ext4:ext4_sync_file_enter",
    "f2fs": "f2fs:f2fs_sync_file_enter",
    "btrfs": "btrfs:btrfs_sync_file",
}
CALLS = "fdatasync,fsync,msync"
# The length of a run that only counts syncs, in seconds.
BRIEF_SECONDS = 0.3
# The longest time of a run that names no other, in seconds.
TIMEOUT_SECONDS = 120

# The figures of one round.
Result = dict[str, Any]
# Returns the command for a run of this number of seconds.
Command = Callable[[float], list[str]]


@dataclasses.dataclass(frozen=True)
class Counter:
    """A way to count syncs."""

    name: str
    # The words before the name of the result file and the command.
    prefix: tuple[str, ...]
    parse: Callable[[str], int]
    # Whether counting does not slow down the command.
    free: bool

    def run(self, command: list[str]) -> tuple[Result, int]:
        """Runs a command. Returns the object that it prints, and the number of its syncs."""
        with tempfile.TemporaryDirectory() as directory:
            output = pathlib.Path(directory) / "syncs"
            result = printed([*self.prefix, str(output), "--", *command])
            return result, self.parse(output.read_text())


def printed(command: list[str], timeout_seconds: float | None = None) -> Result:
    """Runs a command and returns the object that it prints. If the command takes too long, this
    function kills it and all processes that it started."""
    with subprocess.Popen(
        command,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
        start_new_session=True,
    ) as running:
        try:
            output, errors = running.communicate(timeout=timeout_seconds or TIMEOUT_SECONDS)
        except BaseException:
            os.killpg(running.pid, signal.SIGKILL)
            raise
    if running.returncode != 0:
        raise subprocess.CalledProcessError(running.returncode, command, output, errors)
    try:
        result: Result = json.loads(output)
    except ValueError as error:
        # If a signal ended the command, perf still reports success.
        errors = errors.strip() or f"printed no figures, but {output!r}"
        raise subprocess.CalledProcessError(1, command, output, errors) from error
    return result


def perf_count(text: str) -> int:
    """Reads the output of `perf stat -x,`. The count is the first field of its line."""
    counts = [line.split(",")[0] for line in text.splitlines() if "_sync_file" in line]
    return sum(int(count) for count in counts)


def strace_count(text: str) -> int:
    """Reads the output of `strace -c`. The fourth field of a line is the number of calls."""
    lines = [line.split() for line in text.splitlines()]
    calls = [line for line in lines if line and line[-1] in CALLS.split(",")]
    return sum(int(line[3]) for line in calls)


def file_system(directory: pathlib.Path) -> str:
    """The type of the file system that a directory is on."""
    device = os.stat(directory).st_dev
    wanted = f"{os.major(device)}:{os.minor(device)}"
    try:
        lines = pathlib.Path("/proc/self/mountinfo").read_text(encoding="utf-8").splitlines()
    except OSError:
        return ""
    found = [line.split(" - ")[1].split()[0] for line in lines if line.split()[2] == wanted]
    return found[0] if found else ""


def counter(directory: pathlib.Path) -> Counter | None:
    """The best way to count syncs of files in this directory. None if no way works."""
    found = []
    prefix: tuple[str, ...]
    tracepoint = TRACEPOINTS.get(file_system(directory))
    if tracepoint and shutil.which("perf"):
        prefix = ("perf", "stat", "-x,", "-e", tracepoint, "-o")
        found.append(Counter("perf", prefix, perf_count, free=True))
    if shutil.which("strace"):
        prefix = ("strace", "-f", "--seccomp-bpf", "-c", "-e", f"trace={CALLS}", "-o")
        found.append(Counter("strace", prefix, strace_count, free=False))
    return next((way for way in found if works(way, directory)), None)


def works(way: Counter, directory: pathlib.Path) -> bool:
    """Whether this way counts one sync as one."""
    program = ["sh", "-c", 'dd if=/dev/zero of="$0" bs=1 count=1 conv=fdatasync && echo 1']
    try:
        with tempfile.NamedTemporaryFile(dir=directory) as file:
            return way.run([*program, file.name])[1] == 1
    except OSError, subprocess.CalledProcessError, ValueError:
        return False


def measured(way: Counter | None, command: Command, seconds: float) -> Result:
    """Runs a command and returns the object that it prints. Adds the number of syncs as
    `counted_syncs`, and the number of records in the same run as `counted_records`. Both are
    missing if this machine cannot count syncs. They are also missing if counting needs a separate
    run and the appends do not wait for a sync."""
    if way is None:
        return printed(command(seconds))
    if way.free:
        result, syncs = way.run(command(seconds))
        return result | counted(result, syncs)
    result = printed(command(seconds))
    if result["mode"] != "sync":
        return result
    return result | counted(*way.run(command(BRIEF_SECONDS)))


def counted(result: Result, syncs: int) -> Result:
    """The syncs and records of the store in one run."""
    records = result.get("appended", result["messages"])
    return {"counted_syncs": syncs, "counted_records": records}


def per_record(rounds: list[Result]) -> float | None:
    """The number of syncs per record over all rounds. None if they were not counted."""
    if not all("counted_syncs" in result for result in rounds):
        return None
    syncs, records = (
        sum(result[name] for result in rounds) for name in ("counted_syncs", "counted_records")
    )
    return syncs / records
