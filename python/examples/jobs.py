"""Jobs that are delayed, recurring or deduplicated, or have a TTL or a priority."""

import sys
from datetime import date, datetime, time, timedelta

import cairnlog

with cairnlog.Store.open(sys.argv[1], preset="jobs") as store:
    store.append("mails", "remind Ada", delay=90, keys=["ada"])

    nine = datetime.combine(date.today() + timedelta(days=1), time(9))
    store.append("mails", "remind Bob", deliver_at=nine, keys=["bob"])

    store.every("0 9 * * mon Europe/Berlin", "reports", "weekly report", key="weekly")

    waiting = store.delays("mails")
    print(waiting.count, "jobs wait")
    for delayed in waiting.first:
        due = datetime.fromtimestamp(delayed.deliver_at_ms / 1000)
        print(delayed.message.text(), "tomorrow" if due == nine else "soon")

    cancelled = store.cancel("mails", "bob")
    print(cancelled, "cancelled")

    for _ in range(2):
        placed = store.append("mails", "invoice 42", unique_key="invoice-42")
        print("repeated" if placed.repeated else "appended")

    store.append("mails", "code 1234", expires=600)

    store.create_topic("tasks", priorities=3)
    store.append("tasks", "clean up")
    store.append("tasks", "call Ada back", priority=2)

# Output:
# 2 jobs wait
# remind Ada soon
# remind Bob tomorrow
# 1 cancelled
# appended
# repeated
