"""Stores of released versions open without losses, and new versions can continue them.

The stores and their manifests are in fixtures/format-*. fixtures/write_stores.py wrote them.
"""

import hashlib
import json
import os
import shutil
import stat
import subprocess
import sys
import zlib
from collections import Counter
from collections.abc import Iterable
from pathlib import Path
from typing import Any

import pytest

from cairnlog import Error, MessageView, ReadableStore, Status, Store
from fixtures.moment import OTHER_BOOT_ID, compile_library, environment_at, pass_for_the_original
from forked_checks import run_check, start_server
from harness.build_outputs import built
from harness.log_records import all_records
from languages.lite.steps import BODY_BYTES, MANY, Library

FIXTURES = Path(__file__).parents[1] / "fixtures"
MANIFESTS = sorted(FIXTURES.glob("format-*/*/manifest.json"))
CONTENTS = {path.parent: json.loads(path.read_text()) for path in MANIFESTS}


def of_kind(kind: str) -> list[Path]:
    return [kept for kept, manifest in CONTENTS.items() if manifest.get("kind") == kind]


STORES = [kept for kept, manifest in CONTENTS.items() if "messages" in manifest]
JOB_STORES = [kept for kept, manifest in CONTENTS.items() if "work" in manifest]
PRESET_STORES = of_kind("preset")
STEERED_STORES = of_kind("steered")
BATCH_STORES = of_kind("batches")
HISTORY_STORES = of_kind("history")
WORKER_STORES = of_kind("workers")
LITE_STORES = of_kind("lite")
PACK_STORES = of_kind("packs")
REFUSING_STORES = of_kind("refusing")
FOLLOWED_STORES = of_kind("followed")
TASK_STORES = [kept for kept, manifest in CONTENTS.items() if "ids" in manifest]
# A message must become visible within this time on a busy machine, in seconds.
PATIENCE = 60
# With these options an append does not fail because the machine is slow.
PATIENT = {"sync_flush_timeout_ms": PATIENCE * 1000, "page_cache_busy_timeout_ms": PATIENCE * 1000}
# When a store with jobs is opened, in minutes after it was written. No job is due in the 20 minutes
# after each of these times.
OPENINGS = (80, 145, 27 * 60 + 30, 6 * 24 * 60 + 30)
# The bits of the system flag that tell the compression.
COMPRESSION_BITS = 0x701


def output_of(command: list[str | Path], environment: dict[str, str] | None) -> str:
    """Runs a command that must succeed."""
    done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


class Copy:
    """A copy of a stored fixture, and the options to open it with."""

    def __init__(self, kept: Path, directory: Path) -> None:
        shutil.copytree(kept, directory, dirs_exist_ok=True)
        if (kept / "files.tar.gz").exists():
            unpack = ["tar", "--extract", "--no-same-owner", "--file=files.tar.gz"]
            subprocess.run(unpack, cwd=directory, check=True)
        self.manifest: dict[str, Any] = json.loads((directory / "manifest.json").read_text())
        self.path = directory / "store"
        self.options: dict[str, Any] = self.manifest.get("options", {})
        logs = [str(directory / name) for name in self.manifest.get("log_directories", [])]
        if logs:
            self.options["commit_log_paths"] = ",".join(logs)
        has_preset = kept in PRESET_STORES + STEERED_STORES + HISTORY_STORES + WORKER_STORES
        is_shared = self.options.get("shared") or has_preset
        if is_shared and self.manifest["closed"] == "killed":
            # The leader has left its socket, which an archive cannot hold.
            os.mknod(self.path / "socket", stat.S_IFSOCK | 0o600)
        self.has_queues: bool = self.options.get("consume_queue_enable", True)
        self.conf = directory / "store.conf"
        lines = [f"{name}={value}\n" for name, value in self.options.items()]
        self.conf.write_text("".join(lines).replace("=True", "=true").replace("=False", "=false"))

    def open(self) -> Store:
        return Store.open(self.path, create_if_missing=False, **PATIENT, **self.options)

    def verify(self, environment: dict[str, str] | None = None) -> None:
        """Checks that the command line tool finds no fault in the store."""
        command: list[str | Path] = [built("cairnlog"), "--conf", self.conf, "verify", self.path]
        printed = output_of(command, environment)
        assert printed.startswith("0 findings"), printed

    def files(self) -> dict[str, tuple[int, int]]:
        """Returns each file with its modification time and its CRC, and each directory."""
        found = {}
        for path in sorted(self.path.parent.rglob("*")):
            content = path.read_bytes() if path.is_file() else b""
            found[str(path)] = (path.stat().st_mtime_ns, zlib.crc32(content))
        return found


