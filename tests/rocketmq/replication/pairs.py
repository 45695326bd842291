"""Masters and slaves, of cairnlog and of RocketMQ, in one network without other machines.

    python3 tests/harness/loopback.py target/venv/bin/python
        tests/rocketmq/replication/pairs.py [NAME...]

Runs the pieces or scenarios with these names, or all. Each prints ``ok`` or what was wrong.

SPDX-License-Identifier: Apache-2.0
"""

import ast
import json
import os
import random
import re
import shutil
import subprocess
import sys
import tempfile
import time
import traceback
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parents[1]))

from consumers import (  # noqa: E402
    a_cluster_serves_two_programs,
    a_stock_slave_copies_and_serves,
    consumers_get_new_topics_and_retries,
)
from controls import (  # noqa: E402
    MASTER_PORT,
    PATIENCE_S,
    SIZES,
    SYNCED,
    Machine,
    compare_logs,
    has_slave,
    level,
    machine,
    master,
    slave,
    started,
    stock,
    wait,
)
from durability.faults.faults import small_file_system, why_no_mount  # noqa: E402
from hardships import a_small_slave, a_small_stock_slave, slow_link_and_slow_cold_disk  # noqa: E402
from harness.build_outputs import CHECKOUT, built  # noqa: E402
from harness.seeds import seed  # noqa: E402
from networks import run, two_machines, why_no_machines  # noqa: E402
from proxy import Proxy  # noqa: E402
from rocketmq.stock_broker import LOG_SIZE, StockBroker  # noqa: E402
from rocketmq.stock_judge import Release  # noqa: E402

STOCK_RELEASES: tuple[Release, ...] = ("533", "498")
# An append waits this long while the network is cut. All others must end sooner, also on a busy
# machine.
REPLICA_TIMEOUT = "replica_timeout_ms=10000"


def a_slave_follows(work: Path) -> None:
    """Over the ends of files, and over restarts of each side. Topics and offsets follow."""
    ours = master(work / "a", *SYNCED)
    copy = slave(work / "b", *SYNCED)
    for number in range(3):
        sent = ours.call("append", f"lot{number}", 50, 4)
        assert not sent["failures"]
        level(ours, copy)
        if number == 0:
            copy.close()
            copy = slave(work / "b", *SYNCED)
        if number == 1:
            ours.close()
            ours = master(work / "a", *SYNCED)
    ours.call("commit", "billing", "orders", 0, 17)
    wait("the offset did not follow", lambda: copy.call("offset", "billing", "orders", 0) == 17)
    assert sorted(copy.call("bodies")) == sorted(ours.call("bodies"))
    # The slave becomes the master, and the old master its slave.
    ours.close()
    copy.call("promote")
    assert not copy.call("append", "after", 50, 4)["failures"]
    assert copy.call("offset", "billing", "orders", 0) == 17
    ours = slave(work / "a", *SYNCED)
    level(copy, ours)
    ours.close()
    copy.close()


def nothing_is_lost_with_one_machine(work: Path) -> None:
    """Kills a machine at a random moment, and looks for each message that two copies had."""
    chance = random.Random(seed())
    for number in range(int(os.environ.get("ROUNDS", "4"))):
        lose_a_machine(work / str(number), chance)


def lose_a_machine(work: Path, chance: random.Random) -> None:
    """Kills the master three times while it appends, and sometimes the slave. Then each of them
    must have everything."""
    work.mkdir()
    options = [*SYNCED, "replica_timeout_ms=30000"]
    ours = master(work / "a", *options, role="sync")
    copy = slave(work / "b", *SYNCED)
    acknowledged: list[str] = []
    for lot in range(3):
        if lot > 0:
            ours = master(work / "a", *options, role="sync")
        wait("there is no slave", partial(has_slave, ours))
        ours.ask("append_for_ever", lot)
        deadline = time.monotonic() + chance.random() * 0.5
        while time.monotonic() < deadline:
            acknowledged.append(ours.answer())
        if lot < 2 and chance.random() < 0.5:
            copy.kill()
            copy = slave(work / "b", *SYNCED)
        ours.kill()
    # Either machine is gone for good.
    copy.call("promote")
    alone = machine(work / "a", *SYNCED)
    for one in (copy, alone):
        has_all(one, acknowledged)
        one.close()
    print(f"{len(acknowledged)} acknowledged messages are there", flush=True)


