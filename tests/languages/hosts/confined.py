"""Runs a command as systemd does with `SystemCallFilter=`: a forbidden call kills the process.

    python3 tests/languages/hosts/confined.py FILTER COMMAND...

FILTER has calls and sets of calls, with commas between them. `~` before one takes it away, as in
`@system-service,~@privileged`. This needs systemd-analyze and libseccomp, but no running systemd.

SPDX-License-Identifier: Apache-2.0
"""

import ctypes
import os
import signal
import subprocess
import sys
from functools import cache

# The actions of seccomp(2).
ALLOW = 0x7FFF0000
KILL_PROCESS = 0x80000000


@cache
def _sets() -> dict[str, list[str]]:
    command = ["systemd-analyze", "syscall-filter"]
    listed = subprocess.run(command, capture_output=True, text=True, check=True).stdout
    paragraphs = (
        [line.strip() for line in paragraph.splitlines() if not line.lstrip().startswith("#")]
        for paragraph in listed.split("\n\n")
    )
    return {lines[0]: lines[1:] for lines in paragraphs if lines}


def calls_of(name: str) -> set[str]:
    """Returns the calls of one of systemd's sets. The name of a call stands for itself."""
    if not name.startswith("@"):
        return {name}
    return {call for member in _sets()[name] for call in calls_of(member)}


def allowed_by(names: list[str]) -> set[str]:
    allowed: set[str] = set()
    for name in names:
        allowed = allowed - calls_of(name[1:]) if name.startswith("~") else allowed | calls_of(name)
    return allowed


def confine(calls: set[str]) -> None:
    seccomp = ctypes.CDLL("libseccomp.so.2")
    seccomp.seccomp_init.restype = ctypes.c_void_p
    rules = ctypes.c_void_p(seccomp.seccomp_init(ctypes.c_uint32(KILL_PROCESS)))
    for call in calls:
        # As in systemd, a call that libseccomp does not know stays forbidden.
        number = seccomp.seccomp_syscall_resolve_name(call.encode())
        seccomp.seccomp_rule_add(rules, ALLOW, number, 0)
    if error := seccomp.seccomp_load(rules):
        sys.exit(f"confined.py: cannot set the filter: {os.strerror(-error)}")


def command_for(names: str = "@system-service") -> list[str]:
    """Returns the words that go before a command, to run it under a filter."""
    return [sys.executable, "-I", "-S", __file__, names]


def main(names: str, *command: str) -> None:
    confine(allowed_by(names.split(",")))
    # Python ignores these signals, and the command would inherit that.
    for number in (signal.SIGPIPE, signal.SIGXFSZ):
        signal.signal(number, signal.SIG_DFL)
    os.execvp(command[0], command)


if __name__ == "__main__":
    main(*sys.argv[1:])
