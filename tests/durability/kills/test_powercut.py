"""The engine syncs real files in the order that its power failure tests assume.

core/src/tests/powercut cuts the power on a model of a disk, which cannot show whether the system
calls are made. This test records them, with harness/calls.c.

SPDX-License-Identifier: Apache-2.0
"""

import os
import subprocess
from pathlib import Path

import pytest

from harness.build_outputs import built, calls_library

SYNCS = ("fsync", "fdatasync", "msync")
NAMES = ("linkat", "mkdirat", "renameat", "unlinkat")
ZEROS = Path("zeros")
MESSAGES = 14


class Disk:
    """What a power failure could still lose."""

    def __init__(self) -> None:
        self.data: set[Path] = set()
        self.names: set[Path] = set()

    def follow(self, call: str, path: Path) -> None:
        if call in SYNCS:
            self.data.discard(path)
            self.names = {name for name in self.names if name.parent != path}
        elif call == "pwrite64" and path != ZEROS:
            self.data.add(path)
        elif call in NAMES and path.suffix != ".live":  # ignored after a power failure
            assert call != "renameat" or path not in self.data, f"{path} is renamed unsynced"
            self.names.add(path)


@pytest.mark.needs_linux("LD_PRELOAD")
@pytest.mark.parametrize("pool", [[], ["--pool"]], ids=["sync", "pool"])
def test_what_is_acknowledged_was_synced_before(tmp_path: Path, pool: list[str]) -> None:
    store, log = tmp_path / "store", tmp_path / "calls"
    conf = tmp_path / "conf"
    conf.write_text("sync_flush_timeout_ms=10min\n")
    # Three messages fill a log file.
    command = [built("cairnlog"), "append", store, "-t", "t", "--flush", "sync", *pool]
    environment = {"LD_PRELOAD": str(calls_library(tmp_path / "calls.so")), "CALLS_LOG": str(log)}
    done = subprocess.run(
        [*command, "--segment-size", "64K", "--conf", conf, "--acks", "-"],
        input=(b"x" * 20_000 + b"\n") * MESSAGES,
        env={**os.environ, **environment},
        stdout=subprocess.PIPE,
        check=True,
    )
    assert done.stdout.count(b"\n") == MESSAGES

    disk, written, acknowledgements = Disk(), set(), 0
    for line in log.read_text().splitlines():
        call, _, name = line.partition(" ")
        path = Path(name)
        disk.follow(call, path)
        if call == "pwrite64" and path.parent.name == "commitlog":
            written.update([path, *path.parents])
        elif call == "write" and name.startswith("pipe:"):
            acknowledgements += 1
            assert written, "no write to the log was recorded"
            assert not written & (disk.data | disk.names), f"acknowledgement {acknowledgements}"
    assert acknowledgements == MESSAGES
    # The store was closed, so all is durable. Only the block index needs no sync.
    assert not {path for path in disk.data | disk.names if "blockindex" not in path.parts}
