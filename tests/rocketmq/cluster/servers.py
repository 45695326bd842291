"""Runs name servers and brokers of stock RocketMQ, each in its own process.

This process must be in a network of its own, as under tests/harness/loopback.py. A server ends with
it.

SPDX-License-Identifier: Apache-2.0
"""

import base64
import hmac
import itertools
import json
import os
import re
import socket
import struct
import subprocess
import time
from collections.abc import Callable, Mapping
from pathlib import Path

import cairnlog
from rocketmq.stock_broker import BrokerRelease
from rocketmq.stock_judge import java

# Whatever takes longer hangs.
LIMIT_SECONDS = 180
# A broker needs the optimizing compiler: it counts its whole timer for each question of a relay.
SHORT_LIVED = ("-XX:+UseSerialGC", "-Xss256k")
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
    "registerNameServerPeriod": 10_000,
    "transactionCheckInterval": 1000,
    "transactionTimeOut": 3000,
}
NEVER_SYNCS = {
    "flushCommitLogThoroughInterval": 3_600_000,
    "flushCommitLogLeastPages": 100_000,
    # A broker syncs once, so long after its start. That must be before it takes jobs.
    "flushIntervalCommitLog": 10,
}
# The numbers of the requests with which an operator changes a cluster.
ROUTE, UPDATE_GROUP, DELETE_TOPIC, DELETE_ROUTE = 105, 200, 215, 216
UPDATE_BROKER = 25
RESET_OFFSET = 222
# Those for the key-value table of a name server.
DELETE_VALUE = 102
LIST_VALUES = 219
# A broker also takes the next port, and the one that is lower by two.
_PORTS = itertools.count(11_000, 10)


def new_port() -> int:
    return next(_PORTS)


def write_settings(path: Path, settings: Mapping[str, object], mode: str = "w") -> Path:
    with path.open(mode) as file:
        file.writelines(f"{name}={value}\n" for name, value in settings.items())
    return path


def wait_for[T](find: Callable[[], T]) -> T:
    """Returns the first result that is true."""
    deadline = time.monotonic() + LIMIT_SECONDS
    while not (found := find()):
        assert time.monotonic() < deadline, "it did not happen"
        time.sleep(0.1)
    return found


class Server:
    """A name server or a broker, which can be started again."""

    def __init__(self, command: list[str], work: Path, log: Path, port: int) -> None:
        self._command, self._work, self._log, self.port = command, work, log, port
        self.start()

    def start(self) -> None:
        assert [name for _, name in socket.if_nameindex()] == ["lo"], (
            "use tests/harness/loopback.py"
        )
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

    def ask(
        self, code: int, body: object = None, user: tuple[str, str] | None = None, **given: object
    ) -> str:
        """Sends a request as mqadmin does. Returns the body, or an empty text after a refusal."""
        data = b"" if body is None else json.dumps(body).encode()
        if isinstance(body, str):
            data = body.encode()
        fields = {name: str(value) for name, value in given.items()}
        if user:
            fields["AccessKey"] = user[0]
            signed = "".join(value for _, value in sorted(fields.items())).encode() + data
            signature = hmac.digest(user[1].encode(), signed, "sha1")
            fields["Signature"] = base64.b64encode(signature).decode()
        head = json.dumps({"code": code, "version": 479, "extFields": fields}).encode()
        address = "127.0.0.1", self.port
        with (
            socket.create_connection(address, LIMIT_SECONDS) as line,
            line.makefile("rb") as answer,
        ):
            line.sendall(struct.pack(">II", 4 + len(head) + len(data), len(head)) + head + data)
            total, length = struct.unpack(">II", answer.read(8))
            is_accepted = json.loads(answer.read(length))["code"] == 0
            return (answer.read(total - 4 - length).decode() or "done") if is_accepted else ""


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
        self.wrapper: list[str] = []
        """The words before the command of each further server."""
        ports = [new_port() for _ in range(name_servers)]
        self.name_servers = ";".join(f"127.0.0.1:{port}" for port in ports)
        self.address = f"rocketmq://{self.name_servers}"
        for port in ports:
            settings = {"listenPort": port, "kvConfigPath": work / f"{port}.json"}
            self._start("namesrv.NamesrvStartup", write_settings(work / f"{port}.conf", settings))
        self.names = list(self.servers)

    def __enter__(self) -> Cluster:
        return self

    def __exit__(self, *_: object) -> None:
        for server in self.servers:
            server.kill()

    def _start(self, main: str, conf: Path) -> Server:
        main = f"org.apache.rocketmq.{main}"
        command = [*self.wrapper, *java(self.release, self.work, main)]
        # The last value of an option counts.
        command[command.index(main) : command.index(main)] = self._java_options
        [*_, port] = re.findall(r"^listenPort=(\d+)$", conf.read_text(), re.MULTILINE)
        log = self.work / f"{len(self.servers)}.log"
        self.servers.append(Server([*command, "-c", str(conf)], self.work, log, int(port)))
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
        self.wait_until_started(self.names)
        return self._start("broker.BrokerStartup", conf)

    def wait_until_started(self, servers: list[Server] | None = None) -> None:
        for server in servers or self.servers:
            server.wait_until_started()

    def masters_of(self, topic: str) -> int:
        """How many masters each name server lists for a topic, at least."""
        routes = (server.ask(ROUTE, topic=topic) for server in self.names)
        return min(route.partition("queueDatas")[2].count("brokerName") for route in routes)

    def delete_topic(self, topic: str, masters: list[Server]) -> None:
        assert all(master.ask(DELETE_TOPIC, topic=topic) for master in masters)
        assert all(server.ask(DELETE_ROUTE, topic=topic) for server in self.names)

    def wait_for_masters(self, count: int) -> None:
        """A broker that has started can need ten more seconds to register."""
        self.wait_until_started()
        wait_for(lambda: self.masters_of("SELF_TEST_TOPIC") >= count)

    def open(self, **options: object) -> cairnlog.Store:
        return cairnlog.Store.open(self.address, **{"cluster_timeout_ms": 60_000, **options})

    def stock_client(self, what: str, topic: str, count: int, address: str = "") -> list[str]:
        """Runs tests/rocketmq/stock/src/v5/Client.java, and returns its lines."""
        command = java(self.release, self.work, "io.cairnlog.stock.Client", *self._java_options)
        command += [what, (address or self.address).removeprefix("rocketmq://"), topic, str(count)]
        ended = subprocess.run(
            command, capture_output=True, encoding="utf-8", timeout=2 * LIMIT_SECONDS, check=False
        )
        assert ended.returncode == 0, ended.stderr[-3000:]
        # RocketMQ can print lines of its own.
        return [line for line in ended.stdout.splitlines() if line.isdigit() or line[:1] == "{"]


def allow_consuming(group: str, masters: list[Server], *, is_allowed: bool) -> None:
    """Pauses or resumes a group, as `mqadmin updateSubGroup` does."""
    settings = {"groupName": group, "consumeEnable": is_allowed}
    assert all(master.ask(UPDATE_GROUP, settings) for master in masters)