def name_of(kept: Path) -> str:
    return f"{kept.parent.name}-{kept.name}"


@pytest.fixture(params=STORES, ids=name_of)
def copy(request: pytest.FixtureRequest, tmp_path: Path) -> Copy:
    return Copy(request.param, tmp_path)


def digest(message: MessageView) -> str:
    return hashlib.sha256(message.body).hexdigest()


def check_message(found: MessageView, told: dict[str, Any]) -> None:
    """Checks that a message has the fields and the position in the manifest."""
    assert digest(found) == told["body_sha256"]
    assert len(found.body) == told["body_length"]
    assert (found.tag, found.keys) == (told.get("tag"), told.get("keys", []))
    assert told.get("properties", {}).items() <= found.properties.items()
    if "born_host" in told:
        assert found.born_host == tuple(told["born_host"])
    places = ("topic", "queue_id", "queue_offset", "physical_offset", "store_timestamp_ms")
    for name in (*places, "flag", "reconsume_times", "born_timestamp_ms"):
        if name in told:
            assert getattr(found, name) == told[name], name


def check_messages(store: ReadableStore, copy: Copy) -> None:
    """Checks that every message of the manifest is in the log, in its queue and under its keys."""
    records = all_records(store)
    log = {(found.topic, found.queue_id, found.queue_offset): found for found in records}
    for told in copy.manifest["messages"]:
        topic, queue_id, offset = told["topic"], told["queue_id"], told["queue_offset"]
        check_message(log[topic, queue_id, offset], told)
        record = log[topic, queue_id, offset]
        messages = record.unpack() if record.property("INNER_NUM") else [record]
        assert store.read_at(record.physical_offset) == messages[0]
        if not copy.has_queues:
            continue
        with store.read(topic, queue_id, offset, max_messages=1) as batch:
            check_message(batch[0], told)
        for key in told.get("keys", []):
            by_key = store.query_key(topic, key, max_messages=1000)
            assert all(message in by_key for message in messages), (topic, key)


def bodies(store: Store, topic: str, queue_id: int, count: int) -> Counter[str]:
    """Waits until a queue has `count` messages, and counts their bodies."""
    assert store.wait_message(topic, queue_id, count - 1, PATIENCE)
    with store.read(topic, queue_id, 0, max_messages=1000) as batch:
        return Counter(digest(message) for message in batch)


def check_delayed(store: Store, manifest: dict[str, Any]) -> None:
    """Checks that each delayed message that is due was delivered once, and no other."""
    delayed = manifest["delayed"]
    due = Counter(told["body_sha256"] for told in delayed["delivered"] + delayed["due"])
    assert bodies(store, "reminders", 0, due.total()) == due


def check_group(store: Store, name: str, group: dict[str, Any], messages: list[Any]) -> None:
    """Checks that a group gets the rest of its messages, and a retry of the one that failed."""
    committed = {int(queue_id): offset for queue_id, offset in group["committed"].items()}
    for queue_id, offset in committed.items():
        assert store.consumer_offset(name, group["topic"], queue_id) == offset
    left = Counter(
        told["body_sha256"]
        for told in messages
        if told["topic"] == group["topic"]
        and told["queue_offset"] >= committed.get(told["queue_id"], 0)
    )
    if name == "billing":
        left[group["failed"]] += 1
    came: Counter[str] = Counter()
    with store.consumer(name, group["topic"], start_from="first") as consumer:
        while came.total() < left.total():
            deliveries = consumer.poll(timeout=PATIENCE)
            assert deliveries, f"{name} got {came.total()} messages of {left.total()}"
            for delivery in deliveries:
                came[digest(delivery.message)] += 1
                assert delivery.acknowledge()
        assert consumer.poll(timeout=0) == []
    assert came == left


