"""A stopped process of a shared store defeats no time limit, no Ctrl-C and no `close`."""

import asyncio
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest

import cairnlog
from cairnlog.aio import AsyncStore
from conftest import LONG, SHARED, OpenStore
from processes import Process, Start

# Python itself runs a handler at most twice in a function that only makes a call. So the third time
# is inside of that call.
HANDLER = """
def handle(number, frame):
    global times
    times += frame.f_code.co_name == "<lambda>"
    if times == 3:
        act()
    else:
        signal.setitimer(signal.ITIMER_REAL, 0.005)

def ctrl_c():
    signal.raise_signal(signal.SIGINT)

signal.signal(signal.SIGINT, signal.default_int_handler)
signal.signal(signal.SIGALRM, handle)
times = 0
signal.setitimer(signal.ITIMER_REAL, 0.005)
"""


def with_signal(process: Process, call: str, act: str = "ctrl_c") -> Any:
    """Makes a call, and runs the function `act` in a signal handler while it waits."""
    process.run(f"{HANDLER}\nact = {act}")
    return process.ask(f"(lambda: {call})()")


PREPARE = """
store.append("jobs", "x")
consumer = store.consumer("workers", "jobs", start_from="first")
(delivery,) = consumer.poll(1, LONG)
# Now only the leader knows whether the message is still unacknowledged.
assert delivery.extend(LONG)
message = cairnlog.Message("jobs", "x")
transaction, queue = store.begin_transaction(message), store.queue("jobs", 0)
"""
CALLS = [
    "store.append('jobs', 'x')",
    "store.append_async('jobs', 'x')",
    "store.append_many([message])",
    "queue.append('x')",
    "store.every('1h', 'jobs', 'x', key='k')",
    "store.cancel('jobs', 'k')",
    "store.flush()",
    "store.wait_dispatched(1 << 40)",
    "store.groups()",
    "store.remove_expired()",
    "store.consumer('others', 'jobs')",
    "transaction.commit()",
    "consumer.poll()",
    "delivery.retry_later()",
    "cairnlog.Store.open(path, **SHARED)",
    # The engine has no error for these.
    "store.positions()",
    "store.stats()",
    "store.next_queue_offset('jobs', 0)",
    "store.dispatch_error",
    "consumer.assigned",
    "consumer.seek('jobs', 0, 0)",
    "delivery.extend(1)",
    "delivery.acknowledge()",
]


def test_ctrl_c_ends_each_call(start: Start) -> None:
    leader, client = start().open(), start().open()
    client.run(PREPARE)
    leader.stop()
    for call in CALLS:
        assert with_signal(client, call) == "KeyboardInterrupt: ", call
    leader.resume()
    client.run("store.append('jobs', 'x'); store.close()")


@pytest.mark.parametrize("block", ["delivery", "transaction"])
def test_one_ctrl_c_leaves_a_block(start: Start, block: str) -> None:
    leader, client = start().open(), start().open()
    client.run(PREPARE)
    leader.stop()
    assert client.ask(f"with {block}: raise KeyboardInterrupt") == "KeyboardInterrupt: "


def test_a_call_without_a_time_limit_waits_until_the_leader_runs_again(start: Start) -> None:
    leader, client = start().open(), start().open()
    leader.stop()
    # A handler that raises nothing does not end the call. It sees that no process has written.
    client.run(f"""
def resume():
    assert store.max_offset == 0
    os.kill({leader.popen.pid}, signal.SIGCONT)""")
    assert with_signal(client, "store.append('jobs', 'x').queue_offset", "resume") == 0
    assert leader.ask("[message.text() for message in store.scan()]") == ["x"]


def test_calls_keep_their_time_limits(open_store: OpenStore, start: Start) -> None:
    leader = start().open(flush_interval_ms="1h")
    store = open_store(**SHARED)
    consumer = store.consumer("workers", "jobs")
    leader.stop()
    assert consumer.poll(1, 0.2) == []
    assert not store.wait_dispatched(1 << 40, 0.2)
    assert not asyncio.run(wait_dispatched(store))
    with pytest.raises(cairnlog.LockedError, match=f"process {leader.popen.pid} "):
        open_store(**SHARED, lock_timeout_ms=200)
    leader.resume()


def test_frequent_signals_defeat_no_time_limit(start: Start) -> None:
    leader, client = start().open(), start().open()
    client.run("consumer = store.consumer('workers', 'jobs')")
    client.run("signal.signal(signal.SIGALRM, lambda *_: None)")
    client.run("signal.setitimer(signal.ITIMER_REAL, 0.01, 0.01)")
    leader.stop()
    assert client.ask("consumer.poll(1, 0.2)") == []


async def wait_dispatched(store: cairnlog.Store) -> bool:
    return await AsyncStore(store).wait_dispatched(1 << 40, 0.2)


