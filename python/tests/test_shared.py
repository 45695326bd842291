"""A client of a shared store gets the same answers as its leader, from the same directory."""

import asyncio
import json
import os
import tempfile
from pathlib import Path

import pytest

import cairnlog
from cairnlog.aio import AsyncStore
from conftest import LONG, SHARED, OpenStore, wait_until
from processes import Start


def texts(store: cairnlog.ReadableStore) -> list[str]:
    return [message.text() for message in store.scan(topic="orders")]


@pytest.mark.parametrize("role", ["exclusive", "leader", "client"])
def test_a_task_waits_until_a_message_is_dispatched(
    open_store: OpenStore, start: Start, role: str
) -> None:
    if role == "client":
        start().open()
    store = open_store(**SHARED | {"shared": role != "exclusive"})

    async def main() -> None:
        waiting = AsyncStore(store)
        placed = await waiting.append("orders", b"20 pears")
        assert await waiting.wait_dispatched(placed.end_offset, LONG)
        assert waiting.dispatched_offset >= placed.end_offset

    asyncio.run(main())


def test_each_process_has_its_own_flush_mode(open_store: OpenStore, start: Start) -> None:
    start().open(flush_interval_ms="1h")

    def is_durable_after(store: cairnlog.Store, call: str) -> bool:
        message = cairnlog.Message("orders", "paid")
        calls = {
            "append": lambda: store.append("orders", "paid"),
            "commit": lambda: store.begin_transaction(message).commit(),
            "every": lambda: store.every("10m", "reports", "report", key=str(store.max_offset)),
        }
        return calls[call]().end_offset <= store.positions().durable_offset

    sync, other = open_store(**SHARED, flush_mode="sync"), open_store(**SHARED)
    for call in ("append", "commit", "every"):
        assert all(is_durable_after(sync, call) for _ in range(5)), call
        # The leader can sync by itself at any moment.
        wait_until(lambda call=call: not is_durable_after(other, call))
    # After the end of the leader, closing would have to wait for a failover.
    sync.close()
    other.close()


def test_a_client_gets_the_counters_of_the_store(open_store: OpenStore, start: Start) -> None:
    leader = start().open()
    store = open_store(**SHARED)
    assert store.stats().messages == 0
    for _ in range(10):
        store.append("orders", "x")
    assert store.stats().messages == leader.ask("store.stats().messages") == 10
    store.close()
    assert leader.exit() == 0
    assert open_store(**SHARED).stats().messages == 0


def test_removal_follows_the_settings_that_were_named_last(
    open_store: OpenStore, start: Start
) -> None:
    start().open(segment_size_bytes="64K", max_total_bytes="200K", retention_enable=False)
    small = SHARED | {"segment_size_bytes": "64K"}
    store = open_store(**small, file_reserved_time_hours=720, max_total_bytes="100G")
    for _ in range(60):
        store.append("orders", b"x" * 10_000)
    assert store.remove_expired().files == 0
    assert open_store(**small, max_total_bytes="200K").remove_expired().files > 0


@pytest.mark.parametrize(
    ("name", "other", "default", "stored"),
    [
        ("store_host", ("10.0.0.1", 1), ("0.0.0.0", 0), "0.0.0.0:0"),
        ("max_message_size_bytes", 100, 4 << 20, "4194304"),
    ],
)
def test_a_default_value_that_is_named_replaces_the_stored_one(
    open_store: OpenStore, directory: Path, name: str, other: object, default: object, stored: str
) -> None:
    def after_opening_with(value: object) -> object:
        open_store(**SHARED, **{name: value}).close()
        return json.loads((directory / "config/settings.json").read_text())[name]

    assert after_opening_with(other) == after_opening_with(None) != stored
    assert after_opening_with(default) == stored


def test_a_removed_link_does_not_split_the_store(
    open_store: OpenStore, start: Start, directory: Path, tmp_path: Path
) -> None:
    leader, release = start().open(), tmp_path / "release"
    release.mkdir()
    (release / "data").symlink_to(directory)
    store = open_store(release / "data", **SHARED)
    store.append("orders", "before")
    release.rename(tmp_path / "old-release")
    store.append("orders", "after")
    # This process takes over, and so opens the files again.
    assert leader.exit() == 0
    store.append("orders", "as leader")
    with cairnlog.Store.open_reader(directory) as reader:
        assert texts(reader) == ["before", "after", "as leader"]
    assert not release.exists()


def test_a_moved_directory_does_not_split_the_store(
    open_store: OpenStore, start: Start, directory: Path, tmp_path: Path
) -> None:
    leader = start().open()
    store = open_store(**SHARED)
    moved = directory.rename(tmp_path / "moved")
    leader.run("store.append('orders', 'leader')")
    store.append("orders", "client")
    assert leader.exit() == 0
    store.append("orders", "next leader")
    with cairnlog.Store.open_reader(moved) as reader:
        assert texts(reader) == ["leader", "client", "next leader"]
    assert not directory.exists()


def test_a_removed_socket_is_made_again(
    open_store: OpenStore, start: Start, directory: Path
) -> None:
    leader, socket = start().open(), directory / "socket"
    socket.unlink()
    with open_store(**SHARED) as store:
        store.append("orders", "x")
    assert socket.is_socket()
    assert leader.exit() == 0
    assert not socket.exists()


@pytest.mark.parametrize(("mode", "may_write"), [(0o755, 0o200), (0o770, 0o220)])
def test_the_socket_is_for_those_who_may_write_to_the_directory(
    open_store: OpenStore, directory: Path, mode: int, may_write: int
) -> None:
    directory.mkdir()
    directory.chmod(mode)
    open_store(**SHARED)
    socket, owner = (directory / "socket").stat(), directory.stat()
    assert (socket.st_uid, socket.st_gid) == (owner.st_uid, owner.st_gid)
    assert socket.st_mode & 0o222 == may_write


def become(user: int, groups: list[int]) -> str:
    return f"os.setgroups({groups}); os.setgid({user}); os.setuid({user})"


@pytest.mark.parametrize(
    ("first", "group", "mode"),
    [("", 4001, 0o755), (become(4002, [4000]), 4000, 0o775)],
    ids=["root", "user of the group"],
)
def test_the_leader_does_not_lock_out_the_owner(
    start: Start, first: str, group: int, mode: int
) -> None:
    if os.geteuid() != 0:
        pytest.skip("only root can act as other users")
    # Other users may not enter the directories of pytest.
    with tempfile.TemporaryDirectory() as name:
        path = Path(name)
        os.chown(path, 4001, group)
        path.chmod(mode)
        leader, owner, stranger = start(path), start(path), start(path)
        leader.run(first)
        leader.open()
        owner.run(become(4001, [4000]))
        owner.open().run("store.append('orders', 'x')")
        stranger.run(become(4003, []))
        assert "ermission denied" in stranger.ask("cairnlog.Store.open(path, **SHARED)")
        assert owner.exit() == leader.exit() == 0