def go_on(store: Store, manifest: dict[str, Any]) -> None:
    """Checks that groups, delayed messages and transactions continue."""
    check_delayed(store, manifest)
    for name, group in manifest["groups"].items():
        check_group(store, name, group, manifest["messages"])
    assert bodies(store, "%DLQ%audit", 0, 1) == {manifest["groups"]["audit"]["failed"]: 1}
    committed, dropped = manifest["open_transactions"]
    assert store.open_transactions() == [committed["half_offset"], dropped["half_offset"]]
    placed = store.commit_transaction(committed["half_offset"])
    store.rollback_transaction(dropped["half_offset"])
    message = store.read_at(placed.physical_offset)
    assert (message.topic, message.queue_id) == ("payments", 1)
    assert (digest(message), message.tag) == (committed["body_sha256"], committed["tag"])


def test_there_are_stores_of_each_format() -> None:
    tested = STORES + JOB_STORES + PRESET_STORES + STEERED_STORES + TASK_STORES
    tested += BATCH_STORES + HISTORY_STORES + WORKER_STORES + LITE_STORES
    tested += PACK_STORES + REFUSING_STORES + FOLLOWED_STORES
    counts = Counter(path.parent.name for path in tested)
    assert counts == {
        "format-1": 7,
        "format-1-076129b": 7,
        "format-2": 10,
        "format-4": 14,
        "format-4-72ff93a": 16,
        "format-4-a4c7c0d": 20,
        "format-4-9a6c58a": 25,
        "format-4-83ac274": 27,
        "format-4-7bd7394": 34,
        "format-4-0e855c4": 38,
    }


def test_a_reader_finds_everything_and_changes_nothing(copy: Copy) -> None:
    before = copy.files()
    copy.verify()
    with Store.open_reader(copy.path, **copy.options) as reader:
        assert reader.max_offset == copy.manifest["max_offset"]
        check_messages(reader, copy)
    assert copy.files() == before


def test_a_store_opens_whole_and_goes_on(copy: Copy) -> None:
    manifest = copy.manifest
    with copy.open() as store:
        report = store.recovery_report
        assert report.clean_stop == (manifest["closed"] == "clean shutdown")
        assert (report.damage, report.bytes_set_aside, report.created) == (None, 0, False)
        assert (store.min_offset, report.end_offset) == (
            manifest["min_offset"],
            manifest["max_offset"],
        )
        check_messages(store, copy)
        if copy.has_queues:
            go_on(store, manifest)
        ends = Counter[tuple[str, int]]()
        for told in manifest["messages"]:
            queue = told["topic"], told["queue_id"]
            ends[queue] = max(ends[queue], told["queue_offset"] + told.get("message_count", 1))
        appended = store.append("orders", b"one more", queue_id=2, keys=["more"])
        assert appended.queue_offset == ends["orders", 2]
        for emptied in manifest.get("emptied_queues", []):
            placed = store.append(emptied["topic"], b"one more", queue_id=emptied["queue_id"])
            assert placed.queue_offset == emptied["end"]
    copy.verify()
    with copy.open() as store:
        assert store.recovery_report.clean_stop
        assert bytes(store.read_at(appended.physical_offset).body) == b"one more"
        check_messages(store, copy)
        if copy.has_queues:
            check_delayed(store, manifest)
            assert store.open_transactions() == []
            assert sum(queue.lag for queue in store.group_progress("billing")) == 1
    assert not os.path.exists(copy.path / "abort")


@pytest.mark.parametrize("is_torn", [False, True], ids=["whole", "torn"])
@pytest.mark.parametrize("kept", BATCH_STORES, ids=name_of)
def test_a_marked_batch_is_kept_whole_or_not_at_all(
    kept: Path, is_torn: bool, tmp_path: Path
) -> None:
    """In a torn batch, a power failure has lost the last record."""
    copy = Copy(kept, tmp_path)
    expected = copy.manifest["synced"] + ([] if is_torn else copy.manifest["unsynced"])
    if is_torn:
        begin, end = copy.manifest["last_record"]
        with (copy.path / "commitlog" / f"{0:020}").open("r+b") as log:
            log.seek(begin)
            log.write(bytes(end - begin))
    with Store.open_reader(copy.path, **copy.options) as reader:
        assert [message.text() for message in reader.scan()] == expected
    with copy.open() as store:
        found = [(message.text(), message.prepared_transaction_offset) for message in store.scan()]
        assert found == [(body, 0) for body in expected]
        assert store.append("batches", "one more", queue_id=0).queue_offset == len(expected)
    copy.verify()


