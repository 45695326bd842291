"""Stores orders and processes them in a consumer group."""

import cairnlog

with cairnlog.Store.open("data", preset="jobs", flush_mode="sync") as store:
    for order in ("20 pears", "3 plums"):
        placed = store.append("orders", order)  # returns when the message is on the disk
        print("stored at queue offset", placed.queue_offset)

    with store.consumer("billing", "orders", timeout=1) as consumer:
        for delivery in consumer:  # ends after a second without a message
            with delivery:  # acknowledges the message, or schedules a retry after an exception
                print("bill for", delivery.message.text())

# Output:
# stored at queue offset 0
# stored at queue offset 1
# bill for 20 pears
# bill for 3 plums