def a_slow_and_a_broken_network(work: Path) -> None:
    """The slave is 50 ms away, then cut off, then back."""
    with Proxy(MASTER_PORT, delay_s=0.05) as far:
        ours = master(work / "a", *SYNCED, REPLICA_TIMEOUT, role="sync")
        options = (f"master_address=127.0.0.1:{MASTER_PORT - 1}", *SYNCED)
        copy = slave(work / "b", *options, port=far.port)
        wait("there is no slave", partial(has_slave, ours))
        assert not ours.call("append", "far", 10, 8)["failures"]
        far.cut()
        failures = ours.call("append", "cut", 1, 2)["failures"]
        assert set(failures) <= {"REPLICA_TIMEOUT", "NOT_ENOUGH_REPLICAS"} and len(failures) == 2
        far.restore()
        wait("the slave does not come back", partial(has_slave, ours))
        wait("appends fail", lambda: not ours.call("append", "back", 1, 1)["failures"])
        level(ours, copy)
        copy.close()
        ours.close()


def a_stock_broker_is_followed(work: Path) -> None:
    """The whole log is copied, not only the newest file, and copying resumes where it stopped."""
    settings = {"listenPort": 10911, "haListenPort": 10912}
    tool = [built("cairnlog"), "follow-broker", "127.0.0.1", work / "copy", "--once"]
    config = work / "stock" / "config"
    config.mkdir(parents=True)
    topic = {"topicName": "orders", "readQueueNums": 4, "writeQueueNums": 4, "perm": 6}
    (config / "topics.json").write_text(json.dumps({"topicConfigTable": {"orders": topic}}))
    sent = 0
    with StockBroker(work / "stock", settings) as broker:
        for count in (300, 100):
            for number in range(sent, sent + count):
                broker.send("orders", number % 4, f"{number}".ljust(900, "."))
            sent += count
            copied = subprocess.run(tool, capture_output=True, text=True, timeout=PATIENCE_S)
            assert copied.returncode == 0, copied.stderr
            words = [built("cairnlog"), "cat", work / "copy", "-t", "orders"]
            bodies = subprocess.run(words, capture_output=True, text=True, check=True).stdout
            assert [line.rstrip(".") for line in bodies.splitlines()] == list(map(str, range(sent)))
        newest = max((work / "stock" / "commitlog").iterdir())
        compare_logs(work / "stock", work / "copy", int(newest.name))
        assert int(newest.name) > 4 * LOG_SIZE


def rocketmq_copies_ours(work: Path) -> None:
    for release in STOCK_RELEASES:
        survive(
            work / release,
            lambda root: master(root, *SYNCED, REPLICA_TIMEOUT, role="sync"),
            lambda root, port, release=release: stock(release, root, "SLAVE", port),
        )


def we_copy_rocketmq(work: Path) -> None:
    for release in STOCK_RELEASES:
        survive(
            work / release,
            lambda root, release=release: stock(release, root, "SYNC_MASTER"),
            lambda root, port: slave(root, *SYNCED, port=port),
        )


