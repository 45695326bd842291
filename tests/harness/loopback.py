"""Runs a program in its own network, which has only the loopback interface.

    python3 tests/harness/loopback.py COMMAND...

A stock RocketMQ store listens on every address, whatever its options say, and a broker opens more
ports. In a new network namespace, no other machine can reach them. Root can create one. Other users
can do this inside a user namespace if the system allows it.

SPDX-License-Identifier: Apache-2.0
"""

import ctypes
import fcntl
import os
import socket
import struct
import subprocess
import sys
from collections.abc import Sequence
from functools import cache
from pathlib import Path

# From linux/sched.h, linux/sockios.h and linux/if.h.
_NEW_USER, _NEW_NETWORK = 0x10000000, 0x40000000
_GET_FLAGS, _SET_FLAGS, _UP = 0x8913, 0x8914, 0x1


# Names the network of the process that set it.
_ALONE = "CAIRNLOG_ALONE"


def _network() -> str:
    return os.readlink("/proc/self/ns/net") if sys.platform == "linux" else ""


def alone(command: Sequence[str]) -> list[str]:
    """Returns the command that runs another one in such a network, in the same process. If this
    process has such a network already, the other one shares it."""
    if os.environ.get(_ALONE) == _network() != "":
        return [*command]
    return [sys.executable, __file__, *command]


@cache
def why_not() -> str | None:
    """Returns why this system does not allow such a network, or None if it does."""
    tried = subprocess.run(alone(["true"]), capture_output=True, text=True, check=False)
    return tried.stderr.strip() or None


def _leave_network() -> None:
    if sys.platform != "linux":
        sys.exit("a network of its own needs Linux")
    libc = ctypes.CDLL(None, use_errno=True)
    if libc.unshare(_NEW_NETWORK) == 0:
        return
    user, group = os.getuid(), os.getgid()
    if libc.unshare(_NEW_USER | _NEW_NETWORK) != 0:
        reason = os.strerror(ctypes.get_errno())
        sys.exit(f"stock RocketMQ needs a network of its own: run as root ({reason})")
    Path("/proc/self/setgroups").write_text("deny")
    Path("/proc/self/uid_map").write_text(f"{user} {user} 1")
    Path("/proc/self/gid_map").write_text(f"{group} {group} 1")


def _bring_loopback_up() -> None:
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as any_socket:
        answer = fcntl.ioctl(any_socket, _GET_FLAGS, struct.pack("16sH14x", b"lo", 0))
        flags = struct.unpack_from("H", answer, 16)[0] | _UP
        fcntl.ioctl(any_socket, _SET_FLAGS, struct.pack("16sH14x", b"lo", flags))


if __name__ == "__main__":
    _leave_network()
    _bring_loopback_up()
    os.environ[_ALONE] = _network()
    os.execvp(sys.argv[1], sys.argv[1:])
