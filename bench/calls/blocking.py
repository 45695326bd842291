"""Times the calls of the Python package, as bench/suite/call_programs.py describes."""

import functools
import itertools
import time

import workload
from workload import KEYS, PROPERTIES

import cairnlog


def nothing(count):
    for _ in range(count):
        _ = store.segment_size_bytes


def append(count, flushes=False):
    has_fields = workload.HAS_FIELDS
    for body, key in workload.keyed(0, count):
        if has_fields:
            store.append("written", body, tag="info", keys=[key], properties=PROPERTIES)
        else:
            store.append("written", body)
        if flushes:
            store.flush()


def flush(count):
    append(count, flushes=True)


def many(count):
    for messages in workload.lists(count):
        store.append_many(messages)


def batch(count):
    for messages in workload.lists(count):
        store.append_batch("written", messages)


def pack(count):
    for items in workload.packs(count):
        store.append_packed("written", items, compression="lz4")


def body_bytes(messages):
    size = 0
    for message in messages:
        size += len(message.body)
    return size


def scan(_count):
    return body_bytes(store.scan())


def cursor(_count):
    size = 0
    for contents in iter(store.scan().next_contents, []):
        for content in contents:
            size += len(content)
    return size


def tail(count):
    return body_bytes(itertools.islice(store.tail("stored", 0), count))


def offset(count):
    size = 0
    for number in workload.scattered(count):
        size += len(store.read("stored", 0, number, max_messages=1)[0].body)
    return size


def key(count):
    size = 0
    for number in workload.scattered(count):
        size += len(store.query_key("stored", KEYS[number], max_messages=1)[0].body)
    return size


@functools.cache
def consumer():
    return store.consumer("group", "stored", start_from="first")


def poll(count):
    size = done = 0
    while done < count:
        deliveries = consumer().poll(workload.POLL_MESSAGES)
        for delivery in deliveries:
            size += len(delivery.message.body)
            delivery.acknowledge()
        done += len(deliveries)
    consumer().seek("stored", 0, 0)
    return size


if workload.ROLE == "reader":
    store = cairnlog.Store.open_reader(workload.DIRECTORY)
else:
    store = cairnlog.Store.open(workload.DIRECTORY, shared=workload.ROLE == "client")
with store:
    for call, count in workload.turns():
        began = time.perf_counter_ns()
        size = globals()[call](count)
        print(time.perf_counter_ns() - began, size or 0, flush=True)
