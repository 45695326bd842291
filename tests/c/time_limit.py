"""Runs a command. If it takes too long, kills it and all processes that it has started.

    python3 tests/c/time_limit.py SECONDS COMMAND...

Ends with the status of the command, as a shell reports it. macOS has no `timeout`.

SPDX-License-Identifier: Apache-2.0
"""

from __future__ import annotations

import os
import signal
import subprocess
import sys


def main(seconds: str, *command: str) -> int:
    process = subprocess.Popen(command, process_group=0)

    def kill(number: int, _: object) -> None:
        os.killpg(process.pid, signal.SIGKILL)
        is_late = number == signal.SIGALRM
        print(f"killed after {seconds} seconds" if is_late else "interrupted", file=sys.stderr)

    # The terminal's signals do not reach another process group.
    for number in (signal.SIGALRM, signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, kill)
    signal.alarm(int(seconds))
    status = process.wait()
    return 128 - status if status < 0 else status


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
