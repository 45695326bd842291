"""Compares the instructions of appends and other operations, and the sizes of the libraries, with
saved counts.

    python3 bench/counts.py [--bless] [--binary FILE]

Callgrind counts the instructions, so the load and the speed of the machine do not change the
result. Only instructions of the program itself are counted. Those of the kernel and of the C
library are not, because the C library uses other instructions on other processors. The saved counts
are in `bench/counts.json`, with the share by which they may grow. `--bless` replaces them.
"""

import argparse
import collections
import json
import pathlib
import platform
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator

BENCH = pathlib.Path(__file__).resolve().parent
KEPT = BENCH / "counts.json"
BINARY = BENCH.parent / "target" / "release" / "cairnlog-counts"
# They are in the directory of the binary.
LIBRARIES = {"C": "libcairnlog.so", "Java": "libcairnlog_jni.so", "Python": "lib_native.so"}

MISSING = """valgrind is missing, and without it nobody sees when an append takes more instructions.
Install it: apt-get install valgrind, dnf install valgrind, or pacman -S valgrind."""
# The function whose instructions are counted, and the function that is called after it.
MEASURED = "cairnlog_counts::measured*"
REPORT = "cairnlog_counts::report*"
# The instructions in this function are counted, too. A thread of the store delivers jobs in it.
DELIVERING = "<cairnlog::*::ScheduleMessageService>::round"


def own_instructions(profile, binary):
    """The number of instructions of the program itself, from a file that callgrind wrote."""
    names, own, inclusive, total = {}, False, False, 0
    for line in profile.read_text(encoding="utf-8", errors="replace").splitlines():
        if line.startswith("ob="):
            number, _, name = line[3:].partition(" ")
            name = names.setdefault(number, name)
            own = pathlib.Path(name) == binary
        elif line.startswith("cob="):
            number, _, name = line[4:].partition(" ")
            names.setdefault(number, name)
        elif line.startswith("calls="):
            inclusive = True
        elif re.match(r"[+*-]?\d*\s+\d+$", line):
            # This line has the instructions inside the called function. That function has its own
            # lines.
            total += int(line.split()[1]) if own and not inclusive else 0
            inclusive = False
    return total


def count(binary):
    """The number of instructions of each operation, from the round with the fewest."""
    with tempfile.TemporaryDirectory(dir=binary.parent) as directory:
        directory = pathlib.Path(directory)
        (directory / "stores").mkdir()
        command = ["valgrind", "--tool=callgrind", f"--toggle-collect={MEASURED}"]
        command += [f"--dump-before={REPORT}", f"--callgrind-out-file={directory}/profile"]
        command += [f"--toggle-collect={DELIVERING}"]
        command += ["--quiet", str(binary), str(directory / "stores")]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        if done.returncode != 0:
            sys.exit(f"{' '.join(command)} failed:\n{done.stdout}{done.stderr}")
        counts = collections.defaultdict(list)
        for number, line in enumerate(done.stdout.splitlines(), start=1):
            name, repetitions = line.split("\t")
            own = own_instructions(directory / f"profile.{number}", binary)
            if own == 0:
                what = f"callgrind counted nothing for {name!r}"
                sys.exit(f"{what}: did {MEASURED} get another name?")
            counts[name].append(own // int(repetitions))
    return {name: min(rounds) for name, rounds in counts.items()}


def library_sizes(directory: pathlib.Path) -> dict[str, int]:
    """The number of bytes of each library."""
    return {
        f"the library for {language}": (directory / name).stat().st_size
        for language, name in LIBRARIES.items()
    }


def differences(
    saved: dict[str, int], counted: dict[str, int], growth: float, unit: str
) -> Iterator[str]:
    """One line for each count that is new, missing, or has grown by more than `growth`."""
    for name, now in counted.items():
        before = saved.get(name)
        if before is None:
            yield f"{name}: not counted before, {now} {unit} now"
        elif now > before * (1 + growth):
            percent = 100 * (now / before - 1) if before else 100
            yield f"{name}: grew from {before} to {now} {unit}, by {percent:.1f} %"
    for name in saved.keys() - counted.keys():
        yield f"{name}: is counted no more"


def main():
    """Counts the instructions and bytes, then compares or saves the counts."""
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--bless", action="store_true", help=f"write {KEPT.name} anew")
    parser.add_argument("--binary", type=pathlib.Path, default=BINARY)
    arguments = parser.parse_args()
    if shutil.which("valgrind") is None:
        sys.exit(MISSING)
    kept = json.loads(KEPT.read_text(encoding="utf-8"))
    if kept["processor"] != platform.machine() and not arguments.bless:
        sys.exit(f"{KEPT} has the counts of {kept['processor']}, this is {platform.machine()}")
    binary = arguments.binary.resolve()
    counted = {"instructions": count(binary), "bytes": library_sizes(binary.parent)}
    if arguments.bless:
        kept |= {"processor": platform.machine(), **counted}
        KEPT.write_text(json.dumps(kept, indent=2) + "\n", encoding="utf-8")
        return
    growth = kept["allowed_growth"]
    different = [
        line
        for unit, counts in counted.items()
        for line in differences(kept[unit], counts, growth, unit)
    ]
    if different:
        lines = "\n  ".join(different)
        sys.exit(
            f"a count may grow by {100 * growth:g} %:\n  {lines}\n"
            "`make counts-bless` keeps the new ones, if they are meant."
        )
    for unit, counts in counted.items():
        print(f"{len(counts)} counts of {unit} are within their limits")


if __name__ == "__main__":
    main()