def check_contents(found: list[MessageView], records: list[dict[str, Any]]) -> None:
    """Checks the messages of some records. Each has its own fields, or else those of its record."""
    expected = [(record, told) for record in records for told in record["contents"]]
    for message, (record, told) in zip(found, expected, strict=True):
        key = record["key"]
        assert message.content() == told["text"].encode() * told["repeats"]
        assert (message.tag, message.keys) == (told.get("tag", key), told.get("keys", [key]))
        assert told.get("properties", {"record": key}).items() <= message.properties.items()


def check_packs(store: ReadableStore, copy: Copy) -> None:
    """Checks that each record is as it was stored, and that each way to it gives its messages."""
    for topic in {record["topic"] for record in copy.manifest["records"]}:
        records = [record for record in copy.manifest["records"] if record["topic"] == topic]
        for unpack in (None, True):
            check_contents(list(store.scan(topic=topic, unpack=unpack)), records)
        for found, record in zip(store.scan(topic=topic, unpack=False), records, strict=True):
            assert found.physical_offset == record["physical_offset"]
            assert found.queue_offset == record["queue_offset"]
            stored_sys_flag = int.from_bytes(found.record[36:40])
            assert stored_sys_flag & COMPRESSION_BITS == record["compression_flag"]
            check_contents(found.unpack(), [record])
            offsets = range(found.physical_offset, found.physical_offset + len(record["contents"]))
            check_contents([store.read_at(offset) for offset in offsets], [record])
            if not copy.has_queues:
                continue
            with store.read(topic, 0, record["queue_offset"], max_messages=1) as batch:
                check_contents(batch[0].unpack(), [record])
            check_contents(store.query_key(topic, record["key"]), [record])
        if topic == "failing":
            check_contents(list(store.scan(topic="%DLQ%failing", unpack=True)), records)


def finish_jobs(store: Store, group: str, topic: str, count: int) -> list[MessageView]:
    """Finishes `count` jobs, and checks that the group gets no others."""
    messages: list[MessageView] = []
    with store.consumer(group, topic, start_from="first") as consumer:
        while len(messages) < count:
            deliveries = consumer.poll(timeout=PATIENCE)
            assert deliveries, f"{group} got {len(messages)} jobs of {count}"
            for delivery in deliveries:
                messages.append(delivery.message)
                assert delivery.acknowledge()
        assert consumer.poll(timeout=0) == []
    return messages


@pytest.mark.parametrize("kept", PACK_STORES, ids=name_of)
def test_packs_and_compressed_messages_give_their_contents(kept: Path, tmp_path: Path) -> None:
    copy = Copy(kept, tmp_path)
    before = copy.files()
    copy.verify()
    with Store.open_reader(copy.path, **copy.options) as reader:
        check_packs(reader, copy)
    assert copy.files() == before
    with copy.open() as store:
        report = store.recovery_report
        assert report.clean_stop == (copy.manifest["closed"] == "clean shutdown")
        assert (report.damage, report.end_offset) == (None, copy.manifest["max_offset"])
        check_packs(store, copy)
        packs = [record for record in copy.manifest["records"] if record["topic"] == "readings"]
        if copy.has_queues:
            jobs = finish_jobs(store, "new", "readings", len(packs))
            check_contents([message for job in jobs for message in job.unpack()], packs)
        placed = store.append_packed("readings", ["one", "more"], compression="zstd", queue_id=0)
        assert placed.queue_offset == len(packs)
    copy.verify()
    if copy.has_queues:
        shutil.rmtree(copy.path / "index")
        with copy.open() as store:
            keyed = [told for record in packs for told in record["contents"] if "keys" in told]
            for told in (keyed[0], keyed[-1]):
                found = store.query_key("readings", told["keys"][0])
                assert told["text"] * told["repeats"] in [message.text() for message in found]
        copy.verify()


