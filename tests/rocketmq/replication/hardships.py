"""Pairs on a slow link, with a slow and cold disk, or with a small one.

Each pair runs until the slave has everything. Then the master is killed, and the slave is promoted.
A model says what it must have.

SPDX-License-Identifier: Apache-2.0
"""

import os
import subprocess
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from shutil import disk_usage

from controls import (
    MASTER_PORT,
    SLAVE_PORT,
    Machine,
    level,
    machine,
    started,
    stock_broker,
    wait,
)
from durability.faults.faults import small_file_system, why_no_mount
from harness.build_outputs import built, calls_library
from proxy import Proxy
from rocketmq.stock_broker import BROKER_RELEASES
from rocketmq.stock_judge import Release

Kind = Release | None
"""A release of RocketMQ, or None for cairnlog."""

KINDS: tuple[Kind, ...] = (None, *BROKER_RELEASES)
MIB = 1 << 20
BODY_BYTES = 100_000
# The delay levels of 1 and 5 seconds.
SOON, LATER = 1, 2


def our_options(file_bytes: int) -> tuple[str, ...]:
    return (f"segment_size_bytes={file_bytes}", "max_hash_slot_num=1000", "max_index_num=4000")


def their_settings(file_bytes: int) -> tuple[str, ...]:
    # A broker gives a transaction up after it has asked about it in vain.
    never = "transactionCheckInterval=3600000"
    return (f"mappedFileSizeCommitLog={file_bytes}", "timerWheelEnable=true", never)


def open_master(kind: Kind, root: Path, file_bytes: int, *options: str) -> Machine:
    if kind:
        return stock_broker(root, "ASYNC_MASTER", release=kind, others=their_settings(file_bytes))
    return machine(root, "role=async_master", *our_options(file_bytes), *options)


