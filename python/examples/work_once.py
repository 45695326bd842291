"""Does the work for each message once, although the group gets a message twice."""

import sqlite3
import sys

import cairnlog

store = cairnlog.Store.open(sys.argv[1])
for order in ("20 pears", "3 plums"):
    store.append("orders", order)
store.wait_dispatched(store.max_offset)

database = sqlite3.connect(":memory:")
database.execute("CREATE TABLE done (id TEXT PRIMARY KEY)")
database.execute("CREATE TABLE invoices (text TEXT)")

for _ in range(2):
    store.commit_offset("billing", "orders", 0, 0)  # the group gets all messages, as after a crash
    with store.consumer("billing", "orders", timeout=0.5) as consumer:
        for delivery in consumer:
            with delivery, database:  # commits both rows, and then acknowledges the message
                noted = database.execute("INSERT OR IGNORE INTO done VALUES (?)", [delivery.id])
                if noted.rowcount == 1:  # 0 if the message was done before
                    invoice = [delivery.message.text()]
                    database.execute("INSERT INTO invoices VALUES (?)", invoice)

print(database.execute("SELECT text FROM invoices").fetchall())
database.close()
store.close()

# Output:
# [('20 pears',), ('3 plums',)]
