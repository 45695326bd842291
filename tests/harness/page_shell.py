"""A shell in which a test types the commands of a page.

SPDX-License-Identifier: Apache-2.0
"""

import re
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from subprocess import PIPE, STDOUT, Popen

from harness.pages import matching

# These commands only look at what a background process does. They are repeated, as a reader would.
LOOKING = ("grep ", "cairnlog jobs ", "cairnlog cat ")
END = "-- end of the output --\n"
HANG_SECONDS = 60


class Shell:
    """A shell that keeps its variables from one command to the next."""

    def __init__(self, process: Popen[str]) -> None:
        assert process.stdin and process.stdout
        self.input, self.output = process.stdin, process.stdout
        # The input also ends if the test is killed, so no background process outlives the test.
        self.type("trap 'kill -9 $(jobs -p) 2> /dev/null; wait' EXIT")

    def type(self, line: str) -> None:
        self.input.write(f"{line}\n")
        self.input.flush()

    def line(self) -> str:
        line = self.output.readline()
        assert line, "the shell has ended"
        return line

    def run(self, command: str) -> str:
        self.type(f"{command}\nprintf %s '{END}'")
        printed = ""
        while not printed.endswith(END):
            printed += self.line()
        return printed.removesuffix(END)

    def expect(self, command: str, shown: str) -> None:
        """Runs a command, and fails unless it prints what the page shows."""
        deadline = time.monotonic() + HANG_SECONDS
        while not re.fullmatch(matching(shown), printed := self.run(command)):
            assert command.startswith(LOOKING) and time.monotonic() < deadline, (
                f"$ {command}\n{printed}"
            )
            time.sleep(0.02)


@contextmanager
def open_shell(directory: Path, environment: dict[str, str] | None) -> Iterator[Shell]:
    with Popen(
        ["bash"], cwd=directory, env=environment, text=True, stdin=PIPE, stdout=PIPE, stderr=STDOUT
    ) as process:
        watchdog = threading.Timer(10 * HANG_SECONDS, process.terminate)
        watchdog.start()
        try:
            yield Shell(process)
        finally:
            watchdog.cancel()
