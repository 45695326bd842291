"""A `pytest` without arguments works, or names the command that it needs first."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from harness.build_outputs import CHECKOUT

COLLECT = [sys.executable, "-m", "pytest", "-q", "--collect-only", "-p", "no:cacheprovider"]


@pytest.mark.parametrize("folder", [".", "python", "tests"])
def test_without_the_package_it_names_one_command(folder: str, tmp_path: Path) -> None:
    (tmp_path / "sitecustomize.py").write_text("import sys\nsys.modules['cairnlog'] = None\n")
    environment = {**os.environ, "PYTHONPATH": str(tmp_path)}
    done = subprocess.run(
        COLLECT, cwd=CHECKOUT / folder, env=environment, capture_output=True, text=True, check=False
    )
    assert done.returncode != 0
    assert done.stderr.count("make python-package && . target/venv/bin/activate") == 1
    assert "Traceback" not in done.stdout + done.stderr


def test_in_the_root_it_finds_the_quick_tests_of_both_directories() -> None:
    listed = subprocess.check_output(COLLECT, cwd=CHECKOUT, text=True)
    assert "tests/test_limits.py::" in listed
    assert "project/test_bare_pytest.py::" in listed
    assert "frameworks/test_webhooks.py::" not in listed
