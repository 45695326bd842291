"""The shop of `web_application.py` for asyncio.

uvicorn --reload web_application_async:application
"""

import os
from collections.abc import Awaitable, Callable
from typing import Any

import cairnlog
from cairnlog.aio import AsyncStore

Receive = Callable[[], Awaitable[dict[str, Any]]]
Send = Callable[[dict[str, Any]], Awaitable[None]]


async def charge(delivery: cairnlog.Delivery) -> None:
    """Stands for idempotent work on one order. If this raises, the order gets a retry."""
    print(f"charged: {delivery.message.text()}", flush=True)


async def run(state: dict[str, Any], receive: Receive, send: Send) -> None:
    """Has the store open while the server runs."""
    await receive()
    path = os.environ.get("SHOP_STORE", "orders")
    async with (
        await AsyncStore.open(path, preset="jobs", flush_mode="sync") as store,
        await store.subscribe("billing", "orders", charge),
    ):
        state["store"] = store
        await send({"type": "lifespan.startup.complete"})
        await receive()  # returns when the server stops, after its last request
    await send({"type": "lifespan.shutdown.complete"})


async def application(scope: dict[str, Any], receive: Receive, send: Send) -> None:
    """Answers a request when its order is on the disk."""
    if scope["type"] == "lifespan":
        return await run(scope["state"], receive, send)
    order, more = b"", True
    while more:
        part = await receive()
        order, more = order + part.get("body", b""), part.get("more_body", False)
    placed = await scope["state"]["store"].send("orders", order)
    await send({"type": "http.response.start", "status": 201, "headers": []})
    await send({"type": "http.response.body", "body": b"order %d" % placed.queue_offset})


if __name__ == "__main__":  # one order, without a web server
    import asyncio

    async def main() -> None:
        state: dict[str, Any] = {}
        events: asyncio.Queue[dict[str, Any]] = asyncio.Queue()
        answers: asyncio.Queue[dict[str, Any]] = asyncio.Queue()
        events.put_nowait({"type": "lifespan.startup"})
        scope = {"type": "lifespan", "state": state}
        running = asyncio.create_task(application(scope, events.get, answers.put))
        await answers.get()
        events.put_nowait({"type": "http.request", "body": b"20 pears"})
        await application({"type": "http", "state": state}, events.get, answers.put)
        while await state["store"].consumer_offset("billing", "orders", 0) != 1:
            await asyncio.sleep(0.01)
        print((await answers.get())["status"], (await answers.get())["body"])
        events.put_nowait({"type": "lifespan.shutdown"})
        await running

    asyncio.run(main())

# Output:
# charged: 20 pears
# 201 b'order 0'