def survive(
    work: Path,
    open_master: Callable[[Path], Machine],
    open_slave: Callable[[Path, int], Machine],
) -> None:
    """Puts the slave 50 ms away, cuts the network, restarts each machine, and kills each while
    messages come. Afterwards the logs are equal, and each machine alone has every message that was
    acknowledged."""
    work.mkdir()
    with Proxy(MASTER_PORT, delay_s=0.05) as network:
        one, other = open_master(work / "master"), open_slave(work / "slave", network.port)

        def copies(name: str) -> bool:
            return not one.call("append", name, 1)["failures"]

        wait("the slave does not connect", partial(copies, "begin"))
        sent = one.call("append", "far", 10)
        assert not sent["failures"]
        network.cut()
        assert one.call("append", "cut", 1)["failures"]
        network.restore()
        wait("the slave does not come back", partial(copies, "back"))
        network.delay_s = 0.0
        acknowledged = sent["acknowledged"]
        other.close()
        other = open_slave(work / "slave", network.port)
        wait("the slave does not come back", partial(copies, "again"))
        one.close()
        one = open_master(work / "master")
        wait("the master does not come back", partial(copies, "again"))
        level(one, other)
        for lot in range(3):
            sent = one.call("append", f"lot{lot}", 300)
            assert not sent["failures"]
            acknowledged += sent["acknowledged"]
            one.ask("append", f"kill{lot}", 500)
            time.sleep(random.random() * 0.1)
            if lot == 0:
                other.kill()
                other = open_slave(work / "slave", network.port)
                acknowledged += one.answer()["acknowledged"]
            else:
                one.kill()
            if lot == 1:
                one = open_master(work / "master")
            if lot < 2:
                wait("the pair does not go on", partial(copies, f"on{lot}"))
                level(one, other)
        # The master is gone for good.
        other.close()
        for root in (one.root, other.root):
            alone = machine(root, *SYNCED)
            has_all(alone, acknowledged)
            alone.close()


def has_all(one: Machine, acknowledged: Collection[str]) -> None:
    missing = set(acknowledged) - set(one.call("bodies"))
    lost = f"{len(missing)} of {len(acknowledged)} are lost in {one.root.name}"
    assert not missing, f"{lost}: {sorted(missing)[:3]}"


def the_page_is_true(work: Path) -> None:
    """Does what docs/replication.md says, on two machines with the addresses of the page."""
    if why := why_no_machines():
        print(f"LEFT OUT: two machines with a cable: {why}", flush=True)
        return
    page = (CHECKOUT / "docs/replication.md").read_text()
    lines = [line.split("|")[1:-1] for line in page.splitlines() if line.startswith("| `")]
    rows = [[cell.strip(" `") for cell in line] for line in lines if len(line) == 3]
    first, second = (
        [f"{row[0]}={row[column]}" for row in rows if row[column]] for column in (1, 2)
    )
    (program,) = re.findall(r"```python\n(.*?)```", page, re.DOTALL)
    words = [word for word in ast.walk(ast.parse(program)) if isinstance(word, ast.keyword)]
    assert sorted(f"{it.arg}={ast.literal_eval(it.value)}" for it in words) == sorted(second)

    def exchanged(options: list[str]) -> list[str]:
        """Returns the options for the other machine."""
        other = {"10.0.0.1": "10.0.0.2", "10.0.0.2": "10.0.0.1"}
        return [re.sub(r"10\.0\.0\.[12]", lambda found: other[found[0]], it) for it in options]

    def copies(one: Machine, name: str) -> bool:
        return not one.call("append", name, 50, 4)["failures"]

    with two_machines() as (here, there):
        roots = work / "1" / "data", work / "2" / "data"
        for root in roots:
            root.parent.mkdir()
        old = machine(roots[0], *first, *SIZES, prefix=here)
        assert old.call("append", "early", 1)["failures"] == ["NOT_ENOUGH_REPLICAS"]
        new = machine(roots[1], *second, prefix=there)
        wait("there is no slave", partial(has_slave, old))
        assert copies(old, "both")
        assert new.call("durable") == old.call("end") > 0
        assert new.call("append", "mine", 1)["failures"] == [new.call("consume")] == ["READ_ONLY"]
        assert sorted(new.call("bodies")) == sorted(old.call("bodies"))
        listening = [*there, "ss", "--listening", "--tcp", "--numeric", "--no-header"]
        assert not subprocess.run(listening, capture_output=True, check=True).stdout
        # The master is gone.
        old.kill()
        new.call("promote")
        assert copies(new, "alone")
        old = machine(roots[0], *exchanged(second), prefix=here)
        level(new, old)
        new.call("promote", "sync_master")
        assert copies(new, "waited") and old.call("durable") == new.call("end")
        new.close()
        new = machine(roots[1], *exchanged(first), prefix=there)
        wait("the slave does not come back", partial(has_slave, new))
        assert copies(new, "again") and old.call("durable") == new.call("end")
        # Now the other one is gone, with a message that its slave never got.
        run(there, "link", "set", "cable", "down")
        assert new.call("append", "late", 1)["failures"] == ["REPLICA_TIMEOUT"]
        new.kill()
        run(there, "link", "set", "cable", "up")
        old.call("promote")
        assert copies(old, "without")
        new = machine(roots[1], *second, prefix=there)
        wait("it copies", lambda: "log of this slave" in str(new.call("status")["failure"]))
        tool = [built("cairnlog"), "cat", roots[1], "-t", "orders"]
        assert "late-0" in subprocess.run(tool, capture_output=True, text=True, check=True).stdout
        new.close()
        shutil.rmtree(roots[1])
        new = machine(roots[1], *second, prefix=there)
        level(old, new)
        new.close()
        old.close()


