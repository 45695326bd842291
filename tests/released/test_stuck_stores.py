"""A store that a released version has left stuck on a full disk gets free.

fixtures/write_stuck_stores.py wrote the stores.

SPDX-License-Identifier: Apache-2.0
"""

import json
import subprocess
import sys
from pathlib import Path

import pytest

from fixtures.moment import compile_library, environment_at
from harness.build_outputs import built

FIXTURES = Path(__file__).parents[1] / "fixtures"

pytestmark = [pytest.mark.part("faults"), pytest.mark.needs_linux("a mount in a namespace")]


def check(kept: Path, way: str, directory: Path) -> None:
    """Opens the store a minute after it was written, in the same boot of the machine."""
    written = json.loads((kept / "manifest.json").read_text())["written_at"]
    boot_id = directory / "boot_id"
    boot_id.write_text(written["boot_id"])
    clocks = written["wall_ms"] + 60_000, written["uptime_ms"] + 60_000
    environment = environment_at(compile_library(directory), *clocks, boot_id)
    disk = directory / "disk"
    disk.mkdir()
    command: list[str | Path] = ["unshare", "-rm", sys.executable, FIXTURES / "check_stuck.py"]
    command += [kept, disk, way, built("cairnlog")]
    done = subprocess.run(
        command, env=environment, capture_output=True, text=True, timeout=300, check=False
    )
    assert done.returncode == 0, done.stderr[-3000:]


def test_a_store_that_its_index_has_filled_recovers_and_can_be_handed_over(tmp_path: Path) -> None:
    check(FIXTURES / "format-4-9a6c58a" / "stuck-index", "append", tmp_path)


@pytest.mark.parametrize("way", ["acknowledge", "delete", "purge"])
def test_a_store_whose_small_jobs_cannot_be_moved_gets_free(way: str, tmp_path: Path) -> None:
    check(FIXTURES / "format-4-83ac274" / "stuck-results", way, tmp_path)
