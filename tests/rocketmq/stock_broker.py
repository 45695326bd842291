"""Runs a stock RocketMQ 5.x broker on a store directory, and sends it requests as clients do.

The broker comes from the judge's jars. It runs in its own process without a name server, and
listens on a free port of the loopback interface. It ends when it is closed, when this process ends,
or after some minutes at the latest.

SPDX-License-Identifier: Apache-2.0
"""

import json
import os
import subprocess
import tempfile
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, Literal

from harness.build_outputs import built
from rocketmq.stock_judge import JudgeError, build, java

Record = dict[str, Any]
BrokerRelease = Literal["550", "533"]
BROKER_RELEASES: tuple[BrokerRelease, ...] = ("550", "533")

_MAIN = "io.cairnlog.stock.Broker"
# The broker runs only for some seconds, so optimizing its code would take longer than it saves.
_SHORT_LIVED = ("-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC")

# Whatever takes longer hangs.
LIMIT_MS = 120_000

LOG_SIZE = 64 * 1024
QUEUE_SIZE = 2_000
INDEX_SLOTS = 1_000
INDEX_ITEMS = 4_000


def with_each_release(check: Callable[[Path, BrokerRelease], None], directory: Path) -> None:
    """Runs a check with a broker of each release and a store of its own. All run at once, because
    they mostly wait."""
    with ThreadPoolExecutor() as pool:
        running = [pool.submit(check, directory / one, one) for one in BROKER_RELEASES]
        for one in running:
            one.result()


def hand_over(root: Path, *arguments: str | Path) -> dict[str, str]:
    """Prepares a closed store for a broker, as users do it. Returns the settings with which the
    broker reads the ``broker.conf`` itself."""
    command = [built("cairnlog"), "handover", root, *arguments]
    subprocess.run(command, check=True, stdout=subprocess.DEVNULL)
    return {"file": str(root.resolve() / "broker.conf")}


class StockBroker:
    """A broker on a directory, which it changes. It returns messages as dicts."""

    def __init__(
        self,
        root: Path,
        settings: Mapping[str, object] | None = None,
        release: BrokerRelease = "533",
    ) -> None:
        """``settings`` are those of a ``broker.conf``. ``file`` names a file that has more."""
        scratch = build() / "tmp"
        scratch.mkdir(exist_ok=True)
        self._work = tempfile.TemporaryDirectory(prefix="broker", dir=scratch)
        work = Path(self._work.name)
        self._log = work / "standard-error"
        sizes = map(str, (LOG_SIZE, QUEUE_SIZE, INDEX_SLOTS, INDEX_ITEMS))
        others = [f"{name}={value}" for name, value in (settings or {}).items()]
        with self._log.open("wb") as error:
            self._process = subprocess.Popen(
                [*java(release, work, _MAIN, *_SHORT_LIVED), str(root.resolve()), *sizes, *others],
                cwd=work,
                # Java finds paths that are not ASCII only in such a locale.
                env={**os.environ, "LC_ALL": "C.UTF-8"},
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=error,
                encoding="utf-8",
            )
        self._killed = False
        self._answer()

    def __enter__(self) -> StockBroker:
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        assert self._process.stdin is not None and self._process.stdout is not None
        if kind is not None:
            self.kill()
        self._process.stdin.close()
        code = self._process.wait(LIMIT_MS / 1000)
        self._process.stdout.close()
        with self._work:
            if code != 0 and not self._killed:
                raise self._failure()

    def kill(self) -> None:
        """Kills the broker, whatever it is doing."""
        self._killed = True
        self._process.kill()

    def offset(self, group: str, topic: str, queue: int) -> int | None:
        """Returns the queue offset of the next message for a group. None if the broker has no
        offset."""
        offset: int | None = self._ask("offset", group, topic, queue)
        return offset

    def commit(self, group: str, topic: str, queue: int, offset: int) -> None:
        """Sets the queue offset of the next message for a group."""
        self._ask("commit", group, topic, queue, offset)

    def pull(
        self, group: str, topic: str, queue: int, offset: int, count: int, wait_ms: int = LIMIT_MS
    ) -> list[Record]:
        """Returns ``count`` messages from ``offset`` on, or fewer if they do not arrive in time."""
        pulled: list[Record] = self._ask("pull", group, topic, queue, offset, count, wait_ms)
        return pulled

    def send(
        self,
        topic: str,
        queue: int,
        body: str,
        *,
        delay: int = 0,
        group: str = "-",
        deliver_at_ms: int = 0,
        compression: str = "-",
    ) -> Record:
        """Sends a message. With a producer group it is a half message. With a time, it waits in the
        timer until then. ``compression`` is ZLIB, LZ4 or ZSTD."""
        words = (topic, queue, body, delay, group, deliver_at_ms, compression)
        sent: Record = self._ask("send", *words)
        return sent

    def recall(self, topic: str, sent: Record) -> None:
        """Cancels a message that waits in the timer."""
        self._ask("recall", topic, sent["recall_handle"])

    def pop(
        self,
        group: str,
        topic: str,
        count: int,
        invisible_ms: int,
        *kept: str,
        wait_ms: int = LIMIT_MS,
    ) -> list[Record]:
        """Consumes ``count`` messages with POP, or fewer if they do not arrive in time.
        Acknowledges all but those with the bodies ``kept``."""
        popped: list[Record] = self._ask("pop", group, topic, count, wait_ms, invisible_ms, *kept)
        return popped

    def end(self, group: str, half: Record, how: str) -> None:
        """Ends the transaction of a half message. ``how`` is "commit" or "rollback"."""
        self._ask("end", group, half["queue_offset"], half["physical_offset"], how)

    def produce(self, group: str) -> None:
        """Joins a producer group. The broker then asks about the open transactions of the group."""
        self._ask("producer", group)

    def next_check(self) -> Record:
        """Returns the half message that the broker asks about next."""
        check: Record | None = self._ask("check")
        assert check is not None, "the broker asks about no transaction"
        return check

    def _ask(self, *words: object) -> Any:
        assert self._process.stdin is not None
        self._process.stdin.write("\t".join(map(str, words)) + "\n")
        self._process.stdin.flush()
        return self._answer()

    def _answer(self) -> Any:
        assert self._process.stdout is not None
        line = self._process.stdout.readline()
        if not line:
            self._process.wait(LIMIT_MS / 1000)
            raise self._failure()
        return json.loads(line)

    def _failure(self) -> JudgeError:
        tail = self._log.read_text("utf-8", errors="replace")[-4000:]
        return JudgeError(f"the broker ended with {self._process.returncode}\n{tail}")
