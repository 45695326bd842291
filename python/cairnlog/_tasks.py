"""The parts that the adapters for task frameworks share: stores, queues and results."""

from __future__ import annotations

import os
import re
import threading
import time
from collections.abc import Mapping
from typing import Any
from urllib.parse import unquote

from ._native import Consumer, Message, MessageView, Store
from .errors import UnsupportedError
from .status import Status

# The properties with which a message may use the reserve of a disk that is too full for new jobs.
FINISHES = {"CAIRN_FINISHES": "true"}
_VERSION = "VERSION"
_DELETED = 1
_MAX_CHANGES = 256
_stores: dict[str, Store] = {}
_lock = threading.Lock()


def _new_lock() -> None:
    global _lock
    _lock = threading.Lock()


# Another thread can hold the lock at the moment of a fork.
os.register_at_fork(after_in_child=_new_lock)


def open_store(path: str | os.PathLike[str], options: Mapping[str, Any]) -> Store:
    """Returns this process's store for a path and options. It stays open until the exit."""
    if os.fspath(path).strip().lower().startswith("rocketmq:/"):
        # Results and routes need the order of a single log.
        why = "the backends for Django and Celery need a directory, and not a cluster"
        raise UnsupportedError(why, status=Status.UNSUPPORTED)
    name = f"{os.path.abspath(path)} {sorted(options.items())}"
    with _lock:
        if name not in _stores or _stores[name].closed:
            _stores[name] = Store.open(path, **{"preset": "jobs", **options})
        return _stores[name]


def escape(name: str) -> str:
    """Writes the characters that a topic or a key cannot have as in a URL, such as a dot."""
    return re.sub(
        r"[^A-Za-z0-9_-]", lambda found: "".join(f"%{byte:02X}" for byte in found[0].encode()), name
    )


def declare_queue(store: Store, topic: str, priorities: int) -> None:
    """Creates the topic of a task queue, and its group, which has the same name.

    Without a group, retention would treat the tasks like results, and delete them after a time.
    """
    store.create_topic(topic, priorities=priorities)
    if topic not in store.groups():
        join_queue(store, topic).close()


def join_queue(store: Store, topic: str, **options: Any) -> Consumer:
    """Returns a consumer of a task queue, without a visibility timeout."""
    return store.consumer(topic, topic, consume_timeout_ms=0, **options)


class Results:
    """A table of values by key, in a topic without a group. Each change is a message.

    Retention can move an old message behind a newer one. So each message has a version: the end
    of the log before its append. The highest version of a key is its value.
    """

    def __init__(self, store: Store, topic: str) -> None:
        self.store, self.topic = store, topic

    def change(
        self, key: str, value: bytes | str | None, *more: str, is_new: bool = False, **fields: Any
    ) -> Message:
        """Returns the message that sets one key or more, or with None deletes them.

        Unless the change is for a job that is new, it is a part of finishing one.
        """
        return Message(
            self.topic,
            "-" if value is None else value,
            queue_id=0,
            keys=[escape(one) for one in (key, *more)],
            properties={_VERSION: str(self.store.max_offset), **({} if is_new else FINISHES)},
            flag=_DELETED if value is None else 0,
            **fields,
        )

    def set(self, key: str, value: bytes | str | None) -> None:
        self.store.append_many([self.change(key, value)])

    def get(self, key: str, ttl_seconds: float | None = None) -> bytes | None:
        """Returns the value, or None if there is none or it is older than the TTL."""
        newest = self._newest(key)
        if newest is None or newest.flag == _DELETED:
            return None
        if ttl_seconds and newest.born_timestamp_ms < (time.time() - ttl_seconds) * 1000:
            return None
        return newest.content()

    def count(self, key: str, member: str) -> int:
        """Adds one to a counter, once for each member. Returns the count after this member."""
        while not (counted := self.get(member)):
            old = self._newest(key)
            count = 1 + (int(old.content()) if old and old.flag != _DELETED else 0)
            # Compare and set: of all callers that have read this version, one gets the unique key.
            turn = f"{escape(key)}-{_version(old) if old else 'first'}"
            change = self.change(key, str(count), member, unique_key=turn)
            if not self.store.append_many([change])[0].repeated:
                return count
        return int(counted)

    def _newest(self, key: str) -> MessageView | None:
        self.store.wait_dispatched(self.store.max_offset)
        count = 2
        while found := self.store.query_key(self.topic, escape(key), max_messages=count):
            newest = max(reversed(found), key=_version)
            # No version exceeds the offset of its message, so earlier ones cannot be newer.
            if len(found) < count or found[0].physical_offset <= _version(newest):
                return newest
            count *= 4
        return None


class Changes:
    """Follows the values that are set from now on."""

    def __init__(self, results: Results) -> None:
        store, self._results = results.store, results
        self._begin = store.max_offset
        self._tail = store.tail(results.topic, 0, store.next_queue_offset(results.topic, 0))

    def take(self, timeout: float) -> list[tuple[str, bytes]]:
        """Waits for changes, and returns the escaped key and the value of each."""
        found: list[tuple[str, bytes]] = []
        while len(found) < _MAX_CHANGES and (change := self._tail.next_message(timeout)):
            timeout = 0
            if change.flag == _DELETED:
                continue
            key = change.keys[0]
            # A version from before the beginning can be an old message that retention has moved.
            if _version(change) >= self._begin or change == self._results._newest(unquote(key)):
                found.append((key, change.content()))
        return found

    def close(self) -> None:
        self._tail.close()


def _version(message: MessageView) -> int:
    return int(message.property(_VERSION) or 0)
