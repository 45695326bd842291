"""Reads messages in every way: all, by queue, as they come, by key, id and time, and filtered."""

import sys
import time

import cairnlog

directory = sys.argv[1]


def handle(message: cairnlog.MessageView) -> None:
    """Stands for your own work."""
    print(message.queue_offset, message.text())


with cairnlog.Store.open(directory) as store:
    for number, body in enumerate((b"20 pears", b"3 plums", b"1 fig")):
        properties = {"price": str(10 * number), "region": "north"}
        store.append("orders", body, tag="new", keys=[f"order-{number}"], properties=properties)
    store.wait_dispatched(store.max_offset)

    for message in store.scan():
        print(message.topic, message.text())

    print(len(list(store.scan(topic="orders"))), "orders")

    saved = store.consumer_offset("report", "orders", 0) or 0
    tail = store.tail("orders", 0, saved, timeout=0)
    for message in tail:
        handle(message)
    store.commit_offset("report", "orders", 0, tail.offset)  # resume here next time

    print("next time from", store.consumer_offset("report", "orders", 0))
    next_offset = tail.offset
    store.append("orders", b"7 apples")
    store.wait_dispatched(store.max_offset)

    for message in store.tail("orders", 0, next_offset, timeout=1):
        handle(message)  # until no message arrives for a second

    reader = cairnlog.Store.open_reader(directory)
    for message in reader.scan():
        handle(message)
    reader.close()

    an_hour_ago = int(time.time() * 1000) - 3_600_000
    by_key = store.query_key("orders", "order-1", max_messages=10)  # the newest 10
    by_id = store.find_by_message_id("orders", by_key[0].offset_message_id)
    first = store.offset_at_time("orders", 0, an_hour_ago)
    print(len(by_key), by_id == by_key[0], first)

    new_or_paid = cairnlog.Filter.tags("new || paid")
    cheap = cairnlog.Filter.sql("price < 15 AND region IN ('north', 'west')")
    batch = store.read("orders", 0, 0, filter=cheap)

    print(len(batch), "are cheap")
    print(len(store.read("orders", 0, 0, filter=new_or_paid)), "are new or paid")

# Output:
# orders 20 pears
# orders 3 plums
# orders 1 fig
# 3 orders
# 0 20 pears
# 1 3 plums
# 2 1 fig
# next time from 3
# 3 7 apples
# 0 20 pears
# 1 3 plums
# 2 1 fig
# 3 7 apples
# 1 True 0
# 2 are cheap
# 3 are new or paid
