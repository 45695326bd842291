"""Appends the messages that its inputs describe, or prints the log.

Arguments, input and output are those of write.c.

SPDX-License-Identifier: Apache-2.0
"""

import os
import sys
import threading
import traceback
from concurrent.futures import Future
from itertools import islice
from typing import Any

import cairnlog


def say(line: str) -> None:
    os.write(1, line.encode() + b"\n")


def die() -> None:
    """Ends the process with the error that is being handled."""
    traceback.print_exc()
    sys.stderr.flush()
    os._exit(1)


def message(fields: list[str]) -> dict[str, Any]:
    """The arguments of an append."""
    waits, topic, queue_id, tag, key, name, value, flag, born, body = fields[3:]
    return {
        "topic": topic,
        "body": body,
        "queue_id": int(queue_id),
        "tag": tag or None,
        "keys": [key] if key else [],
        "properties": {name: value} if name else {},
        "flag": int(flag),
        "born_timestamp_ms": int(born),
        "wait_store_ok": waits == "1",
    }


class Writer:
    """Makes the calls of the inputs."""

    def __init__(self, store: cairnlog.Store) -> None:
        self._store = store

    def show(self, name: str, placed: cairnlog.AppendResult) -> None:
        try:
            at = self._store.positions()
            committed, durable = at.committed_offset, at.durable_offset
        except cairnlog.ClosedError:
            # A store that closes still completes the appends that have begun.
            committed = durable = -1
        offsets = (placed.physical_offset, placed.end_offset, placed.queue_offset)
        rest = (placed.message_count, placed.store_timestamp_ms, committed, durable)
        say("\t".join(map(str, (name, *offsets, *rest))))

    def append_async(self, name: str, fields: dict[str, Any]) -> None:
        def finished(future: Future[cairnlog.AppendResult]) -> None:
            try:
                self.show(name, future.result())
            except BaseException:
                die()

        self._store.append_async(**fields).add_done_callback(finished)

    def append(self, lines: list[list[str]]) -> None:
        names, messages = [line[0] for line in lines], [message(line) for line in lines]
        match lines[0][1]:
            case "append":
                self.show(names[0], self._store.append(**messages[0]))
            case "flushed":
                appended = self._store.append(**messages[0])
                self._store.flush()
                self.show(names[0], appended)
            case "async":
                self.append_async(names[0], messages[0])
            case "many":
                placed = self._store.append_many(cairnlog.Message(**one) for one in messages)
                for name, result in zip(names, placed, strict=True):
                    self.show(name, result)
            case "batch":
                items = cairnlog.encode_batch(cairnlog.Message(**one) for one in messages)
                of_all = ("topic", "queue_id", "born_timestamp_ms", "wait_store_ok")
                shared = {name: messages[0][name] for name in of_all}
                self.show(names[0], self._store.append_batch(items=items, **shared))

    def append_input(self, path: str) -> None:
        try:
            with open(path, encoding="utf-8", newline="\n") as lines:
                for line in lines:
                    count = int(line.split("\t")[2])
                    call = [line, *islice(lines, count - 1)]
                    self.append([one.rstrip("\n").split("\t") for one in call])
        except BaseException:
            die()


def main() -> None:
    directory, *arguments = sys.argv[1:]
    options: Any = dict(one.split("=", 1) for one in arguments if "=" in one)
    inputs = [one for one in arguments if "=" not in one]
    if not inputs:
        with cairnlog.Store.open(directory, **options) as store:
            for found in store.scan():
                sys.stdout.buffer.write(bytes(found.body) + b"\n")
        return
    say("opening")
    store = cairnlog.Store.open(directory, **options)
    say("open")
    writer = Writer(store)
    threads = [threading.Thread(target=writer.append_input, args=(path,)) for path in inputs]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    say("closing")
    store.close()
    say("closed")


main()
