"""The exchanges of AMQP, across processes: bindings of durable queues, and broadcasts."""

import fcntl
import hashlib
import json
import logging
import os
from collections import deque
from datetime import timedelta
from pathlib import Path

from .._native import Delivery, Message, MessageView, Store
from .._tasks import FINISHES, NEVER, escape
from ..errors import CorruptionError, Error
from . import _worker

_log = logging.getLogger("cairnlog.celery")
_BINDINGS = "celery_bindings"
_MAX_BINDINGS = 1_000_000
_ROUTING_KEY = "ROUTING_KEY"
_EVENT_TTL = timedelta(days=1)


def bindings_of(store: Store, exchange: str) -> list[tuple[str, str]]:
    """Returns the queue and the routing key of each binding.

    A binding is a job that is never due, because no retention deletes a scheduled job.
    """
    key = escape(exchange)
    listed = _worker.persistently(lambda: store.delays(_BINDINGS, key=key, limit=_MAX_BINDINGS))
    return [tuple(binding.message.json()[1:]) for binding in listed.first]


def bind(store: Store, exchange: str, queue: str, routing_key: str) -> None:
    if (queue, routing_key) not in bindings_of(store, exchange):
        binding = [exchange, queue, routing_key]
        keys = [escape(exchange), _key_of(*binding)]
        record = Message(_BINDINGS, binding, keys=keys, properties=FINISHES, delay=NEVER)
        _worker.append(store, record)


def unbind(store: Store, exchange: str, queue: str, routing_key: str) -> None:
    store.cancel(_BINDINGS, _key_of(exchange, queue, routing_key))


def _key_of(*binding: str) -> str:
    return hashlib.sha256(json.dumps(binding).encode()).hexdigest()


def broadcast(
    store: Store, exchange: str, routing_key: str, body: str, is_task: bool = False
) -> None:
    """Appends a message for the subscriptions of an exchange, unless there is none.

    So the heartbeats of a worker do not grow the store while no program monitors them. Commands
    use the reserve of the disk, because an operator needs them when it is full. Both expire,
    unlike a task, which can wait for a busy worker.
    """
    if has_subscriptions(store, exchange):
        topic = _topic_of(exchange)
        properties = FINISHES | ({_ROUTING_KEY: routing_key} if routing_key else {})
        expires = None if is_task else _EVENT_TTL
        try:
            store.append(
                topic, body, queue_id=0, properties=properties, expires=expires, wait_store_ok=False
            )
        except Error as error:
            # The worker would take it for a lost connection, and give back its running tasks.
            if not _worker.is_worker():
                raise
            _log.warning("A message for %s is dropped: %s", exchange, error)


def has_subscriptions(store: Store, exchange: str) -> bool:
    """Each subscription holds a shared lock, which also lasts through a failover."""
    try:
        with open(_lock_file_of(store, exchange), "rb") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            # Closing is not enough if another thread has forked meanwhile.
            fcntl.flock(lock, fcntl.LOCK_UN)
    except FileNotFoundError:
        pass
    except BlockingIOError:
        return True
    return False


class Subscription:
    """Gets the broadcasts of an exchange from now on, for a temporary queue."""

    def __init__(self, store: Store, exchange: str) -> None:
        topic = _topic_of(exchange)
        self.consumer = _worker.persistently(
            lambda: store.consumer(topic, topic, mode="broadcasting", start_from="last")
        )
        self._fetched: deque[tuple[str, bytes]] = deque()
        descriptor = os.open(_lock_file_of(store, exchange), os.O_RDONLY | os.O_CREAT, 0o644)
        self._lock = os.fdopen(descriptor, "rb")
        fcntl.flock(self._lock, fcntl.LOCK_SH)

    def close(self) -> None:
        self._lock.close()
        self.consumer.close()

    def take(self) -> tuple[str, bytes] | None:
        """Returns the routing key and the body of the next message, without waiting."""
        while not self._fetched and (deliveries := _worker.persistently(self._poll)):
            for delivery in deliveries:
                message = delivery.message
                # Retention can append an old message again. A command must not run twice.
                if delivery.id == message.offset_message_id:
                    self._keep(message)
                delivery.acknowledge()
        return self._fetched.popleft() if self._fetched else None

    def _keep(self, message: MessageView) -> None:
        try:
            self._fetched.append((message.property(_ROUTING_KEY) or "", message.content()))
        except CorruptionError as error:
            _log.warning("A message of %s is dropped: %s", message.topic, error)

    def _poll(self) -> list[Delivery]:
        return self.consumer.poll(64, 0)


def _topic_of(exchange: str) -> str:
    return "celery_exchange-" + escape(exchange)


def _lock_file_of(store: Store, exchange: str) -> Path:
    return store.path / f"{_topic_of(exchange)}.lock"
