"""The runtime of each piece of `make hosts`, and the variable that names it.

    PYTHONPATH=tests python3 -m languages.hosts.runtimes [PIECE]

As a program, it fails if something is missing for that piece or for any, and says what.

SPDX-License-Identifier: Apache-2.0
"""

import os
import shutil
import sys
from dataclasses import dataclass
from pathlib import Path

# The programs that pieces need besides their runtime, and their packages in Debian.
_FOR_JAVA = {
    "jlink": "openjdk-25-jdk",
    "mvn": "maven",
    "taskset": "util-linux",
    "systemd-analyze": "systemd",
}
_FOR_PYTHON = {"systemd-analyze": "systemd"}
_FOR_C = {"systemd-analyze": "systemd"}
_FOR_AARCH64 = {
    "qemu-system-aarch64": "qemu-system-arm",
    "aarch64-linux-gnu-gcc": "gcc-aarch64-linux-gnu libc6-dev-arm64-cross",
    "cpio": "cpio",
    "mkfs.ext4": "e2fsprogs",
}


@dataclass(frozen=True)
class Runtime:
    """A program or directory that the user names in a variable."""

    variable: str
    meaning: str
    files: tuple[str, ...] = ()
    """Patterns for the files that the directory must have. A program has none."""

    def is_there(self) -> bool:
        if not (value := os.environ.get(self.variable)):
            return False
        if not self.files:
            return shutil.which(value) is not None
        return all(any(Path(value).glob(pattern)) for pattern in self.files)

    def path(self) -> Path:
        value = os.environ[self.variable]
        return Path(shutil.which(value) or value).absolute()


def _kernel(variable: str, package: str) -> Runtime:
    meaning = f"a directory with the files of Debian's {package} and busybox-static for arm64"
    return Runtime(variable, meaning, ("boot/vmlinuz-*", "**/bin/busybox"))


RUNTIMES = {
    "python-free-threaded": Runtime("CPYTHON_FREE_THREADED", "a free-threaded CPython 3.15"),
    "aarch64-4k": _kernel("AARCH64_4K", "linux-image-*-arm64"),
    "aarch64-16k": _kernel("AARCH64_16K", "linux-image-*-arm64-16k"),
}
PIECES = ("java", "python", *RUNTIMES, "c")
_PROGRAMS = {"java": _FOR_JAVA, "python": _FOR_PYTHON, "c": _FOR_C, "aarch64": _FOR_AARCH64}


def missing_for(piece: str) -> list[str]:
    """Returns a line for each thing that the piece needs, and that is not there."""
    lines = [
        f"{program} is not installed: sudo apt-get install {packages}"
        for program, packages in _PROGRAMS[piece.partition("-")[0]].items()
        if not shutil.which(program)
    ]
    if (runtime := RUNTIMES.get(piece)) and not runtime.is_there():
        lines.append(f"{runtime.variable}=... must name {runtime.meaning}")
    return [f"hosts.{piece}: {line}" for line in lines]


def main() -> None:
    wanted = sys.argv[1:] or PIECES
    if unknown := [piece for piece in wanted if piece not in PIECES]:
        sys.exit(f"hosts has no piece {unknown[0]}; its pieces are {' '.join(PIECES)}")
    if lines := [line for piece in wanted for line in missing_for(piece)]:
        sys.exit("\n  ".join(["make hosts needs more; see tests/README.md#hosts", *lines]))


if __name__ == "__main__":
    main()
