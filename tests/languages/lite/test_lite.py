"""The small C library does what the full one does without queues, and each continues the other's
stores. So do stock RocketMQ and the Python package.

SPDX-License-Identifier: Apache-2.0
"""

import os
import shutil
import subprocess
import sys

import pytest

from harness.build_outputs import built
from languages.lite.steps import FILE_BYTES, MANY, Library
from rocketmq.stock_broker import StockBroker
from rocketmq.stock_judge import RELEASES, judge

MODES = [
    "flush_mode=async",
    "flush_mode=sync",
    "transient_store_pool_enable=true transient_store_pool_size=2",
]
QUEUES = "consume_queue_enable=true"


@pytest.fixture(scope="module")
def lite(tmp_path_factory):
    return Library(tmp_path_factory.mktemp("lite"), "cairnlog-lite", "")


@pytest.fixture(scope="module")
def full(tmp_path_factory):
    return Library(tmp_path_factory.mktemp("full"), "cairnlog", "consume_queue_enable=false")


def statuses(lines):
    return [line["status"] for line in lines]


def tool(*arguments, status=0):
    command = [built("cairnlog"), *map(str, arguments)]
    ended = subprocess.run(command, capture_output=True, text=True, timeout=300, check=False)
    assert ended.returncode == status, ended.stdout + ended.stderr
    return ended.stdout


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
    # A checkpoint would save the queue offsets while the log is still short, and so is read whole.
    options = f"{mode} flush_consume_queue_interval_ms=1h"
    for turn, library in enumerate([lite, full, lite]):
        opened, scanned, *_ = library.run(tmp_path, f"scan batch={MANY // 5} flush kill", options)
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
        "max_total_bytes=1G",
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
    full.run(tmp_path, "append", QUEUES)
    assert "1 queue with 301 units" in tool("verify", tmp_path)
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
    assert lite.run(shutil.copytree(store, tmp_path / "copy"), "scan")[1:] == [scanned]
    assert lite.run(store, "append kill", "damage_policy=truncate")[0]["next"] == intact
    assert lite.run(store, "")[0]["next"] == intact + 1


@pytest.mark.parametrize("ending", ["close", "kill"])
def test_maintenance_builds_no_queues(lite, tmp_path, ending):
    lite.run(tmp_path, f"append=600 {ending}")
    tool("retain", tmp_path, "--before", FILE_BYTES, "--consumed", status=1)
    for dry_run in (["--dry-run"], []):
        tool("recover", tmp_path, *dry_run)
        assert "1 file " in tool("retain", tmp_path, "--before", FILE_BYTES, *dry_run)
        tool("recover", tmp_path, "--truncate", *dry_run)
    assert lite.run(tmp_path, "append")[-1] == {"next": 601, "status": "OK"}


def test_the_tool_does_not_cut_a_closed_store_at_old_damage(lite, tmp_path):
    lite.run(tmp_path, "append=600 close")
    damage_second_file(tmp_path)
    for dry_run in (["--dry-run"], []):
        assert "not repaired" in tool("recover", tmp_path, "--truncate", *dry_run, status=1)
    assert lite.run(tmp_path, "")[0]["next"] == 600


@pytest.mark.parametrize("ending", ["close", "kill"])
def test_a_command_without_work_for_queues_builds_none(lite, full, tmp_path, ending):
    lines = tmp_path / "lines"
    lines.write_text("3 plums\n")
    for name, library in [("lite", lite), ("full", full)]:
        store = tmp_path / name
        library.run(store, f"append {ending}")
        tool("append", store, "-t", "t", lines)
        tool("append", store, "-t", "new orders", lines, status=1)
        tool("consume", store, "-t", "ordres", "-g", "audit")
        tool("cancel", store, "t", "ada", status=1)
        tool("recover", store)
        assert lite.run(store, "append")[-1] == {"next": 3, "status": "OK"}


def test_the_refusal_names_the_way_back(lite, tmp_path):
    lite.run(tmp_path, "append=3 close")
    tool("consume", tmp_path, "-t", "t", "-g", "audit")
    assert statuses(lite.run(tmp_path, "append")) == ["UNSUPPORTED"]
    assert "delete consumequeue/, batchconsumequeue/ and index/" in lite.errors
    for name in ("consumequeue", "batchconsumequeue", "index"):
        shutil.rmtree(tmp_path / name, ignore_errors=True)
    assert lite.run(tmp_path, "append")[-1] == {"next": 4, "status": "OK"}


