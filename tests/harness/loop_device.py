"""Gives a test a real file system on a device of its own, which no other program writes to.

SPDX-License-Identifier: Apache-2.0
"""

from __future__ import annotations

import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

# Otherwise the kernel would write the tables of inodes while a test counts.
_EXT4 = ["mkfs.ext4", "-q", "-b", "4096", "-m", "0", "-N", "2048", "-E", "lazy_itable_init=0"]
FILE_SYSTEMS = {
    "ext4": _EXT4,
    "ext4-without-journal": [*_EXT4, "-O", "^has_journal"],
    "xfs": ["mkfs.xfs", "-q"],
}
_SECTOR_BYTES = 512


class NoLoopDevice(Exception):
    """The machine lacks the right to mount, loop devices, or this file system."""


@contextmanager
def loop_file_system(directory: Path, kind: str, mib: int) -> Iterator[None]:
    """Mounts a new file system at a new directory."""
    directory.mkdir(parents=True)
    image = directory.with_suffix(".image")
    try:
        image.touch()
        os.truncate(image, mib << 20)
        subprocess.run([*FILE_SYSTEMS[kind], image], check=True, capture_output=True)
        subprocess.run(["mount", "-o", "loop", image, directory], check=True, capture_output=True)
    except (OSError, subprocess.CalledProcessError) as error:
        raise NoLoopDevice(f"{kind} cannot be mounted on a loop device: {error}") from error
    finally:
        image.unlink()
    try:
        yield
    finally:
        subprocess.run(["umount", "--lazy", directory], check=True, capture_output=True)


def device_bytes(directory: Path) -> int:
    """How much was written to the device of a directory so far."""
    device = directory.stat().st_dev
    counters = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat").read_text()
    return int(counters.split()[6]) * _SECTOR_BYTES
