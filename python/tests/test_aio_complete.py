"""The classes for asyncio have the calls of the others."""

import asyncio
import inspect
from pathlib import Path

import pytest

import cairnlog
from cairnlog import aio
from conftest import LONG

# These calls have another name, or none: a future is what `append` returns, and `queue` makes
# appends faster that wait on their own thread.
OTHER_NAMES = {"append_async": "append", "queue": None}
OTHER_ARGUMENTS = {"threads": "concurrency"}


def arguments(call: object) -> tuple[dict[str, object], bool]:
    """The arguments of a call with their defaults, and whether it passes others on by name."""
    if not callable(call):
        return {}, False
    given = [one for one in inspect.signature(call).parameters.values() if one.name != "self"]
    others = [one for one in given if one.kind is one.VAR_KEYWORD]
    return {one.name: (one.kind, one.default) for one in given if one not in others}, bool(others)


@pytest.mark.parametrize(
    ("kind", "for_asyncio"),
    [
        (cairnlog.Store, aio.AsyncStore),
        (cairnlog.StoreReader, aio.AsyncStoreReader),
        (cairnlog.Consumer, aio.AsyncConsumer),
        (cairnlog.PushConsumer, aio.AsyncPushConsumer),
    ],
)
def test_every_call_is_there_for_asyncio(kind: type, for_asyncio: type) -> None:
    names = [name for name in dir(kind) if not name.startswith("_")]
    assert "closed" in names
    for name in names:
        other = OTHER_NAMES.get(name, name)
        if other is None:
            continue
        assert hasattr(for_asyncio, other), f"{for_asyncio.__name__} lacks {other}"
        expected, _ = arguments(getattr(kind, name))
        found, passes_others = arguments(getattr(for_asyncio, other))
        for argument, default in expected.items():
            argument = OTHER_ARGUMENTS.get(argument, argument)
            assert found.pop(argument, default if passes_others else None) == default, (
                f"{for_asyncio.__name__}.{other} has another {argument}"
            )
        assert found == {}, f"{kind.__name__}.{name} lacks arguments"


def test_the_calls_that_only_pass_on(directory: Path) -> None:
    async def main() -> None:
        seen: list[int] = []
        both = asyncio.Event()

        def listen(deliveries: list[cairnlog.Delivery]) -> None:
            seen.extend(int(delivery.message.body) for delivery in deliveries)
            if len(seen) == 2:
                both.set()

        opened = aio.AsyncStore.open(directory, segment_size_bytes="1M", on_recovery_progress=None)
        async with await opened as store:
            assert (store.path, store.segment_size_bytes) == (directory, 1 << 20)
            assert store.recovery_report.records == 0
            assert store.replication_status() is not None
            batch = cairnlog.encode_batch([cairnlog.Message("orders", body) for body in "12"])
            assert (await store.append_batch("orders", batch, tag="a")).message_count == 2
            assert (await store.append_inner_batch("inner", bytes(batch))).message_count == 2
            join = store.subscribe("billing", "orders", listen, max_batch=8, start_from="first")
            async with await join as consumer:
                await both.wait()
                assert (consumer.group, consumer.closed) == ("billing", False)
            assert seen == [1, 2]
            assert await store.wait_dispatched(store.max_offset)
            async with await aio.AsyncStore.open_reader(directory) as reader:
                assert await reader.topics() == ["inner", "orders"]
                reader.replication_status()
            with pytest.raises(cairnlog.InvalidArgumentError):
                await store.promote()
        plan = await aio.AsyncStore.plan_recovery(directory, segment_size_bytes="1M")
        assert plan.end_offset > 0

    asyncio.run(asyncio.wait_for(main(), LONG))
