"""One machine of a replicated pair: a process with an open store, which another one controls.

    python3 machine.py DIRECTORY OPTION=VALUE...

Each input line is a call, and gets one line of JSON as its answer. The process ends with its input.

SPDX-License-Identifier: Apache-2.0
"""

import json
import sys
import threading
from pathlib import Path
from typing import Any

import cairnlog

TOPIC = "orders"
BODY_BYTES = 900


class Machine:
    """The calls, by name."""

    def __init__(self, store: cairnlog.Store) -> None:
        self.store = store

    def append(self, name: str, count: str, threads: str = "1") -> dict[str, Any]:
        """Appends ``count`` messages in each thread. Returns the bodies of those that were
        acknowledged, and how each other append failed."""
        acknowledged: list[str] = []
        failures: list[str] = []

        def work(thread: int) -> None:
            for number in range(int(count)):
                body = f"{name}-{thread}-{number}" if thread else f"{name}-{number}"
                padded = body.ljust(BODY_BYTES, ".").encode()
                try:
                    self.store.append(TOPIC, padded, queue_id=thread % 4, keys=[body])
                    acknowledged.append(body)
                except cairnlog.Error as error:
                    failures.append(error.status.name)

        workers = [threading.Thread(target=work, args=(it,)) for it in range(int(threads))]
        for worker in workers:
            worker.start()
        for worker in workers:
            worker.join()
        return {"acknowledged": acknowledged, "failures": failures}

    def append_for_ever(self, name: str) -> None:
        """Appends until the process is killed, and prints each acknowledged body."""
        number = 0
        while True:
            body = f"{name}-{number}"
            try:
                self.store.append(TOPIC, body.ljust(BODY_BYTES, ".").encode(), queue_id=number % 4)
            except cairnlog.Error:
                continue
            finally:
                number += 1
            print(json.dumps(body), flush=True)

    def end(self) -> int:
        """Returns the end of the log."""
        return self.store.positions().committed_offset

    def durable(self) -> int:
        """Returns the end of what is synced."""
        return self.store.positions().durable_offset

    def consume(self) -> str | None:
        """Returns why no consumer can join, if so."""
        try:
            self.store.consumer("readers", TOPIC).close()
        except cairnlog.Error as error:
            return error.status.name
        return None

    def status(self) -> dict[str, Any]:
        """Returns the state of the replication."""
        status = self.store.replication_status()
        peers = [{"end": peer.end, "lag_bytes": peer.lag_bytes} for peer in status.peers]
        return {"role": status.role, "peers": peers, "failure": status.failure}

    def bodies(self) -> list[str]:
        """Returns the bodies of all messages, as the queues have them."""
        self.store.wait_dispatched(self.store.positions().max_offset, 60)
        found = []
        for queue in self.store.queues_of(TOPIC):
            next_offset = 0
            while True:
                with self.store.read(TOPIC, queue, next_offset, max_messages=1000) as batch:
                    found += [bytes(message.body).decode().rstrip(".") for message in batch]
                    if not batch:
                        break
                    next_offset = batch.next_offset
        return found

    def send(
        self,
        topic: str,
        queue: str,
        body: str,
        level: str = "0",
        group: str = "-",
        at_ms: str = "0",
        _compression: str = "-",
    ) -> dict[str, int]:
        """Appends a message, with the arguments of Broker.java. With a producer group it begins a
        transaction."""
        message = cairnlog.Message(
            topic,
            body,
            queue_id=int(queue),
            delay_level=int(level),
            deliver_at=int(at_ms) or None,
            properties={} if group == "-" else {"PGROUP": group},
        )
        if group != "-":
            return {"physical_offset": self.store.begin_transaction(message).half_offset}
        return {"physical_offset": self.store.append_many([message])[0].physical_offset}

    def texts(self, topic: str) -> list[str]:
        """Returns the bodies of a topic, as the log has them."""
        return [message.text().rstrip(".") for message in self.store.scan(topic=topic)]

    def begin(self) -> int:
        """Returns the beginning of the log."""
        return self.store.positions().min_offset

    def waiting(self) -> int:
        """Returns the number of delayed messages that wait."""
        return self.store.delays().count

    def halves(self) -> list[str]:
        """Returns the bodies of the open transactions."""
        return [self.store.read_at(half).text() for half in self.store.open_transactions()]

    def offset(self, group: str, topic: str, queue: str) -> int | None:
        """Returns the offset at which a group resumes in a queue."""
        return self.store.consumer_offset(group, topic, int(queue))

    def commit(self, group: str, topic: str, queue: str, offset: str) -> None:
        """Sets the offset at which a group resumes in a queue."""
        self.store.wait_dispatched(self.store.positions().max_offset, 60)
        self.store.commit_offset(group, topic, int(queue), int(offset))

    def promote(self, role: str = "async_master") -> None:
        """Makes the slave a master."""
        self.store.promote(role)


def main() -> None:
    directory, *words = sys.argv[1:]
    options: dict[str, Any] = dict(word.split("=", 1) for word in words)
    with cairnlog.Store.open(Path(directory), **options) as store:
        machine = Machine(store)
        print("null", flush=True)
        for line in sys.stdin:
            call, *arguments = line.split()
            print(json.dumps(getattr(machine, call)(*arguments)), flush=True)


if __name__ == "__main__":
    main()
