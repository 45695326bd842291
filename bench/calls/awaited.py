"""Times the calls of `cairnlog.aio` on one task, as bench/suite/call_programs.py describes."""

import asyncio
import time

import workload
from workload import KEYS, PROPERTIES

from cairnlog.aio import AsyncStore

consumers = []


async def nothing(store, count):
    async def call():
        return store.segment_size_bytes

    for _ in range(count):
        await call()


async def append(store, count, flushes=False):
    has_fields = workload.HAS_FIELDS
    for body, key in workload.keyed(0, count):
        if has_fields:
            await store.append("written", body, tag="info", keys=[key], properties=PROPERTIES)
        else:
            await store.append("written", body)
        if flushes:
            await store.flush()


async def flush(store, count):
    await append(store, count, flushes=True)


async def many(store, count):
    for messages in workload.lists(count):
        await store.append_many(messages)


async def batch(store, count):
    for messages in workload.lists(count):
        await store.append_batch("written", messages)


async def pack(store, count):
    for items in workload.packs(count):
        await store.append_packed("written", items, compression="lz4")


async def scan(store, _count):
    size = 0
    async for message in store.scan():
        size += len(message.body)
    return size


async def cursor(store, _count):
    size = 0
    messages = store.scan()
    while contents := await messages.next_contents():
        for content in contents:
            size += len(content)
    return size


async def tail(store, _count):
    size = 0
    async for message in store.tail("stored", 0, timeout=0):
        size += len(message.body)
    return size


async def offset(store, count):
    size = 0
    for number in workload.scattered(count):
        size += len((await store.read("stored", 0, number, max_messages=1))[0].body)
    return size


async def key(store, count):
    size = 0
    for number in workload.scattered(count):
        size += len((await store.query_key("stored", KEYS[number], max_messages=1))[0].body)
    return size


async def poll(store, count):
    if not consumers:
        consumers.append(await store.consumer("group", "stored", start_from="first"))
    size = done = 0
    while done < count:
        deliveries = await consumers[0].poll(workload.POLL_MESSAGES)
        for delivery in deliveries:
            size += len(delivery.message.body)
            delivery.acknowledge()
        done += len(deliveries)
    await consumers[0].seek("stored", 0, 0)
    return size


async def main():
    if workload.ROLE == "reader":
        store = await AsyncStore.open_reader(workload.DIRECTORY)
    else:
        store = await AsyncStore.open(workload.DIRECTORY, shared=workload.ROLE == "client")
    async with store:
        for call, count in workload.turns():
            began = time.perf_counter_ns()
            size = await globals()[call](store, count)
            print(time.perf_counter_ns() - began, size or 0, flush=True)


asyncio.run(main())
