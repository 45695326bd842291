"""A job that may begin before the last one has ended: stores some orders, and charges for others.

SPDX-License-Identifier: Apache-2.0
"""

import time

import cairnlog

with cairnlog.Store.open("orders", shared=True) as store:
    for _ in range(20):
        order = f"order {time.time_ns()}"
        print(f"sent: {order}", flush=True)
        store.append("orders", order)
        print(f"answered: {order}", flush=True)
    consumer = store.consumer("billing", "orders", start_from="first", max_crashes=0, timeout=0.1)
    with consumer:
        for delivery in consumer:
            with delivery:
                print(f"charged: {delivery.message.text()}", flush=True)
