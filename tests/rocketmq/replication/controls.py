"""Starts masters and slaves, of cairnlog and of RocketMQ, and talks with them.

SPDX-License-Identifier: Apache-2.0
"""

import json
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Sequence
from contextlib import nullcontext
from pathlib import Path
from typing import Any

from rocketmq.stock_broker import LOG_SIZE
from rocketmq.stock_judge import Release, java

HERE = Path(__file__).resolve().parent
PATIENCE_S = 60
# Small files, so that each scenario fills some.
SIZES = (f"segment_size_bytes={LOG_SIZE}", "max_hash_slot_num=1000", "max_index_num=4000")
MASTER_PORT, SLAVE_PORT = 10912, 10932
SYNCED = ("flush_mode=sync", *SIZES)


# They are killed after their scenario, if it did not end them.
started: list[subprocess.Popen[str]] = []


def start(*words: object, log: Path | None = None) -> subprocess.Popen[str]:
    """Starts a process, to talk with it. ``log`` gets its standard error."""
    pipe = subprocess.PIPE
    with log.open("wb") if log else nullcontext() as error:
        process = subprocess.Popen(
            list(map(str, words)), stdin=pipe, stdout=pipe, stderr=error, text=True
        )
    started.append(process)
    return process


class Machine:
    """A process that answers each line with one line of JSON."""

    def __init__(self, root: Path, process: subprocess.Popen[str], separator: str = " ") -> None:
        self.root, self.process, self.separator = root, process, separator
        self.answer()

    def answer(self) -> Any:
        assert self.process.stdout is not None
        line = self.process.stdout.readline()
        if not line:
            raise RuntimeError(f"the machine on {self.root} ended")
        return json.loads(line)

    def ask(self, *words: object) -> None:
        assert self.process.stdin is not None
        self.process.stdin.write(self.separator.join(map(str, words)) + "\n")
        self.process.stdin.flush()

    def call(self, *words: object) -> Any:
        self.ask(*words)
        return self.answer()

    def kill(self) -> None:
        self.process.kill()
        self.process.communicate()

    def close(self) -> None:
        self.process.communicate(timeout=PATIENCE_S)
        assert self.process.returncode == 0, f"the machine on {self.root} did not end well"


def machine(root: Path, *options: str, prefix: Sequence[str] = ()) -> Machine:
    """Opens a store in a process of its own; see machine.py. ``prefix`` is the beginning of the
    command, for example that of another network."""
    program = (*prefix, sys.executable, HERE / "machine.py")
    return Machine(root, start(*program, root, *options))


def master(root: Path, *options: str, role: str = "async", port: int = MASTER_PORT) -> Machine:
    return machine(root, f"role={role}_master", f"ha_listen_port={port}", *options)


def slave(root: Path, *options: str, port: int = MASTER_PORT) -> Machine:
    return machine(root, "role=slave", f"ha_master_address=127.0.0.1:{port}", *options)


def stock_store(
    release: Release,
    root: Path,
    role: str,
    master_port: int = MASTER_PORT,
    *,
    flush: str = "ASYNC_FLUSH",
    size: int = LOG_SIZE,
) -> Machine:
    """Opens a bare store of RocketMQ, without a broker; see Replica.java."""
    root.mkdir(exist_ok=True)
    port = SLAVE_PORT if role == "SLAVE" else MASTER_PORT
    its_master = f"127.0.0.1:{master_port}" if role == "SLAVE" else "-"
    words = (root, size, role, port, its_master, flush)
    program = java(release, root, "io.cairnlog.stock.Replica", "-XX:TieredStopAtLevel=1")
    return Machine(root, start(*program, *words, log=root / "standard-error"))


def stock_broker(
    root: Path,
    role: str,
    master_port: int | None = MASTER_PORT,
    *,
    release: Release = "533",
    others: Sequence[str] = (),
    prefix: Sequence[str] = (),
) -> Machine:
    """Runs a broker of RocketMQ 5 without a name server; see Broker.java. ``others`` are more
    settings, and ``prefix`` is the beginning of the command."""
    root.mkdir(exist_ok=True)
    ports = (SLAVE_PORT - 1, SLAVE_PORT) if role == "SLAVE" else (MASTER_PORT - 1, MASTER_PORT)
    settings = {
        "brokerRole": role,
        "brokerId": int(role == "SLAVE"),
        "listenPort": ports[0],
        "haListenPort": ports[1],
        "inSyncReplicas": 2,
        # Otherwise it refuses requests if this machine is slow.
        "brokerFastFailureEnable": "false",
    }
    program = java(release, root, "io.cairnlog.stock.Broker", "-XX:TieredStopAtLevel=1")
    words = [root, LOG_SIZE, 6_000_000, 1000, 4000, *(f"{it}={settings[it]}" for it in settings)]
    broker = Machine(
        root, start(*prefix, *program, *words, *others, log=root / "standard-error"), "\t"
    )
    if role == "SLAVE" and master_port:
        broker.call("follow", f"127.0.0.1:{master_port}")
    return broker


def stock(release: Release, root: Path, role: str, master_port: int = MASTER_PORT) -> Machine:
    """Runs a broker of 5.3.3, or only the store of 4.9.8."""
    if release == "533":
        return stock_broker(root, role, master_port)
    return stock_store(release, root, role, master_port)


def wait(what: str, is_so: Callable[[], bool], patience_s: float = PATIENCE_S) -> None:
    deadline = time.monotonic() + patience_s
    while not is_so():
        assert time.monotonic() < deadline, f"{what} after {patience_s} s"
        time.sleep(0.02)


def level(one: Machine, other: Machine) -> None:
    """Waits until both logs end at the same offset, and compares their bytes."""
    wait(
        "the slave lacks something",
        lambda: one.call("end") == other.call("end"),
    )
    compare_logs(one.root, other.root, one.call("end"))


def compare_logs(one: Path, other: Path, end: int) -> None:
    size = (one / f"commitlog/{0:020}").stat().st_size
    for start in range(0, end, size):
        name = f"commitlog/{start:020}"
        length = min(size, end - start)
        pair = [(root / name).read_bytes()[:length] for root in (one, other)]
        assert pair[0] == pair[1], f"{name} differs"


def has_slave(one: Machine) -> bool:
    return bool(one.call("status")["peers"])


def listens(port: int) -> bool:
    with socket.socket() as tried:
        return tried.connect_ex(("127.0.0.1", port)) == 0
