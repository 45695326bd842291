"""Processes each message in a group: with a worker, with a function, and in order."""

import sys
import threading
from contextlib import suppress

import cairnlog

# Retries have no delay here. By default the first retry is due after 10 seconds.
store = cairnlog.Store.open(sys.argv[1], message_delay_level="0s 0s 0s")
for order in (b"20 pears", b"3 plums", b"1 fig"):
    store.append("orders", order, properties={"customer": "Ada"})
store.wait_dispatched(store.max_offset)


class CardError(Exception):
    """The card was refused."""


def charge(order: str) -> None:
    """Stands for your own work."""
    if order == "3 plums":
        raise CardError
    print("charged:", order)


with store.consumer("billing", "orders", start_from="first") as consumer:
    for delivery in consumer:  # without a timeout, this waits for messages for ever
        with suppress(CardError), delivery:  # if charge raises, the message gets a retry
            charge(delivery.message.text())
        if store.backlog("billing", "orders").dead:  # the last retry has failed
            break

print("waiting:", sum(queue.lag for queue in store.group_progress("billing")))
print("dead letters:", store.retry_dead_letters("billing"))

with store.consumer("billing", "orders", timeout=1) as consumer:
    for delivery in consumer:
        print("again:", delivery.message.text(), "for", delivery.message.property("customer"))
        delivery.acknowledge()

shipped = threading.Semaphore(0)


def ship(delivery: cairnlog.Delivery) -> None:
    shipped.release()  # if this function raises, the message gets a retry


shipping = store.subscribe("shipping", "orders", ship, start_from="first")

for _ in range(3):
    shipped.acquire()
shipping.close()  # waits for the calls that are running

consumer = store.consumer("accounting", "orders", start_from="first", order="orderly")

for _ in range(3):
    delivery = next(consumer)
    print("booked:", delivery.message.text())
    delivery.acknowledge()
consumer.close()
store.close()

# Output:
# charged: 20 pears
# charged: 1 fig
# waiting: 0
# dead letters: 1
# again: 3 plums for Ada
# booked: 20 pears
# booked: 3 plums
# booked: 1 fig
