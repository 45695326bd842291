"""Compiles steps.c with the small or the full C library, and runs it.

SPDX-License-Identifier: Apache-2.0
"""

import signal
import subprocess
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from harness.build_outputs import c_program

# The size of each body, as in steps.c.
BODY_BYTES = 4000
FILE_BYTES = 1 << 20
PATIENT = "sync_flush_timeout_ms=60s page_cache_busy_timeout_ms=60s"
# So many messages are enough for the queue offsets to be saved.
MANY = 4500


class Library:
    """steps.c with one of the libraries."""

    def __init__(self, folder: Path, name: str, options: str) -> None:
        self.command = c_program(Path(__file__).with_name("steps.c"), folder, library=name)
        self.options = f"segment_size_bytes={FILE_BYTES} {PATIENT} {options}"
        self.errors = ""

    def run(
        self, store: Path, steps: str, options: str = "", before: Sequence[str | Path] = ()
    ) -> list[dict[str, Any]]:
        """Returns what the opening and each step have printed."""
        options = "\n".join(f"{self.options} {options}".split())
        command = [*before, *self.command, store, options, *steps.split()]
        ended = subprocess.run(command, capture_output=True, text=True, timeout=300, check=False)
        self.errors = ended.stderr
        assert ended.returncode == (-signal.SIGKILL if "kill" in steps else 0), self.errors
        lines = ([word.split("=") for word in line.split()] for line in ended.stdout.splitlines())
        return [{name: int(it) if it.isdigit() else it for name, it in line} for line in lines]
