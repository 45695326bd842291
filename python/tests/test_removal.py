"""Small and full disks, and removal of old files: when other programs fill the disk, and before a
group has read them."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from conftest import LONG, OpenStore, wait_until

FILLED_BY_OTHERS = """
import os, sys, time, cairnlog
disk = os.getcwd()
options = {"reserve_ahead_bytes": "1M"}
with cairnlog.Store.open("store", segment_size_bytes="64K", **options) as store:
    for _ in range(60):
        store.append("t", bytes(10000))
before = len(os.listdir("store/commitlog"))
with open("of another program", "wb") as file:
    while os.statvfs(disk).f_bavail * 100 > os.statvfs(disk).f_blocks * 7:
        file.write(bytes(65536))
        file.flush()
options |= {"clean_resource_interval_ms": 20, "delete_commit_log_files_interval_ms": 0}
options |= {"clean_file_forcibly_enable": True}
with cairnlog.Store.open("store", retention_enable=True, **options):
    time.sleep(0.5)
print(before, len(os.listdir("store/commitlog")))
"""


# The store begins with less free space than `reserve_ahead_bytes`, and fills the disk.
SMALL_FROM_THE_START = """
import cairnlog
stored = 0
with cairnlog.Store.open("store", segment_size_bytes="4M") as store:
    while True:
        try:
            store.append("t", bytes(100_000))
        except cairnlog.DiskFullError:
            break
        stored += 1
    store.flush()
    store.remove_before(store.max_offset)
    store.append("t", b"last")
with cairnlog.Store.open_reader("store") as reader:
    (last,) = [message for message in reader.scan() if message.body == b"last"]
    print(stored, last.queue_offset)
"""

RESULTS_IN_THE_RESERVE = """
import cairnlog, shutil, time
from cairnlog._tasks import Results
options = {"segment_size_bytes": "64K", "max_message_size_bytes": "8K"}
with cairnlog.Store.open("store", preset="jobs", **options) as store:
    results = Results(store, "results")
    results.set("first", "1")
    with open("other", "wb") as other:
        other.write(bytes(shutil.disk_usage(".").free - 1_500_000))
    try:
        while True:
            store.append_many([results.change("new", "ready", is_new=True)])
            time.sleep(0.1)
    except cairnlog.BusyError as error:
        print(error.status.name)
    results.set("old", "done")
    print(results.get("old").decode(), results.count("chord", "part"))
"""


COMPLETELY_FULL = """
import contextlib, os, pathlib, shutil, time
import cairnlog

options = dict(preset="jobs", segment_size_bytes="256K", max_message_size_bytes="32K")
with cairnlog.Store.open("store", **options) as store, store.consumer("g", "mails") as worker:
    for _ in range(4):
        store.append("mails", bytes(20_000), delay=3600)
    for _ in range(400):
        store.append("mails", bytes(20_000))
    store.wait_dispatched(store.max_offset)
    while sum(file.stat().st_size for file in pathlib.Path().glob("store/*.ballast")) < 500_000:
        time.sleep(0.1)
    with open("other", "wb", buffering=0) as other:
        with contextlib.suppress(OSError):
            while True:
                other.write(bytes(4096))
    with contextlib.suppress(cairnlog.Error):
        while True:
            store.append("mails", bytes(100), properties=dict(CAIRN_FINISHES="true"))
    for _ in range({finished}):
        worker.poll(1, 120)[0].acknowledge()
    end = time.monotonic() + {wait}
    # The store takes some of the free space again, for its ballast.
    while not (is_free := shutil.disk_usage(".").free >= 5_000_000) and time.monotonic() < end:
        time.sleep(0.1)
print(is_free, os.path.exists("store/abort"))
print(cairnlog.Store.open_reader("store").backlog("g", "mails").scheduled)
"""


MOSTLY_FAILING = """
import contextlib, shutil, time
import cairnlog

def left(jobs):
    return jobs.ready + jobs.running + jobs.scheduled

def work(job):
    if job.message.body[0] < 6:
        raise KeyError

