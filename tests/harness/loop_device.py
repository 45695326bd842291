"""Gives a test a real file system on a device of its own, which no other program writes to.

SPDX-License-Identifier: Apache-2.0
"""

import ctypes
import fcntl
import os
import struct
import subprocess
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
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
_CLONE_NEWNS = 0x20000
_FS_IOC_SHUTDOWN = 0x8004587D
_WITHOUT_ANY_FLUSH = 2


class NoLoopDevice(Exception):
    """The machine lacks the right to mount, loop devices, or this file system."""


def make_file_system(image: Path, kind: str, mib: int) -> None:
    """Creates a sparse file with an empty file system."""
    image.touch()
    os.truncate(image, mib << 20)
    _prepare(kind, *FILE_SYSTEMS[kind], image)


@contextmanager
def loop_file_system(directory: Path, kind: str, mib: int) -> Iterator[None]:
    """Mounts a new file system at a new directory."""
    directory.mkdir(parents=True)
    image = directory.with_suffix(".image")
    try:
        make_file_system(image, kind, mib)
        _prepare(kind, "mount", "-o", "loop", image, directory)
    finally:
        image.unlink()
    try:
        yield
    finally:
        subprocess.run(["umount", "--lazy", directory], check=True, capture_output=True)


@contextmanager
def loop_device(image: Path) -> Iterator[Path]:
    """Gives a loop device with the content of a file. It stays attached between its mounts."""
    device = _prepare(image.name, "losetup", "--find", "--show", image).strip()
    try:
        yield Path(device)
    finally:
        subprocess.run(["losetup", "--detach", device], check=True, capture_output=True)


@contextmanager
def mounted(device: Path, directory: Path) -> Iterator[None]:
    """Mounts a device for the time of the block. No file on it may be open at the end."""
    subprocess.run(["mount", device, directory], check=True)
    try:
        yield
    finally:
        subprocess.run(["umount", directory], check=True)


def with_private_mounts(work: Callable[[], None]) -> None:
    """Calls a function on a thread with its own mount namespace.

    Otherwise a new namespace of another test could copy a mount, and so keep its page cache.
    """

    def enter_and_work() -> None:
        if ctypes.CDLL(None, use_errno=True).unshare(_CLONE_NEWNS) != 0:
            raise NoLoopDevice(f"there is no mount namespace: {os.strerror(ctypes.get_errno())}")
        subprocess.run(["mount", "--make-rprivate", "/"], check=True)
        work()

    with ThreadPoolExecutor(max_workers=1) as thread:
        thread.submit(enter_and_work).result()


def shut_down(directory: Path) -> None:
    """Stops a file system as if its device were gone. It writes nothing more."""
    root = os.open(directory, os.O_RDONLY)
    try:
        fcntl.ioctl(root, _FS_IOC_SHUTDOWN, struct.pack("I", _WITHOUT_ANY_FLUSH))
    finally:
        os.close(root)


def device_bytes(directory: Path) -> int:
    """How much was written to the device of a directory so far."""
    device = directory.stat().st_dev
    counters = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat").read_text()
    return int(counters.split()[6]) * _SECTOR_BYTES


def _prepare(subject: str, *command: str | Path) -> str:
    """Runs a command that fails if the machine lacks something. Returns its output."""
    try:
        return subprocess.run(command, check=True, capture_output=True, text=True).stdout
    except (OSError, subprocess.CalledProcessError) as error:
        raise NoLoopDevice(f"{subject} cannot be mounted on a loop device: {error}") from error
