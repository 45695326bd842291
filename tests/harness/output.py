"""Runs a program that must succeed, and returns what it prints.

SPDX-License-Identifier: Apache-2.0
"""

import subprocess
from pathlib import Path

MAX_SECONDS = 120


def output_of(command: list[str], folder: Path, text: str = "") -> str:
    ended = subprocess.run(
        command, cwd=folder, input=text, capture_output=True, text=True, timeout=MAX_SECONDS
    )
    assert ended.returncode == 0, ended.stderr
    return ended.stdout
