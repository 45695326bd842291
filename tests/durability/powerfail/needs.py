"""Finds out what the machine lacks for `make powerfail`.

SPDX-License-Identifier: Apache-2.0
"""

import os
import shutil
import subprocess

from durability.powerfail.machine import FILE_SYSTEMS
from harness.systems import USES_LINUX

_PACKAGES = {
    "mount": "util-linux",
    "unshare": "util-linux",
    **{f"mkfs.{file_system.name}": file_system.package for file_system in FILE_SYSTEMS},
}
_DEVICES = {"/dev/fuse": "FUSE", "/dev/loop-control": "loop devices"}


def missing() -> list[str]:
    """Returns a sentence for each thing that is missing."""
    return [f"power failures below real file systems need {thing}" for thing in _missing_things()]


def _missing_things() -> list[str]:
    if not USES_LINUX:
        return ["Linux"]
    if os.geteuid() != 0:
        return ["root, to mount them"]
    things = [
        f"{program}, from the package {package}"
        for program, package in _PACKAGES.items()
        if not shutil.which(program)
    ]
    things += [
        f"{feature}: {device} cannot be opened"
        for device, feature in _DEVICES.items()
        if not _can_open(device)
    ]
    if not os.path.exists("/usr/include/sqlite3.h"):
        things.append("sqlite3.h, from the package libsqlite3-dev")
    if shutil.which("unshare") and not _can_mount():
        things.append("the right to mount (CAP_SYS_ADMIN)")
    return things


def _can_open(device: str) -> bool:
    try:
        os.close(os.open(device, os.O_RDWR))
    except OSError:
        return False
    return True


def _can_mount() -> bool:
    probe = subprocess.run(["unshare", "--mount", "true"], capture_output=True, check=False)
    return probe.returncode == 0
