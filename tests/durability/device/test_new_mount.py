"""A hole after the durable offset, with records behind it, while the boot id stays the same.

If the disk has lost its power and is mounted again, the page cache is gone. Recovery must then cut
the log at the hole. After a mere kill, the page cache has each record, so the hole is damage. That
also holds in a container that is started again, although it has new mounts.

SPDX-License-Identifier: Apache-2.0
"""

import os
import shlex
import signal
import subprocess
import sys
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

import pytest

from harness.loop_device import (
    NoLoopDevice,
    loop_device,
    make_file_system,
    mounted,
    shut_down,
    with_private_mounts,
)

pytestmark = [
    pytest.mark.needs_linux("loop devices"),
    pytest.mark.parametrize("kind", ["ext4", "xfs"]),
    pytest.mark.parametrize("queues", [True, False], ids=["queues", "log"]),
]

# A clean shutdown follows the first message. Nine more are flushed, and no timer flushes the rest.
WRITER = """
import os, signal, sys, cairnlog
hour_ms = 3_600_000
options = dict(
    consume_queue_enable=sys.argv[2] == "True",
    segment_size_bytes=8 << 20,
    flush_interval_ms=hour_ms,
    flush_thorough_interval_ms=hour_ms,
    flush_consume_queue_interval_ms=hour_ms,
)
with cairnlog.Store.open(sys.argv[1], **options) as store:
    store.append("orders", b"x" * 1000)
store = cairnlog.Store.open(sys.argv[1], **options)
for _ in range(9):
    store.append("orders", b"x" * 1000)
    store.flush()
for _ in range(100):
    store.append("orders", b"y" * 1000)
os.kill(os.getpid(), signal.SIGKILL)
"""
# Prints the number of flushed messages, or why the store does not open.
OPENER = """
import sys, cairnlog
try:
    with cairnlog.Store.open(sys.argv[1], consume_queue_enable=sys.argv[2] == "True") as store:
        print(sum(bytes(message.body[:1]) == b"x" for message in store.scan()))
except cairnlog.Error as error:
    print(error.status.name)
"""
FLUSHED_MESSAGES = "10"
SECTOR_BYTES = 512
IN_THE_FIRST_MESSAGE = SECTOR_BYTES
AFTER_THE_FLUSHED_MESSAGES = 64 << 10


@dataclass(frozen=True)
class Scene:
    """A store on a disk, and the way in which programs reach it."""

    directory: Path
    kind: str
    queues: bool
    view: str
    """Unless it is `direct`, each program has its own namespace with a new mount of this type."""

    @property
    def image(self) -> Path:
        return self.directory / f"{self.kind}.image"

    @property
    def disk(self) -> Path:
        return self.directory / "disk"

    def run(self, program: str) -> subprocess.CompletedProcess[str]:
        upper = self.disk / "upper"
        top = upper if self.view == "direct" else self.directory / "container"
        command = [sys.executable, "-c", program, str(top / "store"), str(self.queues)]
        if self.view != "direct":
            layers = f"lowerdir={self.disk}/lower,upperdir={upper},workdir={self.disk}/work"
            overlay = ["-t", "overlay", "-o", layers, "overlay"]
            source = overlay if self.view == "overlay" else ["--bind", str(upper)]
            mount = shlex.join(["mount", *source, str(top)])
            command = ["unshare", "--mount", "sh", "-c", f"{mount} && exec {shlex.join(command)}"]
        return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=False)

    def write_and_kill(self) -> None:
        for layer in "lower", "upper", "work":
            (self.disk / layer).mkdir()
        assert self.run(WRITER).returncode == -signal.SIGKILL

    def make_hole(self, offset: int) -> None:
        """Leaves the log on the disk as a sync does that has written all sectors but one."""
        with (self.disk / "upper/store/commitlog" / ("0" * 20)).open("r+b") as log:
            assert any(os.pread(log.fileno(), SECTOR_BYTES, offset))
            os.pwrite(log.fileno(), bytes(SECTOR_BYTES), offset)
            os.fsync(log.fileno())

    def open_store(self) -> str:
        return self.run(OPENER).stdout.strip()


Check = Callable[[Scene], None]
Player = Callable[[str, Check], None]


@pytest.fixture
def play(tmp_path: Path, capsys: pytest.CaptureFixture[str], kind: str, queues: bool) -> Player:
    """Gives a function that runs a check with a view of a new disk."""

    def play(view: str, check: Check) -> None:
        scene = Scene(tmp_path, kind, queues, view)
        scene.disk.mkdir()
        (tmp_path / "container").mkdir()
        try:
            make_file_system(scene.image, kind, 1024)
            with_private_mounts(lambda: check(scene))
        except NoLoopDevice as why:
            with capsys.disabled():
                print(f"LEFT OUT: a disk that is mounted again: {why}")
        finally:
            scene.image.unlink()

    return play


def open_after_power_failure(scene: Scene, hole: int, *, stays_attached: bool) -> str:
    with ExitStack() as attachment:
        device = attachment.enter_context(loop_device(scene.image))
        with mounted(device, scene.disk):
            scene.write_and_kill()
            scene.make_hole(hole)
            shut_down(scene.disk)
        if not stays_attached:
            attachment.close()
            device = attachment.enter_context(loop_device(scene.image))
        with mounted(device, scene.disk):
            return scene.open_store()


# Through an overlay, the store cannot see that the file system below it was mounted again.
@pytest.mark.parametrize("view", ["direct", "bind"])
@pytest.mark.parametrize("stays_attached", [True, False], ids=["same device", "new device"])
def test_a_store_opens_after_its_disk_alone_has_lost_its_power(
    play: Player, view: str, stays_attached: bool
) -> None:
    def check(scene: Scene) -> None:
        hole = AFTER_THE_FLUSHED_MESSAGES
        found = open_after_power_failure(scene, hole, stays_attached=stays_attached)
        assert found == FLUSHED_MESSAGES

    play(view, check)


def test_a_hole_before_the_durable_offset_is_damage_after_a_new_mount(play: Player) -> None:
    def check(scene: Scene) -> None:
        found = open_after_power_failure(scene, IN_THE_FIRST_MESSAGE, stays_attached=True)
        assert found == "CORRUPTION"

    play("direct", check)


@pytest.mark.parametrize("view", ["direct", "bind", "overlay"])
def test_a_hole_after_the_durable_offset_is_damage_after_a_kill(play: Player, view: str) -> None:
    def check(scene: Scene) -> None:
        with loop_device(scene.image) as device, mounted(device, scene.disk):
            scene.write_and_kill()
            scene.make_hole(AFTER_THE_FLUSHED_MESSAGES)
            assert scene.open_store() == "CORRUPTION"

    play(view, check)