def check_found(found: Iterable[MessageView], expected: list[dict[str, Any]]) -> None:
    assert [(it.topic, it.physical_offset, it.text(), it.tag, it.keys) for it in found] == [
        (it["topic"], it["physical_offset"], it["text"].ljust(it["size"]), it["tag"], [it["key"]])
        for it in expected
    ]


def check_searches(store: ReadableStore, copy: Copy) -> None:
    """Checks the scans that jump by the block index, and the look-ups by key."""
    log = copy.manifest["log"]
    check_found(store.scan(), log)
    for topic in ("images", "alarms", "readings", "drafts", "notes"):
        expected = [told for told in log if told["topic"] == topic]
        check_found(store.scan(topic=topic), expected)
        check_found(store.scan(topic=topic, reverse=True), expected[::-1])
    for tag in ("fire", "odd"):
        check_found(store.scan(filter=tag), [told for told in log if told["tag"] == tag])
    first, last = (log[index]["store_timestamp_ms"] for index in (70, -5))
    in_span = [told for told in log if first <= told["store_timestamp_ms"] <= last]
    check_found(store.scan(from_time=first, until_time=last), in_span)
    for topic, key in (("readings", "sensor-3"), ("images", "image-100"), ("notes", "deleted-1")):
        expected = [told for told in log if told["key"] == key]
        check_found(store.scan(topic=topic, key=key), expected)
        if copy.has_queues:
            check_found(store.query_key(topic, key), expected)


@pytest.mark.parametrize("where", ["original", "copy"])
@pytest.mark.parametrize("kept", FOLLOWED_STORES, ids=name_of)
def test_followers_continue_and_indexes_find_each_message(
    kept: Path, where: str, tmp_path: Path
) -> None:
    copy = Copy(kept, tmp_path)
    manifest = copy.manifest
    if where == "original":
        pass_for_the_original(copy.path)
    before = copy.files()
    copy.verify()
    with Store.open_reader(copy.path, **copy.options) as reader:
        check_searches(reader, copy)
    assert copy.files() == before
    with copy.open() as store:
        report = store.recovery_report
        assert report.clean_stop == (manifest["closed"] == "clean shutdown")
        assert (report.damage, report.end_offset) == (None, manifest["max_offset"])
        check_searches(store, copy)
        for follower in manifest["followers"]:
            topic = follower["topic"]
            wanted = [told for told in manifest["log"] if topic in (None, told["topic"])]
            with store.scan(name=follower["name"], topic=topic) as scan:
                check_found(scan, wanted[follower["committed"] :])
                scan.commit()
        for topic, end in manifest["deleted_queue_ends"].items():
            assert topic not in store.topics()
            assert store.next_queue_offset(topic, 0) == end
        store.append("readings", "one more")
    copy.verify()
    with Store.open_reader(copy.path, **copy.options) as reader:
        for follower in manifest["followers"]:
            with reader.scan(name=follower["name"], topic=follower["topic"]) as scan:
                assert [message.text() for message in scan] == ["one more"]


@pytest.mark.parametrize("kept", REFUSING_STORES, ids=name_of)
def test_a_store_that_refuses_appends_at_its_limit_keeps_its_unfinished_jobs(
    kept: Path, tmp_path: Path
) -> None:
    """The test names only `shared`, so the store has the settings that its writer recorded."""
    copy = Copy(kept, tmp_path)
    ready = copy.manifest["ready"]
    copy.verify()
    with copy.open() as store:
        assert store.recovery_report.clean_stop == (copy.manifest["closed"] == "clean shutdown")
        in_log = [message.text() for message in store.scan(topic="readings", unpack=False)]
        assert sorted(in_log) == sorted([*copy.manifest["finished"], *ready])
        added = 0
        with pytest.raises(Error) as refusal:
            # This is twice the limit.
            while added < 128:
                store.append("readings", "x" * 8192, queue_id=0)
                added += 1
        assert refusal.value.status == Status.DISK_USAGE_HIGH
        store.remove_expired()
        assert {store.job_state("uplink", job) for job in ready.values()} == {"ready"}
        jobs = finish_jobs(store, "uplink", "readings", len(ready) + added)
        assert Counter(job.text() for job in jobs) == Counter([*ready, *["x" * 8192] * added])
        scheduled = [job.message.text() for job in store.delays("readings").first]
        assert scheduled == copy.manifest["scheduled"]
    copy.verify()


