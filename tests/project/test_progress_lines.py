"""A long step shows its progress also if the output is a pipe.

SPDX-License-Identifier: Apache-2.0
"""

import re
import select
import subprocess
import sys

from harness.build_outputs import CHECKOUT

MAX_SECONDS = 120
# The step says nothing, and lasts until the input of the program ends.
SILENT_STEP = """
import sys
from harness.progress import Progress

with Progress(longest_silence_s=0.05) as progress:
    progress.running("compiling")
    sys.stdin.read()
"""


def test_a_silent_step_is_named_again_and_again() -> None:
    with subprocess.Popen(
        [sys.executable, "-c", SILENT_STEP],
        cwd=CHECKOUT / "tests",
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        bufsize=0,
    ) as program:
        assert program.stdout is not None
        try:
            for _ in range(2):
                assert select.select([program.stdout], [], [], MAX_SECONDS)[0], "no line came"
                line = program.stdout.readline()
                assert re.fullmatch(rb" *\d+:\d\d  compiling \.\.\.\n", line)
        finally:
            program.kill()
