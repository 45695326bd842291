"""A shop whose requests store orders. Listeners in all of its processes charge for them.

gunicorn --workers 4 --threads 8 web_application
"""

import os
from collections.abc import Callable, Iterable
from typing import Any

import cairnlog

path = os.environ.get("SHOP_STORE", "orders")
store = cairnlog.Store.open(path, preset="jobs", flush_mode="sync")


def charge(delivery: cairnlog.Delivery) -> None:
    """Stands for idempotent work on one order. If this raises, the order gets a retry."""
    print(f"charged: {delivery.message.text()}", flush=True)


charging = store.subscribe("billing", "orders", charge)


def application(environ: dict[str, Any], start_response: Callable[..., Any]) -> Iterable[bytes]:
    """Answers a request when its order is on the disk."""
    order = environ["wsgi.input"].read(int(environ.get("CONTENT_LENGTH") or 0))
    try:
        placed = store.append("orders", order)
    except cairnlog.InvalidArgumentError as error:  # for example an empty body
        status, answer = "400 Bad Request", str(error)
    except cairnlog.Error as error:
        status, answer = "503 Service Unavailable", str(error)
    else:
        status, answer = "201 Created", f"order {placed.queue_offset}"
    start_response(status, [("Content-Type", "text/plain; charset=utf-8")])
    return [answer.encode()]


if __name__ == "__main__":  # one order, without a web server
    import io
    import time

    statuses: list[str] = []
    request = {"wsgi.input": io.BytesIO(b"20 pears"), "CONTENT_LENGTH": "8"}
    answer = application(request, lambda status, headers: statuses.append(status))
    while store.consumer_offset("billing", "orders", 0) != 1:
        time.sleep(0.01)
    print(*statuses, *answer)

# Output:
# charged: 20 pears
# 201 Created b'order 0'
