"""Gives tests a temporary directory in memory, where a sync takes no time.

SPDX-License-Identifier: Apache-2.0
"""

import os
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from harness.systems import USES_LINUX

_MEMORY = "/dev/shm"
_MIN_FREE_BYTES = 4 << 30


def _has_room() -> bool:
    if not USES_LINUX or not os.access(_MEMORY, os.W_OK):
        return False
    found = os.statvfs(_MEMORY)
    # Tests also compile programs into their directories.
    return not found.f_flag & os.ST_NOEXEC and found.f_bavail * found.f_frsize >= _MIN_FREE_BYTES


def new_directory(*, on_disk: bool) -> Path:
    """Creates a temporary directory.

    The directory is in memory, unless `on_disk` is set, TMPDIR names a place, or /dev/shm is
    missing or too small, as in many containers. The path has no symbolic link, even if TMPDIR has
    one, as on macOS.
    """
    in_memory = not on_disk and "TMPDIR" not in os.environ and _has_room()
    name = tempfile.mkdtemp(prefix="cairnlog-", dir=_MEMORY if in_memory else None)
    # Some tests run the tool as another user, who needs access.
    os.chmod(name, 0o755)
    return Path(name).resolve()


def remove_directory(directory: Path) -> None:
    """Removes as much as it can, also below directories that a test has made read-only."""
    subprocess.run(["chmod", "-R", "u+rwX", directory], capture_output=True, check=False)
    shutil.rmtree(directory, ignore_errors=True)


@contextmanager
def scratch(*, on_disk: bool = False) -> Iterator[Path]:
    """Gives a directory from `new_directory`, and removes it afterwards."""
    directory = new_directory(on_disk=on_disk)
    try:
        yield directory
    finally:
        remove_directory(directory)