options = dict(preset="jobs", segment_size_bytes="512K", max_message_size_bytes="32K")
with cairnlog.Store.open("store", **options) as store:
    store.consumer("g", "mails").close()
    count = 0
    # The store can refuse first, because other threads also take space.
    with contextlib.suppress(cairnlog.BusyError):
        while shutil.disk_usage(".").free > 2_200_000:
            store.append("mails", bytes([count % 10]) * 7000)
            count += 1
    assert count * 7000 > 10 << 20, count
    with store.subscribe("g", "mails", work, retry_delays=[1], max_reconsume_times=1):
        # A slow machine gets more time, as long as jobs end.
        fewest = count
        end = time.monotonic() + 120
        while remaining := left(jobs := store.backlog("g", "mails")):
            if remaining < fewest:
                fewest = remaining
                end = time.monotonic() + 120
            assert time.monotonic() < end, f"stuck: {jobs}"
            time.sleep(0.2)
    print(store.backlog("g", "mails").dead == sum(number % 10 < 6 for number in range(count)))
"""

FILLED_WHILE_CLOSED = """
import contextlib, os, time
import cairnlog

def ballast_bytes():
    with contextlib.suppress(FileNotFoundError):
        return os.path.getsize("store/retention.ballast")
    return 0

def wait_until(is_so):
    end = time.monotonic() + 120
    while not is_so() and time.monotonic() < end:
        time.sleep(0.1)
    return is_so()

options = dict(preset="jobs", segment_size_bytes="4M", max_message_size_bytes="32K")
with cairnlog.Store.open("store", clean_resource_interval_ms=100, **options) as store:
    store.consumer("g", "mails").close()
    for number in range(3000):
        store.append("mails", bytes([number % 10]) * 1000)
    print(wait_until(lambda: ballast_bytes() > 1 << 20))
with open("other", "wb", buffering=0) as other, contextlib.suppress(OSError):
    while True:
        other.write(bytes(4096))
done = set()

def work(job):
    if job.message.body[0] == 0 and job.reconsume_times == 0:
        raise KeyError
    done.add(job.id)

with cairnlog.Store.open("store") as store:
    with store.subscribe("g", "mails", work, retry_delays=[1]):
        print(wait_until(lambda: len(done) == 3000))
"""

KILLED_ON_A_FULL_DISK = """
import contextlib, subprocess, sys
import cairnlog

with cairnlog.Store.open("store", preset="jobs") as store:
    store.append_many(cairnlog.Message("mails", str(number)) for number in range(3))
with open("other", "wb", buffering=0) as other, contextlib.suppress(OSError):
    while True:
        other.write(bytes(4096))
worker = '''
import cairnlog, os
store = cairnlog.Store.open("store")
job = (consumer := store.consumer("g", "mails")).poll(1, 30)[0]
print(job.message.text(), job.acknowledge(), flush=True)
os.kill(os.getpid(), 9)
'''
for _ in range(3):
    subprocess.run([sys.executable, "-c", worker])
"""

LARGE_RESULTS = """
import cairnlog

with cairnlog.Store.open("store", preset="jobs") as store, store.consumer("g", "pages") as worker:
    store.append_many([cairnlog.Message("pages", bytes(100))] * 1950)
    print(sum(worker.poll(1, 60)[0].acknowledge(result=bytes(50_000)) for _ in range(1950)))
"""

ENDS_BEFORE_A_PAGE_THAT_WAS_NEVER_WRITTEN = """
import contextlib, os, subprocess
import cairnlog

page = 100 * os.sysconf("SC_PAGE_SIZE")
if os.fork() == 0:
    store = cairnlog.Store.open("store", preset="jobs", segment_size_bytes="8M")
    first = store.append("t", "x")
    overhead = first.end_offset - first.physical_offset - 1
    store.append("t", bytes(page - 24 - first.end_offset - overhead))
    store.flush()
    os._exit(0)
os.wait()
log = "store/commitlog/" + "0" * 20
subprocess.run(["fallocate", "-p", "-o", str(page), "-l", "8M", log], check=True)
with contextlib.suppress(FileNotFoundError):
    os.remove("store/retention.ballast")
with open("other", "wb", buffering=0) as other, contextlib.suppress(OSError):
    while True:
        other.write(bytes(4096))
store = cairnlog.Store.open("store", preset="jobs")
print(page - store.max_offset, flush=True)
os._exit(0)
"""

# The messages are so small that a job queue would refuse them far below the limit.
LOG_WITH_A_LIMIT = """
import contextlib, cairnlog
options = {"segment_size_bytes": "1M", "max_total_bytes": "8M", "when_full": "refuse"}
with cairnlog.Store.open("store", retention_enable=True, **options) as store:
    with contextlib.suppress(cairnlog.StateError):
        while True:
            store.append_many([cairnlog.Message("readings", bytes(20))] * 200)
    print(store.max_offset >> 20)