class Model:
    """Writes through a master, and remembers what the promoted slave must have."""

    def __init__(self, master: Machine, kind: Kind) -> None:
        self.master, self.kind = master, kind
        self.orders: dict[str, int] = {}
        self.reminders: list[str] = []
        self.offset = 0

    def fill(self, mib: int) -> None:
        """Appends orders."""
        for _ in range(mib * MIB // BODY_BYTES):
            body = f"order-{len(self.orders)}"
            sent = self.master.call(
                "send", "orders", 0, body.ljust(BODY_BYTES, "."), 0, "-", 0, "-"
            )
            self.orders[body] = sent["physical_offset"]

    def remind(self, name: str, delay_level: int, seconds: float) -> None:
        """Appends one message with a delay level, and one with a time."""
        at_ms = int((time.time() + seconds) * 1000)
        self.master.call("send", "reminders", 0, f"{name}-level", delay_level, "-", 0, "-")
        self.master.call("send", "reminders", 0, f"{name}-time", 0, "-", at_ms, "-")
        self.reminders += [f"{name}-level", f"{name}-time"]

    def wait_for_reminders(self, one: Machine, kind: Kind) -> None:
        count = len(self.reminders)
        if kind:
            words = ("pull", "billing", "reminders", 0, count - 1, 1)
            wait("not all reminders came", lambda: bool(one.call(*words)))
        else:
            wait("reminders wait", lambda: one.call("waiting") == 0)

    def commit(self) -> None:
        """Lets a group consume all orders but three."""
        self.offset = len(self.orders) - 3
        if self.kind:
            # This creates the group.
            self.master.call("pull", "billing", "orders", 0, 0, 1)
        self.master.call("commit", "billing", "orders", 0, self.offset)

    def begin_transaction(self) -> None:
        self.master.call("send", "sales", 0, "open", 0, "shop", 0, "-")

    def wait_for_offset(self, slave: Machine) -> None:
        words = ("offset", "billing", "orders", 0)
        wait("the offset does not follow", lambda: slave.call(*words) == self.offset)

    def check(self, promoted: Machine, removed: Sequence[str] = ()) -> None:
        """``removed`` are the reminders that came before the beginning of the log."""
        self.wait_for_reminders(promoted, None)
        begin = promoted.call("begin")
        kept = [body for body, offset in self.orders.items() if offset >= begin]
        assert promoted.call("texts", "orders") == kept
        assert len(kept) > 3, "the group lacks messages"
        came = promoted.call("texts", "reminders")
        assert sorted([*came, *removed]) == sorted(self.reminders), came
        assert promoted.call("halves") == ["open"]
        assert promoted.call("offset", "billing", "orders", 0) == self.offset
        promoted.close()


def forget_pages(root: Path) -> None:
    """Takes the log out of the page cache."""
    for path in (root / "commitlog").iterdir():
        with path.open("rb") as file:
            os.fsync(file.fileno())
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def slow_link_and_slow_cold_disk(work: Path) -> None:
    """The link has 2 MB/s and 50 ms. Each sync of the slave takes 30 ms. The slave starts again
    with a newest file of 5 MiB that is not in memory."""
    slow = ("env", f"LD_PRELOAD={calls_library(work / 'calls.so')}", "CALLS_SYNC_US=30000")
    pairs = [(kind, None) for kind in KINDS] + [(None, kind) for kind in BROKER_RELEASES]
    for kinds in pairs:
        place = work / "-".join(kind or "cairnlog" for kind in kinds)
        place.mkdir()
        print(place.name, flush=True)
        with Proxy(MASTER_PORT, delay_s=0.05, bytes_per_s=2e6) as link:
            copy_slowly(place, kinds, link.port, slow)


def copy_slowly(work: Path, kinds: tuple[Kind, Kind], port: int, slow: Sequence[str]) -> None:
    (of_master, of_slave), root, size = kinds, work / "slave", 16 * MIB

    def open_slave() -> Machine:
        if of_slave:
            others = their_settings(size)
            return stock_broker(root, "SLAVE", port, release=of_slave, others=others, prefix=slow)
        addresses = (
            f"ha_master_address=127.0.0.1:{port}",
            f"master_address=127.0.0.1:{MASTER_PORT - 1}",
        )
        return machine(root, "role=slave", *addresses, *our_options(size), prefix=slow)

    told = [f"stock_slave_address=127.0.0.1:{SLAVE_PORT - 1}"] if of_slave else []
    model = Model(open_master(of_master, work / "master", size, *told), of_master)
    model.remind("early", SOON, 2)
    model.begin_transaction()
    model.fill(5)
    slave = open_slave()
    level(model.master, slave)
    slave.close()
    forget_pages(root)
    model.fill(2)
    slave = open_slave()
    model.wait_for_reminders(model.master, of_master)
    model.commit()
    model.wait_for_offset(slave)
    model.remind("late", LATER, 6)
    level(model.master, slave)
    model.master.kill()
    model.check(promote(slave, of_slave, model, size))


def promote(slave: Machine, kind: Kind, model: Model, file_bytes: int) -> Machine:
    """Makes a slave the master, and returns its store. A broker first delivers the reminders."""
    if not kind:
        slave.call("promote")
        return slave
    slave.close()
    subprocess.run([built("cairnlog"), "handover", slave.root], check=True, capture_output=True)
    promoted = open_master(kind, slave.root, file_bytes)
    model.wait_for_reminders(promoted, kind)
    promoted.close()
    return machine(slave.root, *our_options(file_bytes))


def a_small_slave(work: Path) -> None:
    """The disk of the slave has a fifth of the size of the master's log. A slave that cannot go
    on, because a message waits in its oldest file, says so."""
    if why := why_no_mount(work / "probe"):
        print(f"LEFT OUT: a slave with a small disk: {why}", flush=True)
        return
    for kind in KINDS:
        place = work / (kind or "cairnlog")
        print(place.name, flush=True)
        with small_slave(place) as slave:
            copy_to_small_disk(open_master(kind, place / "master", 4 * MIB), kind, slave)
    with small_slave(work / "full") as slave:
        model = Model(open_master(None, work / "full/master", 4 * MIB), None)
        model.remind("tomorrow", 18, 86_400)
        model.fill(70)
        wait("it does not say why", lambda: "waits in" in str(slave.call("status")["failure"]))
        assert slave.call("begin") == 0


def a_small_stock_slave(work: Path) -> None:
    """The same with a broker as the slave. It begins to remove files a minute after its start."""
    if why := why_no_mount(work / "probe"):
        print(f"LEFT OUT: a broker with a small disk: {why}", flush=True)
        return
    for kind in BROKER_RELEASES:
        print(kind, flush=True)
        told = f"stock_slave_address=127.0.0.1:{SLAVE_PORT - 1}"
        with small_slave(work / kind, kind) as slave:
            master = open_master(None, work / kind / "master", 4 * MIB, told)
            copy_to_small_disk(master, None, slave, kind)


@contextmanager
def small_slave(work: Path, kind: Kind = None) -> Iterator[Machine]:
    """Runs a slave that removes files as soon as it needs the space. Its disk has 60 MiB, or 120
    for a broker, whose timer takes 40."""
    root, before = work / "small/slave", len(started)
    with small_file_system(root.parent, (120 if kind else 60) << 10):
        try:
            if kind:
                often = ("cleanResourceInterval=50", "deleteFileBatchMax=1")
                early = ("diskMaxUsedSpaceRatio=70", "diskSpaceCleanForciblyRatio=70")
                others = (*their_settings(4 * MIB), *often, *early)
                yield stock_broker(root, "SLAVE", release=kind, others=others)
            else:
                often = ("retention_enable=true", "clean_resource_interval_ms=100")
                forcibly = "clean_file_forcibly_enable=true"
                options = (f"ha_master_address=127.0.0.1:{MASTER_PORT}", "reserve_ahead_bytes=1M")
                yield machine(root, "role=slave", *often, forcibly, *options, *our_options(4 * MIB))
        finally:
            # Otherwise the disk cannot be unmounted.
            for process in started[before:]:
                process.kill()
                process.wait()


def copy_to_small_disk(master: Machine, kind: Kind, slave: Machine, of_slave: Kind = None) -> None:
    def wait_for_slave() -> None:
        wait("the slave lacks something", lambda: slave.call("end") == master.call("end"), 180)

    model = Model(master, kind)
    model.remind("early", SOON, 2)
    early = list(model.reminders)
    model.wait_for_reminders(master, kind)
    if of_slave:
        # A broker does not wait for space, so the master must not be faster than its retention.
        for _ in range(60):
            wait("the broker frees no space", lambda: disk_usage(slave.root).free > 30 * MIB, 180)
            model.fill(10)
            wait_for_slave()
    else:
        model.fill(290)
    model.begin_transaction()
    model.fill(10)
    model.commit()
    wait_for_slave()
    model.wait_for_offset(slave)
    model.remind("late", LATER, 6)
    wait_for_slave()
    master.kill()
    model.check(promote(slave, of_slave, model, 4 * MIB), early)
