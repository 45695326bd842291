"""Topics with several queues, bodies that are text or JSON, and work with dead letters."""

import asyncio

import pytest

import cairnlog
from cairnlog import Status, StoreReader
from cairnlog.aio import AsyncStore
from conftest import LONG, OpenStore, settle, wait_until


def test_messages_without_a_queue_are_spread(store: cairnlog.Store) -> None:
    store.create_topic("orders", 4)
    assert [store.append("orders", "x").queue_id for _ in range(2)] == [0, 1]
    assert store.append("orders", "x", queue_id=0).queue_id == 0
    placed = store.append_many(cairnlog.Message("orders", "x") for _ in range(3))
    assert [one.queue_id for one in placed] == [2, 3, 0]
    with pytest.raises(cairnlog.InvalidArgumentError):
        store.create_topic("orders", 0)


@pytest.mark.parametrize(
    ("body", "stored"),
    [
        ("20 \u00c4pfel", "20 \u00c4pfel".encode()),
        ({"fruit": "\u00c4pfel", "count": 20}, '{"fruit":"\u00c4pfel","count":20}'.encode()),
        ([1, None, "a"], b'[1,null,"a"]'),
        (bytearray(b"pears"), b"pears"),
    ],
)
def test_bodies_of_each_kind(store: cairnlog.Store, body: object, stored: bytes) -> None:
    message = store.read_at(store.append("orders", body).physical_offset)  # type: ignore[arg-type]
    assert bytes(message.body) == message.content() == stored
    assert message.text() == stored.decode()
    if isinstance(body, dict | list):
        assert message.json() == body


def test_a_wrong_body_is_named(store: cairnlog.Store) -> None:
    with pytest.raises(TypeError, match="body must be text, bytes, .* not int"):
        store.append("orders", 7)  # type: ignore[arg-type]
    with pytest.raises(TypeError, match="JSON"):
        store.append("orders", {"a": object()})
    assert store.max_offset == 0
    message = store.read_at(store.append("orders", b"\xff").physical_offset)
    with pytest.raises(UnicodeDecodeError):
        message.text()
    with pytest.raises(ValueError, match=r"utf-8|JSON|Expecting"):
        message.json()


def test_a_compressed_body_is_unpacked(store: cairnlog.Store) -> None:
    # "20 pears, " 20 times, as RocketMQ 5.3.3 compresses it with LZ4.
    packed = bytes.fromhex("04224D1860707314000000AF32302070656172732C200A00A6506172732C2000000000")
    message = store.read_at(store.append("orders", packed, sys_flag=0x101).physical_offset)
    assert message.text() == "20 pears, " * 20
    assert message.body == b"20 pears, " * 20


def test_a_topic_over_all_its_queues(store: cairnlog.Store) -> None:
    store.create_topic("orders", 3)
    for number in range(40):
        topic = ["orders", "others"][number % 2]
        store.append(topic, str(number), tag="new" if number < 20 else "old")
    even = [str(number) for number in range(0, 40, 2)]
    assert [message.text() for message in store.scan(topic="orders")] == even
    assert [message.text() for message in store.scan(topic="orders", filter="new")] == even[:10]
    assert len(list(store.scan(filter="new"))) == 20
    with cairnlog.Store.open_reader(store.path) as reader:
        assert isinstance(reader, StoreReader)
        following = reader.follow(0, topic="orders", timeout=0)
        assert [message.text() for message in following] == even
        store.append("others", "x")
        assert following.next_message(0.01) is None
        store.append("orders", "more")
        found = following.next_message(LONG)
        assert found is not None
        assert found.text() == "more"


def test_a_long_log_without_matches_is_read_to_its_end(store: cairnlog.Store) -> None:
    store.append_many(cairnlog.Message("others", "x") for _ in range(25_000))
    store.append("orders", "last")
    assert [message.text() for message in store.scan(topic="orders")] == ["last"]
    found = store.follow(0, topic="orders").next_message(0)
    assert found is not None


def test_a_with_statement_ends_a_delivery(store: cairnlog.Store) -> None:
    store.append("orders", "20 pears")
    with store.consumer("billing", "orders", start_from="first", max_reconsume_times=0) as worker:
        with pytest.raises(ZeroDivisionError), worker.poll(1, LONG)[0]:
            raise ZeroDivisionError
        # Without retries, it is a dead letter at once.
        assert worker.poll(1, 0) == []
        assert store.wait_message("%DLQ%billing", 0, 0, LONG)
        assert store.retry_dead_letters("billing") == 1
        with worker.poll(1, LONG)[0] as delivery:
            assert (delivery.topic, delivery.message.text()) == ("orders", "20 pears")
        assert not delivery.acknowledge()
        assert store.retry_dead_letters("billing") == 0
        with pytest.raises(cairnlog.InvalidArgumentError):
            store.delete_group("billing")
    assert store.delete_group("billing")
    assert not store.delete_group("billing")
    assert store.groups() == []


def test_an_idle_consumer_says_why(store: cairnlog.Store, caplog: pytest.LogCaptureFixture) -> None:
    store.append("orders", "x")
    with store.consumer("billing", "orders"), store.consumer("billing", "orders"):
        wait_until(lambda: "create_topic" in caplog.text)
    assert 'group="billing", topic="orders"' in caplog.text


def test_files_go_when_all_groups_have_had_them(open_store: OpenStore) -> None:
    store = open_store(segment_size_bytes="64K")
    store.append_many(cairnlog.Message("orders", b"x" * 1000) for _ in range(150))
    settle(store)
    assert store.remove_consumed().files == 0
    with store.consumer("billing", "orders", start_from="first", timeout=0) as worker:
        for delivery in worker:
            delivery.acknowledge()
    assert store.remove_consumed().files == 2


def test_a_coroutine_is_called_in_the_loop(store: cairnlog.Store) -> None:
    store.close()

    async def main() -> None:
        loop, calls = asyncio.get_running_loop(), asyncio.Queue[str]()

        async def charge(delivery: cairnlog.Delivery) -> None:
            assert asyncio.get_running_loop() is loop
            await calls.put(delivery.message.text())

        async with await AsyncStore.open(store.path) as opened:
            await opened.create_topic("orders", 4)
            async with await opened.subscribe("billing", "orders", charge) as subscription:
                assert subscription.consumer.group == "billing"
                for number in range(20):
                    await opened.append("orders", {"number": number})
                found = {await calls.get() for _ in range(20)}
            assert found == {f'{{"number":{number}}}' for number in range(20)}
            assert [one.text() async for one in opened.scan(topic="orders")][0] == '{"number":0}'
            assert await opened.retry_dead_letters("billing") == 0
            assert await opened.delete_group("billing")
            assert (await opened.remove_consumed()).files == 0

    asyncio.run(main())


def test_no_queue_has_a_negative_number(store: cairnlog.Store) -> None:
    for queue_id in (-1, -2):
        with pytest.raises(cairnlog.Error) as refused:
            store.append("orders", "x", queue_id=queue_id)
        assert refused.value.status is Status.QUEUE_ID_ILLEGAL