@pytest.fixture(scope="module")
def small_library(tmp_path_factory: pytest.TempPathFactory) -> Library:
    return Library(tmp_path_factory.mktemp("lite"), "cairnlog-lite", "")


@pytest.mark.parametrize("where", ["original", "copy"])
@pytest.mark.parametrize("kept", LITE_STORES, ids=name_of)
def test_the_small_library_continues_its_store(
    kept: Path, where: str, small_library: Library, tmp_path: Path
) -> None:
    """The step `scan` compares the body of each message."""
    copy = Copy(kept, tmp_path)
    count, ends = copy.manifest["message_count"], copy.manifest["queue_ends"]
    if where == "original":
        pass_for_the_original(copy.path)
    said = small_library.run(copy.path, "scan reader append @early append close")
    assert {line["status"] for line in said} == {"OK"}, small_library.errors
    opened, scanned, read, appended, _, appended_early, _ = said
    assert (scanned["count"], read["count"]) == (count, count)
    assert (appended["next"], appended_early["next"]) == (ends["t"] + 1, ends["early"] + 1)
    if where == "original":
        assert opened["checked"] < MANY, "recovery has not used the saved queue offsets"
    copy.verify()


@pytest.mark.parametrize("kept", LITE_STORES, ids=name_of)
def test_the_engine_builds_the_queues_of_a_store_of_the_small_library(
    kept: Path, tmp_path: Path
) -> None:
    copy = Copy(kept, tmp_path)
    count, ends = copy.manifest["message_count"], copy.manifest["queue_ends"]
    copy.verify()
    copy.options["consume_queue_enable"] = True
    with copy.open() as store:
        report = store.recovery_report
        assert report.clean_stop == (copy.manifest["closed"] == "clean shutdown")
        assert (report.damage, report.bytes_set_aside) == (None, 0)
        assert store.min_offset == copy.manifest["min_offset"]
        for offset in range(ends["t"] - count, ends["t"]):
            with store.read("t", 0, offset, max_messages=1) as batch:
                assert batch[0].text() == str(offset).ljust(BODY_BYTES)
        for topic, end in ends.items():
            assert store.append(topic, "one more", queue_id=0).queue_offset == end
    copy.verify()


@pytest.mark.parametrize("kept", LITE_STORES, ids=name_of)
def test_the_tool_builds_no_queues_in_a_store_of_the_small_library(
    kept: Path, tmp_path: Path
) -> None:
    copy = Copy(kept, tmp_path)
    output_of([built("cairnlog"), "recover", copy.path], None)
    assert not (copy.path / "consumequeue").exists()


