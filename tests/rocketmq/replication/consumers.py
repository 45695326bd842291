"""RocketMQ's consumers read the store of a program from a slave broker.

SPDX-License-Identifier: Apache-2.0
"""

import subprocess
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path

from controls import PATIENCE_S, SIZES, compare_logs, listens, master, start, wait
from harness.build_outputs import built
from rocketmq.stock_broker import BROKER_RELEASES, BrokerRelease, StockBroker
from rocketmq.stock_judge import java

NAMES = "127.0.0.1:9876"
# On a busy machine, a broker needs more than a minute to start and to connect.
BROKER_START_S = 4 * PATIENCE_S
_QUICK = ("-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC")


@contextmanager
def stock_slave(store: Path, target: Path, port: int) -> Iterator[StockBroker]:
    """Runs a broker that copies a store, as the command ``stock-slave`` says."""
    attaching = start(built("cairnlog"), "stock-slave", store, target, "--port", port)
    configuration = target / "broker.conf"
    wait("the command writes nothing", configuration.exists)
    settings = dict(line.split("=", 1) for line in configuration.read_text().splitlines())
    # There is no name server here.
    del settings["namesrvAddr"]
    with StockBroker(target / "store", settings) as broker:
        assert attaching.wait(BROKER_START_S) == 0
        yield broker


def a_stock_slave_copies_and_serves(work: Path) -> None:
    """The command writes the configuration of a broker, and tells it where its master is."""
    ours = master(work / "a", *SIZES)
    ours.call("append", "before", 100, 4)
    with stock_slave(work / "a", work / "stock", 10921) as broker:
        ours.call("append", "after", 100, 4)
        for queue in range(4):
            pulled = broker.pull("readers", "orders", queue, 0, 200)
            assert len(pulled) == 200, f"queue {queue} has {len(pulled)}"
        end = ours.call("end")
        compare_logs(work / "a", work / "stock" / "store", end)
    ours.close()


def start_names(release: BrokerRelease, home: Path) -> subprocess.Popen[str]:
    program = java(release, home, "org.apache.rocketmq.namesrv.NamesrvStartup", *_QUICK)
    names = start(*program, "-c", home / "namesrv.conf", log=home / "names")
    wait("the name server does not start", partial(listens, 9876))
    return names


def start_broker(release: BrokerRelease, home: Path) -> subprocess.Popen[str]:
    program = java(release, home, "org.apache.rocketmq.broker.BrokerStartup", *_QUICK)
    return start(*program, "-c", home / "broker.conf", log=home / "broker")


class Reader:
    """A stock consumer of the group "readers"; see Reader.java. ``got`` has its bodies."""

    def __init__(self, release: BrokerRelease, work: Path, topics: str) -> None:
        # On a busy machine, a client that does not reach the name server in 3 s does not start.
        patient = "-Dcom.rocketmq.remoting.client.connect.timeout=30000"
        program = java(release, work, "io.cairnlog.stock.Reader", *_QUICK, patient)
        self._process = start(*program, NAMES, topics, log=work / "reader")
        self.got: list[str] = []
        threading.Thread(target=self._read, daemon=True).start()

    def _read(self) -> None:
        assert self._process.stdout is not None
        for line in self._process.stdout:
            self.got.append(line.rstrip(".\n"))

    def wait_for(self, body: str, times: int = 1, patience_s: float = PATIENCE_S) -> None:
        wait(f"{body} has not come", lambda: self.got.count(body) >= times, patience_s)

    def close(self) -> None:
        assert self._process.stdin is not None
        self._process.stdin.close()
        assert self._process.wait(PATIENCE_S) == 0


def a_cluster_serves_two_programs(work: Path) -> None:
    """Two masters, each with a slave broker that runs as the command ``stock-slave`` says. A stock
    consumer gets the messages of both."""
    stores = [master(work / "one", *SIZES), master(work / "two", *SIZES, port=10942)]
    sent = [store.call("append", store.root.name, 50, 4)["acknowledged"] for store in stores]
    for store, port in zip(stores, (10921, 10951), strict=True):
        home = work / f"slave-{store.root.name}"
        attaching = start(built("cairnlog"), "stock-slave", store.root, home, "--port", port)
        wait("the command writes nothing", (home / "broker.conf").exists)
        if port == 10921:
            start_names("533", home)
        start_broker("533", home)
        assert attaching.wait(BROKER_START_S) == 0
    reader = Reader("533", work, "orders")
    wait("not all messages came", lambda: {*reader.got} == {*sent[0], *sent[1]}, 2 * PATIENCE_S)
    reader.close()
    for store in stores:
        store.close()


def consumers_get_new_topics_and_retries(work: Path) -> None:
    for release in BROKER_RELEASES:
        (work / release).mkdir()
        serve_consumers(release, work / release)


def serve_consumers(release: BrokerRelease, work: Path) -> None:
    """A new topic appears within a minute. A failed message is redelivered, then becomes a dead
    letter, and blocks nothing. Everything resumes after a restart of all programs."""
    home, root = work / "stock", work / "data"
    options = (*SIZES, "stock_slave_address=127.0.0.1:10921", "message_delay_level=1s")
    ours = master(root, *options)
    ours.call("send", "orders", 0, "fails")
    sent = ours.call("append", "first", 50, 4)["acknowledged"]
    command = (built("cairnlog"), "stock-slave", root, home)
    attaching = start(*command)
    wait("the command writes nothing", (home / "broker.conf").exists)
    names, broker = start_names(release, home), start_broker(release, home)
    assert attaching.wait(BROKER_START_S) == 0
    reader = Reader(release, work, "orders,refunds")
    reader.wait_for(sent[-1])
    ours.call("send", "refunds", 0, "new")
    reader.wait_for("new")
    # The reader allows two retries.
    reader.wait_for("fails", 3, 2 * PATIENCE_S)
    wait("there is no dead letter", lambda: ours.call("texts", "%DLQ%readers") == ["fails"])
    reader.close()
    assert sorted(reader.got) == sorted([*sent, "new", *["fails"] * 3])
    # The slave does not take an older offset.
    ours.call("commit", "readers", "orders", 0, 1)
    broker.terminate()
    broker.wait(PATIENCE_S)
    ours.close()
    ours, broker = master(root, *options), start_broker(release, home)
    ours.call("send", "orders", 0, "after")
    wait("the slave is not back", lambda: bool(ours.call("status")["peers"]), BROKER_START_S)
    assert start(*command).wait(PATIENCE_S) == 0, "the command cannot be repeated"
    reader = Reader(release, work, "orders,refunds")
    reader.wait_for("after", patience_s=2 * PATIENCE_S)
    reader.close()
    assert reader.got == ["after"]
    ours.close()
    for program in (broker, names):
        program.kill()
        program.wait()
