"""Runs name servers and brokers of stock RocketMQ, each in its own process.

This process must be in a network of its own, as under tests/loopback.py. A server ends with it.

SPDX-License-Identifier: Apache-2.0
"""

from __future__ import annotations

import itertools
import os
import socket
import subprocess
import time
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import TypeVar

import cairnlog
from stock_broker import BrokerRelease
from stock_judge import java

T = TypeVar("T")

# Whatever takes longer hangs.
LIMIT_SECONDS = 180
SHORT_LIVED = ("-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xss256k")
# A developer's disk may be fuller than a broker normally allows.
FOR_TESTS = {"diskMaxUsedSpaceRatio": 95, "diskSpaceWarningLevelRatio": 99}
# With their defaults, these two keep a core busy.
FOR_TESTS |= {"transactionMetricFlushInterval": 300, "timerFlushIntervalMs": 20_000}
SETTINGS = {
    **FOR_TESTS,
    "brokerIP1": "127.0.0.1",
    "brokerIP2": "127.0.0.1",
    "mappedFileSizeCommitLog": 32 << 20,
    "mappedFileSizeConsumeQueue": 200_000,
    "mappedFileSizeTimerLog": 1 << 20,
    "maxHashSlotNum": 10_000,
    "maxIndexNum": 400_000,
    "recallMessageEnable": "true",
    "transactionCheckInterval": 1000,
    "transactionTimeOut": 3000,
}
# A broker also takes the next port, and the one that is lower by two.
_PORTS = itertools.count(11_000, 10)


def new_port() -> int:
    return next(_PORTS)


def write_settings(path: Path, settings: Mapping[str, object], mode: str = "w") -> Path:
    with path.open(mode) as file:
        file.writelines(f"{name}={value}\n" for name, value in settings.items())
    return path


def wait_for(find: Callable[[], T]) -> T:
    """Returns the first result that is true."""
    deadline = time.monotonic() + LIMIT_SECONDS
    while not (found := find()):
        assert time.monotonic() < deadline, "it did not happen"
        time.sleep(0.1)
    return found


class Server:
    """A name server or a broker, which can be started again."""

    def __init__(self, command: list[str], work: Path, log: Path) -> None:
        self._command, self._work, self._log = command, work, log
        self.start()

    def start(self) -> None:
        assert [name for _, name in socket.if_nameindex()] == ["lo"], "use tests/loopback.py"
        with self._log.open("w") as log:
            self.process = subprocess.Popen(
                ["setpriv", "--pdeathsig", "KILL", *self._command],
                env={**os.environ, "ROCKETMQ_HOME": str(self._work)},
                stdout=log,
                stderr=subprocess.STDOUT,
            )

    def wait_until_started(self) -> None:
        def has_started() -> bool:
            assert self.process.poll() is None, self._log.read_text()[-3000:]
            return "boot success" in self._log.read_text()

        wait_for(has_started)

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()


class Cluster:
    """Name servers, and the brokers that a test adds."""

    def __init__(
        self,
        work: Path,
        release: BrokerRelease,
        name_servers: int = 1,
        java_options: tuple[str, ...] = SHORT_LIVED,
    ) -> None:
        work.mkdir(parents=True, exist_ok=True)
        self.work, self.release, self._java_options = work, release, java_options
        self.servers: list[Server] = []
        ports = [new_port() for _ in range(name_servers)]
        self.name_servers = ";".join(f"127.0.0.1:{port}" for port in ports)
        self.address = f"rocketmq://{self.name_servers}"
        for port in ports:
            conf = write_settings(work / f"{port}.conf", {"listenPort": port})
            self._start("namesrv.NamesrvStartup", conf)

    def __enter__(self) -> Cluster:
        return self

    def __exit__(self, *_: object) -> None:
        for server in self.servers:
            server.kill()

    def _start(self, main: str, conf: Path) -> Server:
        command = java(self.release, self.work, f"org.apache.rocketmq.{main}", *self._java_options)
        log = self.work / f"{len(self.servers)}.log"
        self.servers.append(Server([*command, "-c", str(conf)], self.work, log))
        return self.servers[-1]

    def add_broker(self, name: str, **settings: object) -> Server:
        """Starts a master, or with ``brokerId=1`` its slave."""
        port = new_port()
        own = {
            "brokerName": name,
            "namesrvAddr": self.name_servers,
            "listenPort": port,
            "haListenPort": port + 1,
            "storePathRootDir": self.work / str(port),
        }
        conf = write_settings(self.work / f"{port}.conf", {**SETTINGS, **own, **settings})
        return self.add_configured_broker(conf)

    def add_configured_broker(self, conf: Path) -> Server:
        # Otherwise the broker would register only after half a minute.
        self.wait_until_started(self.servers[: self.name_servers.count(";") + 1])
        return self._start("broker.BrokerStartup", conf)

    def wait_until_started(self, servers: list[Server] | None = None) -> None:
        for server in servers or self.servers:
            server.wait_until_started()

    def wait_for_masters(self, count: int) -> None:
        """A broker that has started can need ten more seconds to register."""

        def has_all(address: str) -> bool:
            with cairnlog.Store.open(f"rocketmq://{address}", cluster_timeout_ms=60_000) as store:
                store.create_topic("masters", 1)
                return len({store.append("masters", "x").queue_id for _ in range(count)}) == count

        self.wait_until_started()
        wait_for(lambda: all(map(has_all, self.name_servers.split(";"))))

    def open(self, **options: object) -> cairnlog.Store:
        return cairnlog.Store.open(self.address, **{"cluster_timeout_ms": 60_000, **options})

    def stock_client(self, what: str, topic: str, count: int) -> list[str]:
        """Runs tests/stock/src/v5/Client.java, and returns its lines."""
        command = java(self.release, self.work, "io.cairnlog.stock.Client", *self._java_options)
        command += [what, self.name_servers, topic, str(count)]
        ended = subprocess.run(
            command, capture_output=True, encoding="utf-8", timeout=2 * LIMIT_SECONDS, check=False
        )
        assert ended.returncode == 0, ended.stderr[-3000:]
        # RocketMQ can print lines of its own.
        return [line for line in ended.stdout.splitlines() if line.isdigit() or line[:1] == "{"]
