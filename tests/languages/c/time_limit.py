"""Runs a command. If it takes too long, kills it and all processes that it has started.

    python3 tests/languages/c/time_limit.py SECONDS COMMAND...

Ends with the status of the command, as a shell reports it. macOS has no `timeout`. If gdb is
installed, prints where the threads of the killed processes were.

SPDX-License-Identifier: Apache-2.0
"""

import os
import shutil
import signal
import subprocess
import sys


def print_stacks(group: int) -> None:
    if not shutil.which("gdb") or not shutil.which("pgrep"):
        return
    found = subprocess.run(["pgrep", "-g", str(group)], capture_output=True, text=True, check=False)
    # Children come last, because a log is read from its end.
    for process in found.stdout.split():
        command = ["gdb", "--batch", "--pid", process, "--ex", "thread apply all backtrace 14"]
        lines = subprocess.run(command, capture_output=True, text=True, check=False).stdout
        shown = [line[:200] for line in lines.splitlines() if line.startswith(("#", "Thread "))]
        print(f"process {process}:", *shown, sep="\n", file=sys.stderr)


def main(seconds: str, *command: str) -> int:
    process = subprocess.Popen(command, process_group=0)

    def kill(number: int, _: object) -> None:
        is_late = number == signal.SIGALRM
        if is_late:
            print_stacks(process.pid)
        os.killpg(process.pid, signal.SIGKILL)
        print(f"killed after {seconds} seconds" if is_late else "interrupted", file=sys.stderr)

    # The terminal's signals do not reach another process group.
    for number in (signal.SIGALRM, signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, kill)
    signal.alarm(int(seconds))
    status = process.wait()
    return 128 - status if status < 0 else status


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
