"""Lets a `pytest` without paths in this directory run the tests of python/ and then of tests/.

Each of the two has its own settings and its own module `conftest`, so each needs its own process.

SPDX-License-Identifier: Apache-2.0
"""

import subprocess
import sys
from pathlib import Path

import pytest


@pytest.hookimpl(tryfirst=True)
def pytest_cmdline_main(config: pytest.Config) -> int | None:
    if config.option.help or config.option.version or config.option.file_or_dir:
        return None
    command = [sys.executable, "-m", "pytest", *config.invocation_params.args]
    outcome = pytest.ExitCode.NO_TESTS_COLLECTED
    for folder in ("python", "tests"):
        status = subprocess.call(command, cwd=Path(__file__).parent / folder)
        if status == pytest.ExitCode.OK:
            outcome = pytest.ExitCode.OK
        elif status != pytest.ExitCode.NO_TESTS_COLLECTED:
            return status
    return outcome