def test_the_tool_builds_queues_on_request_and_if_they_are_lost(lite, tmp_path):
    conf = tmp_path / "store.conf"
    conf.write_text(QUEUES)
    lite.run(tmp_path / "lite", "append")
    tool("--conf", conf, "recover", tmp_path / "lite")
    shutil.rmtree(tmp_path / "lite" / "consumequeue")
    tool("recover", tmp_path / "lite")
    assert (tmp_path / "lite" / "consumequeue").is_dir()


def test_the_tool_deletes_files_with_the_queues_turned_off(full, tmp_path):
    store, conf = tmp_path / "store", tmp_path / "store.conf"
    conf.write_text("consume_queue_enable=false")
    full.run(store, "append=300")
    assert "deleted 1 file " in tool("--conf", conf, "retain", store, "--before", FILE_BYTES)


@pytest.mark.parametrize("had_queues", [False, True])
@pytest.mark.parametrize("ending", ["close", "kill"])
def test_an_emptied_queue_continues_with_queues(lite, full, tmp_path, had_queues, ending):
    library = full if had_queues else lite
    library.run(tmp_path, "@a append=4", QUEUES if had_queues else "")
    library.run(tmp_path, f"@a append=6 @t append=300 remove {ending}")
    for _ in range(2):
        assert full.run(tmp_path, f"@a {ending}", QUEUES)[1]["next"] == 10
        tool("verify", tmp_path)
    assert tool("cat", tmp_path, "-t", "a") == ""
    assert tool("consume", tmp_path, "-t", "a", "-g", "early") == ""
    assert full.run(tmp_path, "@a append", QUEUES)[-1]["next"] == 11
    assert tool("cat", tmp_path, "-t", "a").split() == ["10"]
    for group in ("early", "late"):
        assert tool("consume", tmp_path, "-t", "a", "-g", group).split() == ["10"]
    tool("verify", tmp_path)


@pytest.mark.needs_linux("a mount in a namespace")
@pytest.mark.part("faults")
def test_an_emptied_queue_continues_after_a_full_disk_and_a_kill(lite, full, tmp_path):
    script = """mount -t tmpfs -o size=24M none "$0" && cd "$0" || exit
        "$@"; rm fill; exec "$1" "$2" "$3" @a kill"""
    mounted = ["unshare", "-rm", "sh", "-c", script, tmp_path]
    steps = "@a append=10 @t append=300 flush fill=24 remove kill"
    for library in (lite, full):
        *_, filled, removed, _, queue = library.run(tmp_path / "store", steps, before=mounted)
        assert (filled["status"], removed["min"], queue["next"]) == ("DISK_FULL", FILE_BYTES, 10)


def test_a_store_with_hard_links_does_not_take_itself_for_the_copy(lite, tmp_path):
    store = tmp_path / "store"
    lite.run(store, "append close")
    shutil.copytree(store, tmp_path / "copy", copy_function=os.link)
    lite.run(store, f"append={MANY} flush kill")
    assert lite.run(store, "")[0]["checked"] < MANY


OTHER_WRITER = """
import os, sys, cairnlog
store = cairnlog.Store.open(sys.argv[1], consume_queue_enable=False, damage_policy="truncate")
for _ in range(int(sys.argv[2])):
    store.append("other", bytes(4000))
store.append("t", str(store.next_queue_offset("t", 0)).ljust(4000))
os._exit(0)
"""


@pytest.mark.parametrize("truncates", [False, True])
def test_saved_offsets_from_before_another_writer_do_not_mislead(lite, tmp_path, truncates):
    lite.run(tmp_path, f"append={MANY} flush kill")
    saved = (tmp_path / "topicqueuetable").read_bytes()
    kept = damage_second_file(tmp_path) if truncates else MANY
    command = [sys.executable, "-c", OTHER_WRITER, tmp_path, str(MANY)]
    subprocess.run(command, check=True)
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
