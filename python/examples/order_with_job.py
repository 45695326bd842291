"""Commits a job together with a row in SQLite."""

import sqlite3
import sys
from contextlib import closing
from pathlib import Path

import cairnlog

directory = Path(sys.argv[1])
directory.mkdir()


def connect() -> sqlite3.Connection:
    return sqlite3.connect(directory / "shop.db")


with cairnlog.Store.open(directory / "jobs", preset="jobs") as store:
    cairnlog.Outbox(store, connect).create_tables()
    with closing(connect()) as connection, cairnlog.Outbox(store, connect) as outbox:
        connection.execute("CREATE TABLE orders (number INTEGER)")
        with connection:
            connection.execute("INSERT INTO orders VALUES (7)")
            outbox.append(connection, "mails", {"order": 7})  # exists if and only if the order does
        with store.consumer("senders", "mails") as consumer, next(consumer) as job:
            print(job.message.json())

# Output:
# {'order': 7}
