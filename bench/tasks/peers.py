"""The ten tasks of docs/performance.md with other Python libraries.

    pip install persist-queue==1.1.0 litequeue==0.9 huey==3.5.5
    python bench/tasks/peers.py DIRECTORY

`count.py` counts the lines from a comment such as `# sqlite3: find by key` to the next empty line.

SPDX-License-Identifier: Apache-2.0
"""

import sqlite3
import sys
import time
from contextlib import suppress
from pathlib import Path

import huey
import litequeue
import persistqueue

directory = Path(sys.argv[1])
handled: list[str] = []


class CardError(Exception):
    """The card was refused."""


class Stopped(Exception):
    """Ends a loop that has no end."""


def handle(order: str) -> None:
    """Stands for your own work."""
    handled.append(order)
    if order == "stop":
        raise Stopped


def charge(order: str) -> None:
    """Stands for your own work. Fails on the first attempt."""
    handled.append(order)
    if handled.count(order) == 1:
        raise CardError


def with_persist_queue() -> None:
    path = str(directory / "persist-queue")

    # persist-queue: append durably
    queue = persistqueue.SQLiteAckQueue(path)
    queue.put("20 pears")

    # persist-queue: read everything
    for message in queue.queue():
        print(message["data"])

    # persist-queue: count what waits
    waiting = queue.size

    assert waiting == 1
    for _ in range(2):
        # persist-queue: worker with retries
        order = queue.get()  # in a loop
        try:
            charge(order)
            queue.ack(order)
        except CardError:
            queue.nack(order)  # redelivered at once, without a limit

    assert handled == ["20 pears"] * 2 and queue.size == 0
    queue.put("3 plums")
    queue.close()

    # persist-queue: go on by name
    queue = persistqueue.SQLiteAckQueue(path)  # one file for each reader
    while queue.size:
        order = queue.get()
        handle(order)
        queue.ack(order)

    assert handled[2:] == ["3 plums"]
    queue = persistqueue.FIFOSQLiteQueue(path, name="follow", auto_commit=True)
    queue.put("stop")
    with suppress(Stopped):
        # persist-queue: follow new messages
        while True:
            handle(queue.get())  # removes the message

    assert handled[-1] == "stop"


def with_litequeue() -> None:
    path = directory / "litequeue"

    # litequeue: append durably
    queue = litequeue.LiteQueue(path)  # not durable: it sets synchronous = NORMAL
    queue.put("20 pears")

    # litequeue: count what waits
    waiting = queue.qsize()

    assert waiting == 1
    handled.clear()
    for _ in range(2):
        # litequeue: worker with retries
        while order := queue.pop():
            try:
                charge(order.data)
                queue.done(order.message_id)
            except CardError:
                queue.mark_failed(order.message_id)
        for order in queue.list_failed():
            queue.retry(order.message_id)

    assert handled == ["20 pears"] * 2
    queue.put("stop")
    with suppress(Stopped):
        # litequeue: follow new messages
        while True:
            if message := queue.pop():
                handle(message.data)
            else:
                time.sleep(0.1)

    assert handled[-1] == "stop"


def with_huey() -> None:
    path = str(directory / "huey")

    # huey: append durably
    tasks = huey.SqliteHuey(filename=path)
    send = tasks.task()(handle)
    send("20 pears")

    # huey: count what waits
    waiting = tasks.pending_count()

    assert waiting == 1

    # huey: delay a message
    send.schedule(["3 plums"], delay=1)

    handled.clear()

    # huey: worker with retries
    bill = tasks.task(retries=16)(charge)
    tasks.create_consumer(workers=1).start()  # or the program huey_consumer.py

    bill("1 fig")
    while handled.count("1 fig") < 2 or "3 plums" not in handled:
        time.sleep(0.01)


def with_sqlite() -> None:
    path = directory / "sqlite3"

    # sqlite3: append durably
    database = sqlite3.connect(path)
    database.execute("CREATE TABLE IF NOT EXISTS orders (id INTEGER PRIMARY KEY, body, key)")
    with database:
        database.execute("INSERT INTO orders (body, key) VALUES (?, ?)", ("20 pears", "order-1"))

    # sqlite3: read everything
    for (body,) in database.execute("SELECT body FROM orders ORDER BY id"):
        print(body)

    # sqlite3: find by key
    found = database.execute("SELECT body FROM orders WHERE key = ?", ["order-1"]).fetchall()

    assert found == [("20 pears",)]
    charge = handled.clear

    # sqlite3: publish if the work succeeds
    with database:
        database.execute("INSERT INTO orders (body) VALUES (?)", ["20 pears, paid"])
        charge()

    with database:
        database.execute("INSERT INTO orders (body) VALUES (?)", ["stop"])
    with suppress(Stopped):
        # sqlite3: follow new messages
        last = 0
        while True:
            for row in database.execute("SELECT id, body FROM orders WHERE id > ?", [last]):
                last = row[0]
                handle(row[1])
            time.sleep(0.1)

    handled.clear()
    with suppress(Stopped):
        # sqlite3: go on by name
        database.execute("CREATE TABLE IF NOT EXISTS positions (name PRIMARY KEY, last)")
        last = database.execute("SELECT last FROM positions WHERE name = 'report'").fetchone()
        for row in database.execute("SELECT id, body FROM orders WHERE id > ?", last or [0]):
            with database:
                database.execute("REPLACE INTO positions VALUES ('report', ?)", [row[0]])
            handle(row[1])

    assert handled == ["20 pears", "20 pears, paid", "stop"]
    with database:
        database.execute("INSERT INTO orders (body) VALUES (?)", ["1 fig"])

    # sqlite3: count what waits
    query = "SELECT count(*) FROM orders WHERE id > (SELECT last FROM positions WHERE name = ?)"
    (waiting,) = database.execute(query, ["report"]).fetchone()

    assert waiting == 1

    # sqlite3: read in a second process
    reader = sqlite3.connect(path)

    assert len(reader.execute("SELECT body FROM orders").fetchall()) == 4


with_persist_queue()
with_litequeue()
with_huey()
with_sqlite()