def a_full_disk_on_the_slave(work: Path) -> None:
    """The slave says so, and resumes when there is space again. The master notices nothing."""
    small = work / "small"
    if why := why_no_mount(work / "probe"):
        print(f"LEFT OUT: a slave with a full disk: {why}", flush=True)
        return
    ours = master(work / "a", *SYNCED)
    with small_file_system(small):
        copy = slave(small / "b", *SYNCED, "reserve_ahead_bytes=1M", "message_index_enable=false")
        ballast = small / "ballast"
        free = shutil.disk_usage(small).free
        subprocess.run(["fallocate", "--length", str(free - 200_000), ballast], check=True)
        assert not ours.call("append", "much", 500, 4)["failures"]
        wait("the slave does not say why", lambda: "space" in str(copy.call("status")["failure"]))
        ballast.unlink()
        level(ours, copy)
        copy.close()
    ours.close()


# The scenarios of each piece of `make replication`.
PIECES = {
    "faults": (
        a_slave_follows,
        nothing_is_lost_with_one_machine,
        a_slow_and_a_broken_network,
        the_page_is_true,
        a_full_disk_on_the_slave,
        slow_link_and_slow_cold_disk,
    ),
    "brokers": (
        a_stock_slave_copies_and_serves,
        a_cluster_serves_two_programs,
        consumers_get_new_topics_and_retries,
        a_stock_broker_is_followed,
        rocketmq_copies_ours,
        we_copy_rocketmq,
    ),
    "small-disks": (a_small_slave, a_small_stock_slave),
}


def chosen(names: list[str]) -> list[Callable[[Path], None]]:
    """Returns the scenarios of these pieces or with these names. Without a name, returns all."""
    by_name = {one.__name__: (one,) for piece in PIECES.values() for one in piece}
    known = {**PIECES, **by_name}
    for name in names:
        if name not in known:
            sys.exit(f"there is no piece or scenario {name}; choose from: {' '.join(known)}")
    return [scenario for name in names or PIECES for scenario in known[name]]


@contextmanager
def directory() -> Iterator[Path]:
    """The directory of a scenario. Its processes end with it. After a failure, the files stay."""
    work = Path(tempfile.mkdtemp(prefix="replication."))
    try:
        yield work
    finally:
        for process in started:
            process.kill()
            process.wait()
        started.clear()
    shutil.rmtree(work)


def main() -> int:
    failed = 0
    for scenario in chosen(sys.argv[1:]):
        began = time.monotonic()
        try:
            with directory() as work:
                scenario(work)
            print(f"ok {scenario.__name__} in {time.monotonic() - began:.1f} s", flush=True)
        except Exception:
            failed += 1
            traceback.print_exc(file=sys.stdout)
            print(f"FAILED {scenario.__name__}", flush=True)
    return min(failed, 1)


if __name__ == "__main__":
    sys.exit(main())
