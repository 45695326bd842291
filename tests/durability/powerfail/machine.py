"""A real file system on the recording disk, which can be mounted as after a reboot.

The process needs a mount namespace of its own, so that no other one sees its false boot ids.

SPDX-License-Identifier: Apache-2.0
"""

import subprocess
import uuid
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from durability.powerfail.disk import Disk
from durability.powerfail.fuse import Server

_DISK_BYTES = 2 << 30


@dataclass(frozen=True)
class FileSystem:
    name: str
    mkfs_options: tuple[str, ...]
    mount_option: str
    package: str
    """The package that has its mkfs."""


# With these options, neither mkfs nor the kernel writes zeros to large parts of the disk.
EXT4 = FileSystem(
    "ext4",
    ("-qF", "-b", "4096", "-N", "4096", "-O", "has_journal", "-E", "nodiscard,lazy_journal_init"),
    "noinit_itable",
    "e2fsprogs",
)
XFS = FileSystem("xfs", ("-qK",), "nouuid", "xfsprogs")
FILE_SYSTEMS = (EXT4, XFS)


class CannotMount(Exception):
    """The file system has refused the disk, so the store on it cannot be checked."""


class Machine:
    def __init__(self, file_system: FileSystem, directory: Path, *, same_boot: bool) -> None:
        self.disk = Disk(_DISK_BYTES)
        self._file_system = file_system
        self._mount_point = directory / "mounted"
        self._mount_point.mkdir()
        (directory / "fuse").mkdir()
        self._server = Server(self.disk, directory / "fuse")
        self.marks_path = self._server.marks_path
        self._boot_id = None if same_boot else directory / "boot_id"
        if self._boot_id:
            self._boot_id.touch()
            _run("mount", "--bind", self._boot_id, "/proc/sys/kernel/random/boot_id")
        _run(f"mkfs.{file_system.name}", *file_system.mkfs_options, self._server.new_disk_path())

    @contextmanager
    def started(self) -> Iterator[Path]:
        """Mounts the disk as it is now, with an empty page cache. Gives the mount point."""
        if self._boot_id:
            self._boot_id.write_text(f"{uuid.uuid4()}\n")
        options = ["-t", self._file_system.name, "-o", f"loop,{self._file_system.mount_option}"]
        command = ["mount", *options, str(self._server.new_disk_path()), str(self._mount_point)]
        mount = subprocess.run(command, capture_output=True, text=True, check=False)
        if mount.returncode != 0:
            raise CannotMount(mount.stderr.strip())
        try:
            yield self._mount_point
        finally:
            _run("umount", self._mount_point)


def _run(*command: str | Path) -> None:
    subprocess.run(command, check=True, stdout=subprocess.DEVNULL)
