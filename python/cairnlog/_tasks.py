"""The parts that the adapters for task frameworks share: stores, queues and results."""

import logging
import math
import os
import re
import threading
import time
import uuid
from collections.abc import Callable, Mapping
from datetime import timedelta
from typing import Any
from urllib.parse import unquote

from ._native import Consumer, Message, MessageView, Store
from .errors import (
    BusyError,
    Error,
    FencedError,
    FlushTimeoutError,
    OutcomeUnknownError,
    StorageError,
    UnsupportedError,
    WaitTimeoutError,
)
from .status import Status

# The properties with which a message may use the reserve of a disk that is too full for new jobs.
FINISHES = {"CAIRN_FINISHES": "true"}
NEVER = timedelta(days=36_500)
"""The delay of a record that must outlast retention, which deletes no scheduled job."""
NO_JOB = {"CAIRN_RESULT": "true"}
"""The properties of a record that waits for no group."""
_VERSION = "VERSION"
_UNIQUE_KEY = "UNIQ_KEY"
_SPECIAL = re.compile(r"[^A-Za-z0-9_-]")
_DELETED = 1
_MAX_CHANGES = 256
_TRANSIENT = (
    BusyError,
    FencedError,
    FlushTimeoutError,
    OutcomeUnknownError,
    StorageError,
    WaitTimeoutError,
)
_MAX_BACKOFF_SECONDS = 1.0
_log = logging.getLogger("cairnlog")
_stores: dict[str, Store] = {}
_lock = threading.Lock()


def _new_lock() -> None:
    global _lock
    _lock = threading.Lock()


# Another thread can hold the lock at the moment of a fork.
os.register_at_fork(after_in_child=_new_lock)


def is_cluster(path: object) -> bool:
    return str(path).strip().lower().startswith("rocketmq:/")


def refuse_on_cluster(path: object, what: str) -> None:
    if is_cluster(path):
        raise UnsupportedError(f"a cluster does not have {what}", status=Status.UNSUPPORTED)


def open_store(path: str | os.PathLike[str], options: Mapping[str, Any]) -> Store:
    """Returns this process's store for a path and options. It stays open until the exit."""
    name = f"{os.path.abspath(path)} {sorted(options.items())}"
    with _lock:
        if name not in _stores or _stores[name].closed:
            _stores[name] = Store._open_for_jobs(path, **options)
        return _stores[name]


def with_retries[Value](call: Callable[[], Value], gives_up: Callable[[], bool] = bool) -> Value:
    """Repeats a call while the store refuses it for a reason that can pass, such as a full disk.

    Raises the last error as soon as `gives_up` returns True.
    """
    backoff = first = 0.02
    while True:
        try:
            return call()
        except _TRANSIENT as error:
            if gives_up():
                raise
            if backoff == first:
                _log.warning("The worker waits, and continues by itself: %s", error)
        time.sleep(backoff)
        backoff = min(2 * backoff, _MAX_BACKOFF_SECONDS)


class ClusterAppend:
    """A call that a worker can repeat. The message needs the properties of `new_identity`."""

    def __init__(self, store: Store, message: Message) -> None:
        self._store, self._message = store, message
        self._may_be_stored = False

    @staticmethod
    def new_identity() -> dict[str, str]:
        return {_UNIQUE_KEY: uuid.uuid4().hex}

    def __call__(self) -> None:
        if self._may_be_stored and self._is_found():
            return
        try:
            self._store.append_many([self._message])
        except Error as error:
            self._may_be_stored |= isinstance(error, OutcomeUnknownError)
            # A late slave is no failure, because a framework would repeat the append for it.
            if error.appended is None:
                raise
            _log.warning("A task is stored, but not as safely as its broker wants: %s", error)

    def _is_found(self) -> bool:
        topic, key = self._message.topic, self._message.properties[_UNIQUE_KEY]
        try:
            return bool(
                self._store.delays(topic, key=key).count
                or self._store.query_key(topic, key, max_messages=1)
            )
        except Error:
            # A master stays away. A duplicate does less harm than a worker that waits for it.
            return False


def escape(name: str) -> str:
    """Writes the characters that a topic or a key cannot have as in a URL, such as a dot."""
    return _SPECIAL.sub(lambda found: "".join(f"%{byte:02X}" for byte in found[0].encode()), name)


def declare_queue(store: Store, topic: str, priorities: int) -> None:
    """Creates the topic of a task queue, and its group, which has the same name.

    So the tool and the page can steer its tasks before a worker has started.
    """
    store.create_topic(topic, priorities=priorities)
    if not is_cluster(store.path) and topic not in store.groups():
        join_queue(store, topic).close()


def declared_by_relay(properties: Mapping[str, str], priorities: int) -> dict[str, str]:
    """The properties of a row whose relay gives its topic so many priorities on a cluster."""
    # With the id of another row, the insert would take the new property for a copied one.
    own = {name: value for name, value in properties.items() if name != "CAIRN_OUTBOX_ID"}
    return own | {"CAIRN_TOPIC_PRIORITIES": str(priorities)}


def join_queue(store: Store, topic: str, **options: Any) -> Consumer:
    """Returns a consumer of a task queue, without a visibility timeout."""
    return store.consumer(topic, topic, consume_timeout_ms=0, **options)


def time_to_keep(ttl_seconds: float) -> timedelta:
    """How long the store keeps the changes of a table. A TTL of 0 means no limit.

    It is whole hours, so that the states of unfinished work outlast a short TTL of results.
    """
    seconds = min(ttl_seconds or math.inf, NEVER.total_seconds())
    return timedelta(hours=math.ceil(seconds / 3600))


def change_of(
    topic: str,
    version: int,
    key: str,
    value: bytes | str | None,
    *more: str,
    is_new: bool,
    **fields: Any,
) -> Message:
    """Like `Results.change`, with a given version and without a store."""
    return Message(
        topic,
        "-" if value is None else value,
        queue_id=0,
        keys=[escape(one) for one in (key, *more)],
        properties={_VERSION: str(version), **NO_JOB, **({} if is_new else FINISHES)},
        flag=_DELETED if value is None else 0,
        **fields,
    )


class Results:
    """A table of values by key, in a topic without a group. Each change is a message.

    Retention can move an old message behind a newer one. So each message has a version: the end
    of the log before its append. The highest version of a key is its value.
    """

    def __init__(self, store: Store, topic: str, ttl_seconds: float = 0) -> None:
        self.store, self.topic = store, topic
        self._expires = time_to_keep(ttl_seconds)

    def change(
        self,
        key: str,
        value: bytes | str | None,
        *more: str,
        is_new: bool = False,
        **fields: Any,
    ) -> Message:
        """Returns the message that sets one key or more, or with None deletes them.

        Unless the change is for a job that is new, it is a part of finishing one.
        """
        fields["expires"] = self._expires
        return change_of(
            self.topic, self.store.max_offset, key, value, *more, is_new=is_new, **fields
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
        while True:
            # In this order, a caller that counts the same member meanwhile wins.
            old = self._newest(key)
            if counted := self.get(member):
                return int(counted)
            count = 1 + (int(old.content()) if old and old.flag != _DELETED else 0)
            # Compare and set: of all callers that have read this version, one gets the unique key.
            claim = f"{escape(key)}-{_version(old) if old else 'first'}"
            change = self.change(key, str(count), member, unique_key=claim)
            if not self.store.append_many([change])[0].repeated:
                return count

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
        self._tail = store._own_tail(results.topic, 0, store.next_queue_offset(results.topic, 0))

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