@pytest.mark.parametrize("end", ["close", "exit"])
def test_closing_does_not_wait(start: Start, directory: Path, end: str) -> None:
    leader, client = start().open(), start().open()
    client.run(PREPARE)
    client.run("listening = store.subscribe('billing', 'orders', print)")
    leader.stop()
    if end == "close":
        assert client.ask("store.close()").startswith(
            f"WaitTimeoutError: {directory}: process {leader.popen.pid} "
        )
    assert client.exit() == 0


def test_the_group_gets_the_messages_of_a_stopped_worker(
    open_store: OpenStore, start: Start
) -> None:
    store = open_store(**SHARED)
    store.create_topic("jobs", 2)
    options: dict[str, Any] = {"start_from": "first", "consume_timeout_ms": 500}
    worker = start().open()
    worker.run(f"consumer = store.consumer('workers', 'jobs', **{options})")
    with store.consumer("workers", "jobs", timeout=LONG, **options) as consumer:
        for number in range(10):
            store.append("jobs", str(number))
        worker.run("(in_hand,) = consumer.poll(1, LONG)")
        worker.stop()
        missing = {str(number) for number in range(10)}
        while missing:
            with next(consumer) as delivery:
                missing.discard(delivery.message.text())


def test_a_worker_that_polls_keeps_its_orderly_queue(open_store: OpenStore, start: Start) -> None:
    store = open_store(**SHARED)
    store.append_many([cairnlog.Message("jobs", text) for text in ("first", "second")])
    options: dict[str, Any] = {"start_from": "first", "order": "orderly", "consume_timeout_ms": 500}
    worker = start().open()
    worker.run(f"consumer = store.consumer('workers', 'jobs', **{options})")
    # On a slow machine the message can time out first. Then it is redelivered.
    worker.run("while not (in_hand := consumer.poll(1, LONG)[0]).extend(LONG): pass")
    worker.begin("[delivery.message.text() for delivery in consumer.poll(1, 1.5)]")
    with store.consumer("workers", "jobs", **options) as consumer:
        assert consumer.poll(1, 1) == []
    assert worker.answer() == []
    assert worker.ask("in_hand.acknowledge()") is True
    assert worker.ask("consumer.poll(1, LONG)[0].message.text()") == "second"


def test_no_awaited_call_blocks_the_loop(open_store: OpenStore, start: Start) -> None:
    leader = start().open()

    async def main(store: AsyncStore) -> None:
        end = (await store.send("jobs", "0")).end_offset
        consumer, idle = await store.consumer("a", "jobs"), await store.consumer("b", "jobs")
        tails = [store.tail("jobs", 0, 1), store.tail("jobs"), store.follow(end)]
        await tails[1].next_message(LONG)
        leader.stop()
        calls = [
            store.send("jobs", "1"),
            store.append_many([cairnlog.Message("jobs", "2"), cairnlog.Message("jobs", "3")]),
            store.send("jobs", "4"),
            store.flush(),
            store.wait_durable(end),
            store.wait_dispatched(end + 1),
            store.wait_message("jobs", 0, 1),
            consumer.poll(),
            idle.__aexit__(None, None, None),
            *(tail.next_message() for tail in tails),
        ]
        tasks = [asyncio.ensure_future(call) for call in calls]
        for _ in range(20):
            await asyncio.sleep(0.01)
        assert not tasks[0].done()
        # Only a loop that runs gets here.
        leader.resume()
        await asyncio.wait_for(asyncio.gather(*tasks), LONG)
        assert [message.text() for message in store.store.scan()] == list("01234")
        consumer.close()

    async def wrap() -> None:
        asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(16))
        await main(AsyncStore(open_store(**SHARED)))

    asyncio.run(wrap())


def test_cancelled_sends_keep_their_order_and_leave_the_executor_alone(
    open_store: OpenStore, start: Start
) -> None:
    leader = start().open()

    async def main() -> None:
        asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(1))
        store = AsyncStore(open_store(**SHARED))
        leader.stop()
        many = [cairnlog.Message("jobs", "early")] * 50
        for call in (store.append_many(many), store.send("jobs", "early")):
            with pytest.raises(TimeoutError):
                await asyncio.wait_for(call, 0.05)
        last = asyncio.ensure_future(store.send("jobs", "last"))
        await asyncio.wait_for(asyncio.to_thread(leader.resume), LONG)
        await last
        assert [message.text() for message in store.store.scan()][-1] == "last"
        await store.close()

    asyncio.run(main())


def test_auto_extend_outlasts_a_stopped_leader(open_store: OpenStore, start: Start) -> None:
    leader = start().open()
    store = open_store(**SHARED)
    store.append("jobs", "long")
    options: Any = {"start_from": "first", "consume_timeout_ms": 3000, "auto_extend": True}
    leader.run('other = store.consumer("g", "jobs", start_from="first", competing=True)')
    with store.consumer("g", "jobs", competing=True, **options) as worker:
        (job,) = worker.poll(1, LONG)
        leader.run("found = []; poll = lambda: found.extend(other.poll(1, 5))")
        leader.run("threading.Thread(target=poll).start()")
        leader.stop()
        time.sleep(4)
        leader.resume()
        assert leader.ask("len(found + other.poll(1, 0))") == 0
        assert job.acknowledge()
