"""An input that is too large is refused while it is read."""

import asyncio
import itertools
import json
import mmap
import tracemalloc
from collections.abc import Callable, Iterator
from pathlib import Path
from types import MappingProxyType
from typing import Any

import pytest

import cairnlog
from cairnlog import Message, Status, Store
from cairnlog.aio import AsyncStore
from conftest import OpenStore

LIMIT_BYTES = 4 << 20
READING = Message("readings", bytes(1000))


def at_most(count: int, item: Any) -> Iterator[Any]:
    """Fails the test if it is asked for more items."""
    yield from itertools.repeat(item, count)
    pytest.fail("the input was read far beyond the limit")


def status_of(call: Callable[[], object]) -> Status:
    with pytest.raises(cairnlog.InvalidMessageError) as caught:
        call()
    return caught.value.status


@pytest.mark.parametrize("shared", [False, True])
def test_batches_and_packs_end_soon_after_the_limit(open_store: OpenStore, shared: bool) -> None:
    store = open_store(shared=shared)

    def readings(item: Any = READING) -> Iterator[Any]:
        return at_most(LIMIT_BYTES // 900, item)

    for append in store.append_batch, store.append_inner_batch:
        assert status_of(lambda call=append: call("readings", readings())) is Status.BATCH_ILLEGAL
    conditional = status_of(lambda: store.append_batch_if("readings", readings(), 0))
    assert conditional is Status.BATCH_ILLEGAL
    for item in READING, bytes(1000), {"text": "x" * 1000}:
        packed = status_of(lambda it=item: store.append_packed("readings", readings(it)))
        assert packed is Status.BODY_TOO_LARGE
    assert store.max_offset == 0


def test_keys_end_soon_after_the_limit(store: Store) -> None:
    for key in "key", "":
        status = status_of(lambda it=key: store.append("t", "x", keys=at_most(40_000, it)))
        assert status is Status.PROPERTIES_TOO_LARGE


def test_many_messages_end_at_an_oversized_one(directory: Path) -> None:
    def messages() -> Iterator[Message]:
        yield READING
        yield from at_most(1, Message("readings", bytes(2 * LIMIT_BYTES)))

    async def append_in_task() -> None:
        async with await AsyncStore.open(directory) as store:
            await store.append_many(messages())

    def append() -> None:
        with Store.open(directory) as store:
            store.append_many(messages())

    for call in append, lambda: asyncio.run(append_in_task()):
        with pytest.raises(cairnlog.InvalidMessageError) as caught:
            call()
        assert (caught.value.status, len(caught.value.results)) == (Status.BODY_TOO_LARGE, 1)


def assert_no_oversized_body_is_copied(take: Callable[[Any], object]) -> None:
    line = "x" * (1 << 20)
    lines = {"lines": (line,) * 32}
    mappings = lines, MappingProxyType(lines), [MappingProxyType(lines)], [{line: 1}] * 32
    numbers = [1 / 3] * 400_000, [10**18] * 400_000, [10**400] * 20_000
    with mmap.mmap(-1, 8 * LIMIT_BYTES) as mapped:
        for body in mapped, line * 32, [line] * 32, *mappings, *numbers:
            tracemalloc.start()
            try:
                assert status_of(lambda it=body: take(it)) is Status.BODY_TOO_LARGE
                assert tracemalloc.get_traced_memory()[1] < LIMIT_BYTES
            finally:
                tracemalloc.stop()


def test_an_oversized_body_is_not_copied(store: Store) -> None:
    assert_no_oversized_body_is_copied(lambda body: store.append("t", body))
    assert_no_oversized_body_is_copied(store.queue("t", 0).append)


def test_a_message_and_encoded_items_have_the_largest_limit_of_the_open_stores(
    directory: Path,
) -> None:
    large = "x" * (2 * LIMIT_BYTES)
    with Store.open(directory):
        assert_no_oversized_body_is_copied(lambda body: Message("t", body))
        endless = at_most(LIMIT_BYTES // 900, READING)
        assert status_of(lambda: cairnlog.encode_batch(endless)) is Status.BODY_TOO_LARGE
        other = directory.with_name("larger")
        with Store.open(other, max_message_size_bytes=3 * LIMIT_BYTES) as larger:
            larger.append_batch("t", cairnlog.encode_batch([Message("t", large)]))
    assert len(Message("t", large).body) == len(large)


def test_numbers_that_just_fit_are_taken(open_store: OpenStore) -> None:
    store = open_store(max_message_size_bytes=200_000)
    for number in -1 / 3, 1e22, 0.5, -(10**18), 10**400, None, {1: ""}:
        count = 199_999 // len(json.dumps([number], separators=(",", ":"))[1:])
        store.append("t", [number] * count)


def test_an_oversized_result_is_not_copied(store: Store) -> None:
    store.append("t", "job")
    with store.consumer("g", "t", start_from="first") as consumer:
        job = next(consumer)
        assert_no_oversized_body_is_copied(lambda body: job.acknowledge(result=body))
        assert job.acknowledge(result="small")


def test_asyncio_copies_no_oversized_body(directory: Path) -> None:
    loop = asyncio.new_event_loop()
    store = loop.run_until_complete(AsyncStore.open(directory))
    try:
        assert_no_oversized_body_is_copied(lambda body: store.append("t", body))
        assert_no_oversized_body_is_copied(
            lambda body: loop.run_until_complete(store.send("t", body))
        )
    finally:
        loop.run_until_complete(store.close())
        loop.close()