"""


def on_a_small_disk(directory: Path, program: str, size: str = "20M") -> list[str]:
    """Runs a program in a file system of its own. Returns the words that it prints."""
    # The mount is in its own namespace and disappears when the process ends.
    mount = f'mount -t tmpfs -o size={size} none "$0" && cd "$0" && exec "$@"'
    command = ["unshare", "-rm", "sh", "-c", mount, str(directory)]
    if subprocess.run([*command, "true"], capture_output=True, check=False).returncode != 0:
        pytest.skip("no file system can be mounted here")
    done = subprocess.run(
        [*command, sys.executable, "-c", program],
        capture_output=True,
        check=False,
        text=True,
        env={**os.environ, "PYTHONPATH": os.pathsep.join(sys.path)},
    )
    assert done.returncode == 0, done.stderr[-2000:]
    return done.stdout.split()


@pytest.mark.needs_linux("a mount in a namespace")
def test_files_stay_if_others_fill_the_disk(tmp_path: Path) -> None:
    before, after = on_a_small_disk(tmp_path, FILLED_BY_OTHERS)
    assert before == after == "10"


@pytest.mark.needs_linux("a mount in a namespace")
def test_no_result_is_refused_while_a_fifth_of_the_disk_is_free(tmp_path: Path) -> None:
    assert on_a_small_disk(tmp_path, LARGE_RESULTS, "120M") == ["1950"]


@pytest.mark.needs_linux("a mount in a namespace")
def test_an_opening_on_a_full_disk_reads_no_page_after_the_end(tmp_path: Path) -> None:
    assert on_a_small_disk(tmp_path, ENDS_BEFORE_A_PAGE_THAT_WAS_NEVER_WRITTEN) == ["24"]


@pytest.mark.needs_linux("a mount in a namespace")
def test_a_small_disk_takes_messages(tmp_path: Path) -> None:
    stored, next_offset = on_a_small_disk(tmp_path, SMALL_FROM_THE_START)
    assert stored == next_offset
    assert int(stored) > 100


@pytest.mark.needs_linux("a mount in a namespace")
def test_a_log_of_small_messages_reaches_its_limit(tmp_path: Path) -> None:
    assert on_a_small_disk(tmp_path, LOG_WITH_A_LIMIT) == ["8"]


@pytest.mark.needs_linux("a mount in a namespace")
def test_a_disk_that_refuses_new_tasks_takes_results(tmp_path: Path) -> None:
    assert on_a_small_disk(tmp_path, RESULTS_IN_THE_RESERVE) == ["DISK_USAGE_HIGH", "done", "1"]


@pytest.mark.needs_linux("a mount in a namespace")
def test_finished_jobs_free_a_disk_that_is_completely_full(tmp_path: Path) -> None:
    program = COMPLETELY_FULL.format(finished=400, wait=60)
    assert on_a_small_disk(tmp_path, program) == ["True", "False", "4"]


@pytest.mark.needs_linux("a mount in a namespace")
def test_a_job_queue_closes_on_a_disk_that_is_completely_full(tmp_path: Path) -> None:
    program = COMPLETELY_FULL.format(finished=1, wait=0)
    assert on_a_small_disk(tmp_path, program) == ["False", "False", "4"]


@pytest.mark.needs_linux("a mount in a namespace")
def test_a_backlog_that_mostly_fails_drains_on_a_full_disk(tmp_path: Path) -> None:
    assert on_a_small_disk(tmp_path, MOSTLY_FAILING) == ["True"]


@pytest.mark.needs_linux("a mount in a namespace")
def test_jobs_are_retried_on_a_disk_that_has_filled_while_the_store_was_closed(
    tmp_path: Path,
) -> None:
    assert on_a_small_disk(tmp_path, FILLED_WHILE_CLOSED) == ["True", "True"]


@pytest.mark.needs_linux("a mount in a namespace")
def test_killed_workers_continue_on_a_disk_that_is_completely_full(tmp_path: Path) -> None:
    said = on_a_small_disk(tmp_path, KILLED_ON_A_FULL_DISK)
    assert said == ["0", "True", "1", "True", "2", "True"]


def test_messages_that_a_group_has_missed_are_reported(
    open_store: OpenStore, caplog: pytest.LogCaptureFixture
) -> None:
    store = open_store(segment_size_bytes="64K")
    store.commit_offset("billing", "orders", 0, 0)
    for _ in range(100):
        store.append("orders", bytes(1000))
    store.flush()
    assert store.wait_dispatched(store.max_offset, LONG)
    store.commit_offset("billing", "orders", 0, 10)
    store.commit_offset("shipping", "orders", 0, 100)
    assert store.remove_before(64 * 1024).files == 1
    (progress,) = store.group_progress("billing")
    missed = progress.min_offset - progress.committed
    assert missed > 0

    def reports() -> list[str]:
        texts = [record.getMessage() for record in caplog.records]
        return [text for text in texts if "had not consumed" in text]

    wait_until(reports)
    (report,) = reports()
    for part in ("billing", "orders", f"missed={missed}"):
        assert part in report
    with store.consumer("billing", "orders") as consumer:
        assert len(consumer.poll(100, LONG)) > 0
    wait_until(lambda: "removed unread" in caplog.text)
    assert caplog.text.count(f"missed={missed}") == 2


FLOOD = """
import contextlib, logging, os
import cairnlog

