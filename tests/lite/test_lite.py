"""The small C library does what the full one does without queues, and each continues the other's
stores. So do stock RocketMQ and the last release.

SPDX-License-Identifier: Apache-2.0
"""

import shutil
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from harness.build_outputs import built, c_program
from mixed.versions import version
from rocketmq.stock_broker import StockBroker
from rocketmq.stock_judge import RELEASES, judge

MODES = [
    "flush_mode=async",
    "flush_mode=sync",
    "transient_store_pool_enable=true transient_store_pool_size=2",
]
FILE_BYTES = 1 << 20
PATIENT = "sync_flush_timeout_ms=60s page_cache_busy_timeout_ms=60s"
# So many messages are enough for the queue offsets to be saved.
MANY = 4500


class Library:
    """steps.c with one of the libraries."""

    def __init__(self, folder, name, options):
        self.command = c_program(Path(__file__).with_name("steps.c"), folder, library=name)
        self.options = f"segment_size_bytes={FILE_BYTES} {PATIENT} {options}"
        self.errors = ""

    def run(self, store, steps, options="", before=()):
        """Returns what the opening and each step have printed."""
        options = "\n".join(f"{self.options} {options}".split())
        command = [*before, *self.command, store, options, *steps.split()]
        ended = subprocess.run(command, capture_output=True, text=True, timeout=300, check=False)
        self.errors = ended.stderr
        assert ended.returncode == (-signal.SIGKILL if "kill" in steps else 0), self.errors
        lines = ([word.split("=") for word in line.split()] for line in ended.stdout.splitlines())
        return [{name: int(it) if it.isdigit() else it for name, it in line} for line in lines]


@pytest.fixture(scope="module")
def lite(tmp_path_factory):
    return Library(tmp_path_factory.mktemp("lite"), "cairnlog-lite", "")


@pytest.fixture(scope="module")
def full(tmp_path_factory):
    return Library(tmp_path_factory.mktemp("full"), "cairnlog", "consume_queue_enable=false")


def statuses(lines):
    return [line["status"] for line in lines]


def files_of(store):
    return {it.relative_to(store): it.is_file() and it.read_bytes() for it in store.rglob("*")}


def damage_second_file(store):
    """Damages its first message. Returns the number of messages before that."""
    with (store / "commitlog" / f"{FILE_BYTES:020}").open("r+b") as file:
        queue_offset = int.from_bytes(file.read(200)[20:28], "big")
        file.write(b"damage")
    return queue_offset


@pytest.mark.parametrize("mode", MODES)
def test_both_give_the_same_answers_and_files(lite, full, tmp_path, mode):
    steps = "append=300 batch=80 flush scan reader fork remove scan append close append scan"
    said = lite.run(tmp_path / "lite", steps, mode)
    assert said == full.run(tmp_path / "full", steps, mode)
    assert statuses(said) == ["OK"] * 11 + ["STORE_CLOSED"] * 2
    assert [line["count"] for line in said[4:7]] == [700] * 3
    assert said[7]["min"] == 2 * FILE_BYTES
    assert files_of(tmp_path / "lite").keys() == files_of(tmp_path / "full").keys()


@pytest.mark.parametrize("mode", MODES)
def test_each_recovers_the_end_of_the_killed_store_of_the_other(lite, full, tmp_path, mode):
    for turn, library in enumerate([lite, full, lite]):
        opened, scanned, *_ = library.run(tmp_path, f"scan batch={MANY // 5} flush kill", mode)
        assert opened["next"] == scanned["count"] == turn * MANY
        assert opened["checked"] < MANY


@pytest.mark.needs_linux("syncs that fail")
@pytest.mark.parametrize("mode", MODES)
def test_a_failed_sync_fences_both(lite, full, tmp_path, mode):
    for library, other in [(lite, full), (full, lite)]:
        said = library.run(tmp_path, "append=9 flush fail append flush fail=0 append close", mode)
        *_, flushed, _, appended, closed = statuses(said)
        assert flushed in ("IO", "FENCED")
        assert (appended, closed) == ("FENCED", "IO")
        opened, scanned = other.run(tmp_path, "scan")
        assert opened["next"] == scanned["count"] >= said[1]["next"]


@pytest.mark.needs_linux("a mount in a namespace")
@pytest.mark.part("faults")
@pytest.mark.parametrize("mode", MODES)
def test_both_get_free_of_a_full_disk(lite, full, tmp_path, mode):
    mount = 'mount -t tmpfs -o size=24M none "$0" && exec "$@"'
    mounted = ["unshare", "-rm", "sh", "-c", mount, tmp_path]
    for library in (lite, full):
        said = library.run(tmp_path, "append=9000 flush scan remove append close", mode, mounted)
        assert statuses(said) == ["OK", "DISK_FULL"] + ["OK"] * 5
        assert said[1]["next"] == said[3]["count"] == said[5]["next"] - 1


