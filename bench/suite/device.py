"""Counts the bytes that the kernel writes to the device of a directory, for all processes."""

import os
import pathlib
import subprocess

# The kernel counts in this unit, whatever the size of the device's sectors.
SECTOR_BYTES = 512
WRITTEN_SECTORS_FIELD = 6


def counters(directory: pathlib.Path) -> pathlib.Path:
    device = directory.stat().st_dev
    return pathlib.Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat")


def is_counted(directory: pathlib.Path) -> bool:
    """False for a file system that names no block device, such as tmpfs, overlayfs or Btrfs."""
    return counters(directory).exists()


def sync(directory: pathlib.Path) -> None:
    """Writes all dirty pages of the file system."""
    subprocess.run(["sync", "-f", directory], check=True)


def written_bytes(directory: pathlib.Path) -> int:
    """Syncs the file system, and returns the count so far. It stays 0 unless `is_counted`."""
    sync(directory)
    if not is_counted(directory):
        return 0
    return int(counters(directory).read_text().split()[WRITTEN_SECTORS_FIELD]) * SECTOR_BYTES


def remarks(directory: pathlib.Path) -> list[str]:
    """Says so if the bytes cannot be counted."""
    if is_counted(directory):
        return []
    return [f"Bytes to the device are not counted, because {directory} has no block device."]