logging.disable()

def overwrite(offset, data):
    with open("store/commitlog/" + "0" * 20, "r+b") as file:
        os.pwrite(file.fileno(), data, offset)

def flood():
    with open("other", "wb", buffering=0) as other, contextlib.suppress(OSError):
        while True:
            other.write(bytes(4096))
"""

KILLED_IN_A_BATCH = """
options = dict(segment_size_bytes="8M", flush_interval_ms="1h", flush_thorough_interval_ms="1h")
with cairnlog.Store.open("store", **options) as store:
    end = store.append("changes", "acknowledged").end_offset
if os.fork() == 0:
    store = cairnlog.Store.open("store", **options, consume_queue_enable=False)
    store.append_batch("changes", [cairnlog.Message("changes", "x" * 2000)] * 500)
    os._exit(0)
os.wait()
overwrite(end + 7, b"\\x5c")  # The batch is pending, as before its last byte is written.
flood()
store = cairnlog.Store.open("store")
print(*(message.text() for message in store.scan()), os.path.exists("store/lost+found"))
"""

REFUSED_WITH_BALLAST = """
import time

def ballast():
    return os.stat("store/retention.ballast").st_blocks

options = dict(preset="jobs", segment_size_bytes="1M", max_message_size_bytes="8K")
with cairnlog.Store.open("store", **options, reserve_ahead_bytes="1M") as store:
    last = [store.append("mails", "x" * 1000) for _ in range(100)][-1]
    while not os.path.exists("store/retention.ballast") or not ballast():
        time.sleep(0.01)
overwrite(last.physical_offset + 200, b"y")
flood()
before = ballast()
try:
    cairnlog.Store.open("store")
except cairnlog.CorruptionError:
    print(before, ballast())
"""


@pytest.mark.needs_linux("a mount in a namespace")
def test_a_store_that_was_killed_in_a_batch_opens_on_a_full_disk(tmp_path: Path) -> None:
    assert on_a_small_disk(tmp_path, FLOOD + KILLED_IN_A_BATCH) == ["acknowledged", "False"]


@pytest.mark.needs_linux("a mount in a namespace")
def test_a_refused_opening_keeps_the_ballast(tmp_path: Path) -> None:
    before, after = on_a_small_disk(tmp_path, FLOOD + REFUSED_WITH_BALLAST)
    assert before == after != "0"


HELD_BY_A_RUNNING_JOB = """
import shutil
store = cairnlog.Store.open("store", segment_size_bytes="4M")
worker = store.consumer("g", "t")
for _ in range(45):
    store.append("t", "x" * 100_000)
(job,) = worker.poll(1, 120)
body = job.message.body
store.remove_before(store.max_offset)
flood()
with contextlib.suppress(cairnlog.Error):
    while True:
        store.append("t", bytes(100_000))
try:
    job.acknowledge(result=bytes(3_000_000))
except cairnlog.Error:
    print(shutil.disk_usage(".").free > 2_500_000, bytes(body) == b"x" * 100_000)
"""


@pytest.mark.needs_linux("a mount in a namespace")
def test_a_job_that_waits_for_space_frees_that_of_its_deleted_file(tmp_path: Path) -> None:
    assert on_a_small_disk(tmp_path, FLOOD + HELD_BY_A_RUNNING_JOB) == ["True", "True"]