@pytest.mark.parametrize(
    "option",
    [
        "consume_queue_enable=true",
        "preset=jobs",
        "retention_enable=true",
        "retention_rule=jobs",
        "role=async_master",
        "shared=true",
    ],
)
def test_an_option_that_needs_more_creates_nothing(lite, tmp_path, option):
    assert statuses(lite.run(tmp_path / "store", "", option)) == ["UNSUPPORTED"]
    assert option.partition("=")[0] in lite.errors
    assert "full library" in lite.errors
    assert files_of(tmp_path) == {}


def test_a_job_is_refused(lite, tmp_path):
    said = lite.run(tmp_path, "job=0 job=1 job=2 job=3 remove")
    assert statuses(said[1:5]) == ["UNSUPPORTED"] * 4
    assert lite.errors.count("full library") == 4
    assert said[5]["durable"] == 0


def test_the_full_library_builds_the_queues_and_then_keeps_the_store(lite, full, tmp_path):
    lite.run(tmp_path, "append=300 kill")
    full.run(tmp_path, "append", "consume_queue_enable=true")
    verified = subprocess.check_output([built("cairnlog"), "verify", tmp_path], text=True)
    assert "1 queue with 301 units" in verified
    before = files_of(tmp_path)
    assert statuses(lite.run(tmp_path, "append")) == ["UNSUPPORTED"]
    assert "has queues" in lite.errors
    assert files_of(tmp_path) == before


def test_an_empty_job_queue_is_refused(lite, full, tmp_path):
    full.run(tmp_path, "close", "consume_queue_enable=true preset=jobs")
    assert statuses(lite.run(tmp_path, "append")) == ["UNSUPPORTED"]


def test_old_damage_is_an_error_of_the_read_until_it_is_truncated(lite, tmp_path):
    store = tmp_path / "store"
    lite.run(store, f"append={MANY} flush kill")
    intact = damage_second_file(store)
    opened, scanned = lite.run(store, "scan kill")
    assert (opened["next"], scanned) == (MANY, {"count": intact, "status": "CORRUPTION"})
    assert statuses(lite.run(shutil.copytree(store, tmp_path / "copy"), "")) == ["CORRUPTION"]
    assert lite.run(store, "append kill", "damage_policy=truncate")[0]["next"] == intact
    assert lite.run(store, "")[0]["next"] == intact + 1


OLD_WRITER = """
import os, sys, cairnlog
store = cairnlog.Store.open(sys.argv[1], consume_queue_enable=False, damage_policy="truncate")
for _ in range(int(sys.argv[2])):
    store.append("other", bytes(4000))
store.append("t", str(store.next_queue_offset("t", 0)).ljust(4000))
os._exit(0)
"""


@pytest.mark.part("mixed-versions")
@pytest.mark.parametrize("truncates", [False, True])
def test_the_last_release_continues_a_killed_store(lite, tmp_path, truncates):
    lite.run(tmp_path, f"append={MANY} flush kill")
    saved = (tmp_path / "topicqueuetable").read_bytes()
    kept = damage_second_file(tmp_path) if truncates else MANY
    command = [sys.executable, "-c", OLD_WRITER, tmp_path, str(MANY)]
    subprocess.run(command, env=version("old").environment(), check=True)
    # A power failure can undo its removal.
    (tmp_path / "topicqueuetable").write_bytes(saved)
    opened, scanned = lite.run(tmp_path, "scan")
    assert opened["next"] == scanned["count"] == kept + 1


@pytest.mark.part("compat.languages")
@pytest.mark.parametrize("release", RELEASES)
@pytest.mark.parametrize("ending", ["close", "kill"])
def test_stock_rocketmq_reads_the_store(lite, tmp_path, release, ending):
    lite.run(tmp_path, f"append=700 batch=100 {ending}")
    seen = judge(tmp_path, release, keys=False)
    assert [message["queue_offset"] for message in seen.messages] == list(range(1200))


@pytest.mark.part("compat.languages")
@pytest.mark.parametrize("truncates", [False, True])
def test_a_broker_continues_a_killed_store(lite, full, tmp_path, truncates):
    lite.run(tmp_path, f"append={MANY} flush kill")
    kept = damage_second_file(tmp_path) if truncates else MANY
    with StockBroker(tmp_path, {"mappedFileSizeCommitLog": FILE_BYTES}) as broker:
        assert broker.send("t", 0, str(kept).ljust(4000))["queue_offset"] == kept
    # The broker leaves what it has cut off in the file.
    opened, scanned = full.run(tmp_path, "scan", "damage_policy=truncate" if truncates else "")
    assert opened["next"] == scanned["count"] == kept + 1