@pytest.fixture(scope="module")
def moment_library(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Also starts the server for `run_check`. Each check then sets its own clocks and boot id."""
    library = compile_library(tmp_path_factory.mktemp("moment"))
    start_server(environment_at(library, 0, 0, Path(os.devnull)))
    return library


def moment(copy: Copy, library: Path, minutes: int, where: str) -> dict[str, str]:
    """The environment of a program that starts some minutes after the store was written."""
    written = copy.manifest["written_at"]
    boot_id = copy.path.with_name("boot_id")
    boot_id.write_text(written["boot_id"] if where == "same-boot" else OTHER_BOOT_ID)
    later_ms = minutes * 60_000
    uptime_ms = written["uptime_ms"] if where == "same-boot" else 0
    return environment_at(library, written["wall_ms"] + later_ms, uptime_ms + later_ms, boot_id)


@pytest.mark.parametrize("kept", JOB_STORES, ids=name_of)
def test_a_reader_lists_the_jobs_and_changes_nothing(
    kept: Path, moment_library: Path, tmp_path: Path
) -> None:
    copy = Copy(kept, tmp_path)
    environment = moment(copy, moment_library, 1, "copy")
    before = copy.files()
    copy.verify(environment)
    run_check([FIXTURES / "check_jobs.py", tmp_path, "read"], environment)
    assert copy.files() == before


@pytest.mark.parametrize("where", ["same-boot", "next-boot", "copy"])
@pytest.mark.parametrize("kept", JOB_STORES, ids=name_of)
def test_jobs_continue(kept: Path, where: str, moment_library: Path, tmp_path: Path) -> None:
    """The clock and the boot id are set, because they decide which jobs are due, and whether the
    live positions count. A copy is opened on another machine."""
    copy = Copy(kept, tmp_path)
    if where != "copy":
        pass_for_the_original(copy.path)
    check: list[str | Path] = [FIXTURES / "check_jobs.py", tmp_path]
    for number, minutes in enumerate(OPENINGS):
        environment = moment(copy, moment_library, minutes, where)
        run_check([*check, "open", str(number), where], environment)
        copy.verify(environment)


@pytest.mark.parametrize("where", ["same-boot", "next-boot", "copy"])
@pytest.mark.parametrize("kept", PRESET_STORES, ids=name_of)
def test_a_job_queue_continues(
    kept: Path, where: str, moment_library: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    copy = Copy(kept, tmp_path)
    monkeypatch.chdir(tmp_path)
    if where != "copy":
        pass_for_the_original(copy.path)
    for step, minutes in (("read", 1), ("waiting", 1), ("due", 145)):
        environment, before = moment(copy, moment_library, minutes, where), copy.files()
        run_check([FIXTURES / "check_preset.py", step], environment)
        copy.verify(environment)
        assert step != "read" or copy.files() == before


@pytest.mark.parametrize("where", ["same-boot", "next-boot", "copy"])
@pytest.mark.parametrize("kept", STEERED_STORES, ids=name_of)
def test_pauses_outboxes_retries_and_levels_continue(
    kept: Path, where: str, moment_library: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    copy = Copy(kept, tmp_path)
    monkeypatch.chdir(tmp_path)
    if where != "copy":
        pass_for_the_original(copy.path)
    check: list[str | Path] = [FIXTURES / "check_steered.py"]
    environment = moment(copy, moment_library, 1, where)
    before = copy.files()
    run_check([*check, "read"], environment)
    assert copy.files() == before
    # Jobs are due after 60 and 180 minutes. The last opening shows that none of them comes again.
    for minutes in (1, 120, 240, 480):
        environment = moment(copy, moment_library, minutes, where)
        run_check([*check, str(minutes)], environment)
        copy.verify(environment)


@pytest.mark.parametrize("where", ["same-boot", "next-boot", "copy"])
@pytest.mark.parametrize("kept", HISTORY_STORES, ids=name_of)
def test_jobs_continue_after_a_replaced_group_a_restore_and_a_reboot(
    kept: Path, where: str, moment_library: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    copy = Copy(kept, tmp_path)
    monkeypatch.chdir(tmp_path)
    if where != "copy":
        pass_for_the_original(copy.path)
    # The last job to be due is the run of a series, after 4 days.
    for step, minutes in (("waiting", 1), ("due", 5 * 24 * 60)):
        environment = moment(copy, moment_library, minutes, where)
        run_check([FIXTURES / "check_history.py", step], environment)
        copy.verify(environment)


@pytest.mark.parametrize("where", ["same-boot", "next-boot", "copy"])
@pytest.mark.parametrize("kept", WORKER_STORES, ids=name_of)
def test_results_snoozes_and_limits_for_keys_continue(
    kept: Path, where: str, moment_library: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    copy = Copy(kept, tmp_path)
    monkeypatch.chdir(tmp_path)
    if where != "copy":
        pass_for_the_original(copy.path)
    for step, minutes in (("waiting", 1), ("due", 2 * 24 * 60)):
        environment = moment(copy, moment_library, minutes, where)
        run_check([FIXTURES / "check_workers.py", step], environment)
        copy.verify(environment)


@pytest.mark.parametrize("kept", TASK_STORES, ids=name_of)
def test_a_worker_runs_the_waiting_tasks(
    kept: Path, moment_library: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    copy = Copy(kept, tmp_path)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PYTHONPATH", str(FIXTURES), prepend=os.pathsep)
    environment = moment(copy, moment_library, 80, "copy")
    program = f"from tasks_of_{copy.manifest['kind']} import check; check({copy.manifest})"
    output_of([sys.executable, "-c", program], environment)
    copy.verify(environment)
