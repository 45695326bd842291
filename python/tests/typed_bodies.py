"""mypy checks these calls, and nothing runs them. It also reports each needless `ignore`."""

from typing import Any, NotRequired, TypedDict

from cairnlog import Delivery, Message, Outbox, Store
from cairnlog.aio import AsyncOutbox, AsyncStore


class Item(TypedDict):
    count: int


class Order(TypedDict):
    items: list[Item]
    gift: NotRequired[Item]


def append(store: Store, outbox: Outbox, delivery: Delivery, connection: Any, order: Order) -> None:
    store.append("orders", order)
    store.append("orders", order["items"])
    store.append("orders", {"order": order})
    store.append_async("orders", order)
    store.append_if("orders", order, 0)
    store.append_many([Message("orders", order)])
    store.queue("orders", 0).append(order)
    store.queue("orders", 0).append_async(order)
    store.every("1h", "orders", order, key="key")
    outbox.append(connection, "orders", order)
    delivery.acknowledge(result=order)

    store.append("orders", 7)  # type: ignore[arg-type]
    Message("orders", 1.5)  # type: ignore[arg-type]


async def send(store: AsyncStore, outbox: AsyncOutbox, connection: Any, order: Order) -> None:
    await store.append("orders", order)
    await store.send("orders", order)
    await store.append_if("orders", order, 0)
    await store.append_many([Message("orders", order)])
    await store.every("1h", "orders", order, key="key")
    await outbox.append(connection, "orders", order)

    await store.send("orders", 7)  # type: ignore[arg-type]
