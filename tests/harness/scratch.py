"""Gives tests a temporary directory in memory, where a sync takes no time.

SPDX-License-Identifier: Apache-2.0
"""

from __future__ import annotations

import os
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


@contextmanager
def scratch(*, on_disk: bool = False) -> Iterator[Path]:
    """Gives a new directory, and removes it afterwards.

    The directory is in memory, unless `on_disk` is set, TMPDIR names a place, or /dev/shm is
    missing or too small, as in many containers. The path has no symbolic link, even if TMPDIR has
    one, as on macOS.
    """
    in_memory = not on_disk and "TMPDIR" not in os.environ and _has_room()
    with tempfile.TemporaryDirectory(
        prefix="cairnlog-", dir=_MEMORY if in_memory else None, ignore_cleanup_errors=True
    ) as name:
        # Some tests run the tool as another user, who needs access.
        os.chmod(name, 0o755)
        yield Path(name).resolve()
