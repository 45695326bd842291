"""The kombu transport. It has no threads: the event loop waits for the consumers' descriptors.

A durable queue is a topic with ten priorities, and a group of the same name. A temporary queue,
as for commands, replies and events, is a subscription to its exchange.
"""

import itertools
import selectors
import time
import weakref
from collections.abc import Callable
from datetime import datetime, timedelta
from functools import lru_cache, partial
from queue import Empty
from typing import Any

from kombu.transport import virtual
from kombu.transport.base import to_rabbitmq_queue_arguments
from kombu.utils.json import dumps, loads

from .._native import VERSION, Consumer, Delivery, Message, Store
from .._tasks import FINISHES, declare_queue, escape, join_queue
from ..errors import BusyError, CorruptionError
from . import _options, _revokes, _routing, _worker
from ._environment import is_under_gevent, store_of, unclear_character
from ._worker import persistently

type Payload = dict[str, Any]

_PRIORITIES = 10
_STRATEGIES = "round_robin", "priority", "sorted"
_ETA_LEAD = timedelta(minutes=1)
"""A worker gets a task so long before its ETA, and then keeps the exact time itself."""
_MAX_UNACKNOWLEDGED = 1_000_000
"""Celery has its own limit, the prefetch count, which changes while it runs."""
_HIGHEST_MAX_CRASHES = 10_000
_MAX_RETRIES = 2**31 - 2
"""The worker limits the failed attempts itself, because it must report the last one to Celery."""
_FULL_WAIT_SECONDS = 0.02
"""How often a channel at its prefetch limit looks whether another thread has acknowledged."""
_delivery_tags = map(str, itertools.count(1))
_connected: weakref.WeakSet[Transport] = weakref.WeakSet()


@lru_cache(maxsize=1024)
def _topic_of(queue: str) -> str:
    return "celery-" + escape(queue)


class _Received(virtual.Message):
    @property
    def cairnlog_delivery(self) -> Delivery | None:
        delivery: Delivery | None = self.channel._deliveries.get(self.delivery_tag)
        return delivery

    def cairnlog_end(self, how: Callable[[Delivery], object]) -> None:
        self.channel._end(self.delivery_tag, how)


class Channel(virtual.Channel):
    """Publishes and consumes. Closing it gives its unacknowledged messages back."""

    Message = _Received
    do_restore = False
    from_transport_options = (
        "body_encoding",
        "highest_priority",
        "max_crashes",
        "queue_order_strategy",
    )
    max_crashes = 5
    """After so many deaths of its worker, or of its child, a task becomes a dead letter."""
    highest_priority = 9
    """9 as in RabbitMQ, or 0 as in Redis."""
    queue_order_strategy = "round_robin"
    """Or a queue is read only while those before it are empty: in the order of the consumer with
    "priority", and in that of their names with "sorted"."""

    def __init__(self, connection: Transport, **options: Any) -> None:
        super().__init__(connection, **options)
        if self.highest_priority not in (0, 9):
            raise ValueError(f"highest_priority must be 0 or 9, not {self.highest_priority!r}")
        if self.queue_order_strategy not in _STRATEGIES:
            wanted, found = ", ".join(_STRATEGIES), self.queue_order_strategy
            raise ValueError(f"queue_order_strategy must be one of {wanted}, not {found!r}")
        limit = self.max_crashes
        if type(limit) is not int or not (limit == 0 or 2 <= limit <= _HIGHEST_MAX_CRASHES):
            wanted = f"0, or 2 to {_HIGHEST_MAX_CRASHES}"
            raise ValueError(f"max_crashes must be {wanted}, not {limit!r}")
        self.store: Store = connection.store
        self._members: dict[str, Consumer] = {}
        self._deliveries: dict[str, Delivery] = {}
        self._consumed: list[str] = []
        """The durable queues that have a consumer, in the order of their next turns."""
        self._without_ack: set[str] = set()

    # Declarations

    def prepare_queue_arguments(self, arguments: Any, **options: Any) -> Any:
        return to_rabbitmq_queue_arguments(arguments, **options)

    def _new_queue(
        self, queue: str, auto_delete: bool = False, exclusive: bool = False, **options: Any
    ) -> None:
        if auto_delete or exclusive:
            self.connection.temporary.setdefault(queue, {})
        # Celery gives its own temporary queues a TTL.
        is_own = queue.startswith("celeryev") or queue.endswith(".pidbox")
        if (arguments := options.get("arguments")) and not is_own:
            _options.warn_of_others(f"the queue {queue}", arguments, _options.OF_A_QUEUE)

    def queue_bind(
        self, queue: str, exchange: str | None = None, routing_key: str = "", **options: Any
    ) -> None:
        exchange = exchange or "amq.direct"
        super().queue_bind(queue, exchange, routing_key, **options)
        # Celery sends the tasks of a direct exchange straight to their queue. So such a queue needs
        # a topic, unless it gets the replies to commands.
        if self.typeof(exchange).type == "direct" and not exchange.endswith(".pidbox"):
            self.connection.temporary.pop(queue, None)
        if queue in self.connection.temporary:
            self._subscribe(queue)
        else:
            self._store_binding(exchange, queue, routing_key or "", exists=True)

    def queue_unbind(
        self, queue: str, exchange: str | None = None, routing_key: str = "", **options: Any
    ) -> None:
        super().queue_unbind(queue, exchange, routing_key, **options)
        self._store_binding(exchange or "amq.direct", queue, routing_key or "", exists=False)

    def _store_binding(self, exchange: str, queue: str, routing_key: str, *, exists: bool) -> None:
        (_routing.bind if exists else _routing.unbind)(self.store, exchange, queue, routing_key)

    def queue_delete(self, queue: str, if_empty: bool = False, **_: Any) -> None:
        if if_empty and self._size(queue):
            return
        for exchange, routing_key, _arguments in list(self.state.queue_bindings(queue)):
            self.queue_unbind(queue, exchange, routing_key)
        self.connection.unsubscribe(queue)
        self.state.queue_bindings_delete(queue)
        self.connection.declared.discard(queue)
        if self.connection.temporary.pop(queue, None) is None:
            self.store.delete_topic(_topic_of(queue))

    def _size(self, queue: str) -> int:
        if queue in self.connection.temporary:
            return 0
        jobs = persistently(lambda: self.store.backlog(_topic_of(queue), _topic_of(queue)))
        return jobs.ready + jobs.scheduled

    def _purge(self, queue: str) -> int:
        self.store.wait_dispatched(self.store.max_offset)
        topic, states = _topic_of(queue), ("ready", "scheduled") if self._size(queue) else ()
        return sum(self.store.delete_jobs(topic, topic, state) for state in states)

    def _declared_topic(self, queue: str) -> str:
        if queue not in self.connection.declared:
            persistently(lambda: declare_queue(self.store, _topic_of(queue), _PRIORITIES))
            self.connection.declared.add(queue)
        return _topic_of(queue)

    def _subscribe(self, queue: str) -> None:
        subscriptions = self.connection.temporary[queue]
        for binding in self.state.queue_bindings(queue):
            if binding.exchange not in subscriptions:
                subscriptions[binding.exchange] = _routing.Subscription(
                    self.store, binding.exchange
                )

    # Publishing

    def basic_publish(
        self, message: Payload, exchange: str | None, routing_key: str | None, **_: Any
    ) -> None:
        self._inplace_augment_message(message, exchange, routing_key)
        if exchange:
            self._publish(message, exchange, routing_key or "")
        else:
            self._put(routing_key or "", message)

    def _publish(self, message: Payload, exchange: str, routing_key: str) -> None:
        kind = self.typeof(exchange)
        table = [
            kind.prepare_bind(queue, exchange, key, None)
            for queue, key in _routing.bindings_of(self.store, exchange)
        ]
        for queue in kind.lookup(table, exchange, routing_key, None):
            self._put(queue, message)
        if kind.type == "fanout" and exchange.endswith(".pidbox"):
            _revokes.keep(self.store, exchange, self.message_to_python(message))
        is_task = "correlation_id" in message["properties"]
        _routing.broadcast(self.store, exchange, routing_key, dumps(message), is_task)

    def _put(self, queue: str, message: Payload, **_: Any) -> None:
        headers = message["headers"]
        if int(message["properties"].get("priority") or 0) not in range(_PRIORITIES):
            _options.warn("priorities below 0 or above 9")
        self._append(
            self._declared_topic(queue),
            dumps(message),
            keys=[escape(str(headers["id"]))] if headers.get("id") else None,
            priority=self._get_message_priority(message, reverse=self.highest_priority == 0),
            deliver_at=_delivery_time(headers["eta"]) if headers.get("eta") else None,
            properties=FINISHES if headers.get("retries") else _worker.reserve(),
        )

    def _append(self, topic: str, body: str, **fields: Any) -> None:
        _worker.append(self.store, Message(topic, body, **fields))

    # Consuming

    def basic_consume(
        self, queue: str, no_ack: bool, callback: Any, consumer_tag: str, **options: Any
    ) -> None:
        if arguments := options.get("arguments"):
            _options.warn_of_others(f"the consumer of {queue}", arguments, frozenset())
        super().basic_consume(queue, no_ack, callback, consumer_tag, **options)
        if queue in self.connection.temporary:
            self._subscribe(queue)
        if not self.connection.temporary.get(queue):
            self._member(queue)
            self._consumed.append(queue)
            if self.queue_order_strategy == "sorted":
                self._consumed.sort()
            (self._without_ack.add if no_ack else self._without_ack.discard)(queue)
        # Under gevent, a worker can get tasks before it listens for commands.
        _revokes.learn(self.store)

    def basic_cancel(self, consumer_tag: str) -> None:
        """The member stays in its group, so that running tasks can still be acknowledged."""
        queue = self._tag_to_queue.get(consumer_tag)
        super().basic_cancel(consumer_tag)
        if queue in self._consumed:
            self._consumed.remove(queue)
        elif queue is not None:
            self.connection.unsubscribe(queue)

    def basic_get(self, queue: str, no_ack: bool = False, **options: Any) -> Any:
        self.store.wait_dispatched(self.store.max_offset)
        message = super().basic_get(queue, no_ack, **options)
        if message is not None and no_ack:
            self._end(message.delivery_tag, Delivery.acknowledge)
        return message

    def basic_ack(self, delivery_tag: str, multiple: bool = False) -> None:
        self._end(delivery_tag, Delivery.acknowledge)
        self.qos.ack(delivery_tag)

    def basic_reject(self, delivery_tag: str, requeue: bool = False) -> None:
        self._end(delivery_tag, Delivery.give_back if requeue else _make_dead_letter)
        self.qos.ack(delivery_tag)

    def basic_recover(self, requeue: bool = False) -> None:
        for delivery_tag in list(self._deliveries):
            self.basic_reject(delivery_tag, requeue=True)

    def close(self) -> None:
        transport = self.connection
        super().close()
        self._deliveries.clear()
        while self._members:
            member = self._members.popitem()[1]
            transport.unwatch(member)
            member.close()

    def _member(self, queue: str) -> Consumer:
        if queue not in self._members:
            topic = self._declared_topic(queue)
            self._members[queue] = persistently(
                lambda: join_queue(
                    self.store,
                    topic,
                    max_in_hand=_MAX_UNACKNOWLEDGED,
                    max_crashes=self.max_crashes,
                    max_reconsume_times=_MAX_RETRIES,
                )
            )
            _worker.register(self._members[queue])
        return self._members[queue]

    def _get(self, queue: str, timeout: float | None = None) -> Payload:
        if self.connection.temporary.get(queue):
            return self._get_broadcast(queue)
        while deliveries := persistently(partial(self._member(queue).poll, 1, 0)):
            delivery = deliveries[0]
            is_redelivered = delivery.redelivered or delivery.reconsume_times > 0
            try:
                payload = self._payload_of(delivery.message.content())
                payload["properties"]["delivery_info"]["redelivered"] = is_redelivered
            except (ValueError, TypeError, KeyError, CorruptionError) as error:
                persistently(partial(delivery.give_up, f"no message of Celery: {error!r}"))
                continue
            self._deliveries[payload["properties"]["delivery_tag"]] = delivery
            if isinstance(headers := payload.get("headers"), dict) and headers.get("id"):
                _revokes.learn_for(self.store, delivery.message, headers)
            return payload
        raise Empty

    def _get_broadcast(self, queue: str) -> Payload:
        for exchange, subscription in self.connection.temporary[queue].items():
            kind, table = self.typeof(exchange), self.get_table(exchange)
            while taken := subscription.take():
                if queue in kind.lookup(table, exchange, taken[0], None):
                    return self._payload_of(taken[1])
        raise Empty

    def _next_delivery_tag(self) -> str:
        """A tag has a meaning only in its process, and a counter is cheaper than kombu's UUID."""
        return next(_delivery_tags)

    def _payload_of(self, body: bytes) -> Payload:
        payload: Payload = loads(body)
        payload["properties"]["delivery_tag"] = self._next_delivery_tag()
        return payload

    def _end(self, delivery_tag: str, how: Callable[[Delivery], object]) -> None:
        if delivery := self._deliveries.get(delivery_tag):
            persistently(lambda: how(delivery))
            self._deliveries.pop(delivery_tag, None)

    # For the transport

    def subscriptions(self) -> list[_routing.Subscription]:
        temporary = self.connection.temporary
        return [one for queue in self._active_queues for one in temporary.get(queue, {}).values()]

    def is_full(self) -> bool:
        return bool(self._consumed) and not self.qos.can_consume()

    def members_with_room(self) -> list[Consumer]:
        return [] if self.is_full() else [self._members[queue] for queue in self._consumed]

    def deliver_broadcast(self, only_fanout: bool = False) -> bool:
        """Delivers one message of a temporary queue, if there is one."""
        for queue in list(self._active_queues):
            kinds = {self.typeof(one).type for one in self.connection.temporary.get(queue, ())}
            if kinds and (kinds == {"fanout"} or not only_fanout):
                try:
                    payload = self._get_broadcast(queue)
                except Empty:
                    continue
                self.connection._deliver(payload, queue)
                return True
        return False

    def deliver_job(self) -> bool:
        """Delivers one message of a durable queue, if there is one and room for it."""
        for queue in [] if self.is_full() else list(self._consumed):
            try:
                payload = self._get(queue)
            except Empty:
                continue
            if self.queue_order_strategy == "round_robin":
                self._consumed.remove(queue)
                self._consumed.append(queue)
            transport, tag = self.connection, payload["properties"]["delivery_tag"]
            transport.deliver_commands()
            if queue not in self._consumed:  # a command has cancelled the consumer
                self._end(tag, Delivery.give_back)
                return True
            if queue in self._without_ack:
                self._end(tag, Delivery.acknowledge)
            transport._deliver(payload, queue)
            return True
        return False


def _make_dead_letter(delivery: Delivery) -> None:
    delivery.give_up("the worker has rejected the task")


def _delivery_time(eta: object) -> datetime | None:
    """Returns when a task with an ETA leaves the store, or None for at once."""
    try:
        due = datetime.fromisoformat(str(eta)) - _ETA_LEAD
    except ValueError, OverflowError:
        return None
    # Only the worker knows the time zone of a naive time.
    return due if due.tzinfo and due.timestamp() > time.time() else None


class Transport(virtual.Transport):
    """The broker of the URL ``cairnlog:///path``.

    A relative path is written ``cairnlog://./path``. Options of the store follow as a query, as in
    ``?flush_mode=async``. Write ``#``, ``;``, ``?`` and ``%`` in a path as ``urllib.parse.quote``
    does.

    These ``broker_transport_options`` are its own. A warning names each option of the broker or of
    a queue that has no effect.

    * ``highest_priority``: the priority that runs first: 9 as with RabbitMQ, or 0 as with Redis.
      Default: 9.
    * ``queue_order_strategy``: with "round_robin", queues take turns. With "priority", a worker
      reads a queue only while those before it in ``-Q`` are empty. "sorted" takes the order of
      their names. Default: "round_robin".
    * ``max_crashes``: after how many deaths of its process a task becomes a dead letter: 2 to
      10000, or 0 for no limit. Default: 5.

    It has these rules and limits:

    * A task with an ETA waits in the store until a minute before its time. Until then, ``inspect
      scheduled`` does not list it, and ``purge`` removes it.
    * A revoke that was sent before a task arrives before it. The store keeps it for workers that
      start later, for 3 hours or ``CELERY_WORKER_REVOKE_EXPIRES``. For a task with an ETA that is
      revoked by its id, that time begins when the task leaves the store. A task that was sent
      before or in the 3 hours stays revoked while it waits, for 30 more days.
    * A task that is rejected without ``requeue`` becomes a dead letter. So does one whose worker's
      main process has died ``max_crashes`` times with it, and its result then stays as it was. A
      task that was only prefetched is not blamed.
    * With ``task_reject_on_worker_lost``, each death of a task's child process is a failed attempt
      of its job. After ``max_crashes`` of them, the task becomes a dead letter, and fails with
      ``WorkerLostError``. Other requeues, and deaths during a shutdown, do not count.
    * On a disk that is too full, clients get an error for a new task. Workers use the reserve for
      results and for the tasks that they send. If that is used up, they wait for space, and
      acknowledge nothing before.
    * Events and commands are stored only while a process listens for them, so an idle worker does
      not grow the store. They use disk space for a day, and broadcast tasks for 30 days. A process
      that is stopped while retention moves a command can miss it.
    * Direct queues are never deleted by themselves, also with ``auto_delete``. So the backend
      ``rpc://`` leaves a topic for each client.
    * Queues have no TTL and no length limit, and there are no headers exchanges. Celery's
      ``expires`` works.
    * A task has at most 4 MiB, unless you raise ``max_message_size_bytes``. Celery's encoding makes
      it a third larger.
    * A task is durable when it is sent, unless the URL has ``flush_mode=async``. Under gevent,
      other greenlets run during that sync. ``flush_mode=sync`` syncs results, too, and stops all
      greenlets meanwhile.

    It uses these topics. A dot in a name becomes ``%2E``.

    * ``celery-QUEUE`` has the tasks of a queue, with their ids as keys. Its group has the same
      name.
    * ``celery_exchange-NAME`` has commands, replies and events. The file of this name with
      ``.lock`` tells senders whether a process listens.
    * ``celery_bindings`` has the bindings of queues, as scheduled jobs that are never due. Do not
      cancel them.
    * ``celery_revokes`` has the revokes, as scheduled jobs that expire when they are due.

    With the URL of a cluster, ``rocketmq://one:9876,two:9876``, these limits apply:

    * Each process routes by its own ``task_queues``. A task that no queue of the sender gets is
      refused.
    * A task whose ETA is beyond the broker's ``timerMaxDelaySec`` waits in a worker.
    * There are no broadcasts. A worker warns that it has no remote control, and does not start with
      ``--task-events``. ``revoke``, ``inspect``, ``purge`` and monitors fail with UnsupportedError.
    """

    Channel = Channel
    can_parse_url = True
    driver_type = driver_name = "cairnlog"
    implements = virtual.Transport.implements.extend(
        asynchronous=True, exchange_type=frozenset(["direct", "topic", "fanout"])
    )
    connection_errors = (*virtual.Transport.connection_errors, BusyError)

    def __init__(self, client: Any, **options: Any) -> None:
        super().__init__(client, **options)
        self.declared: set[str] = set()
        self.temporary: dict[str, dict[str, _routing.Subscription]] = {}
        """The subscriptions of each temporary queue, by exchange."""
        self._loop: Any = None
        self._watched: set[int] = set()

    def establish_connection(self) -> Any:
        """Opens the store, unless this process has it open."""
        client = self.client
        given = client.transport_options
        _options.warn_of_others("broker_transport_options", given, _options.OF_THE_BROKER)
        if client.ssl:
            _options.warn("broker_use_ssl")
        self.store = persistently(self._open_store)
        _connected.add(self)
        return super().establish_connection()

    def _open_store(self) -> Store:
        # kombu takes a semicolon for the separator of several URLs.
        if any("://" not in url for url in self.client.alt):
            raise unclear_character(";".join(dict.fromkeys(self.client.alt)), ";")
        return store_of(self.client.hostname or "")

    def close_connection(self, connection: Any) -> None:
        """Closes all consumers. The store stays open for the next connection."""
        _connected.discard(self)
        super().close_connection(connection)
        for queue in list(self.temporary):
            self.unsubscribe(queue)
        self.temporary.clear()
        if self._loop is not None:
            self._loop.on_tick.discard(self._watch)
            self._loop, self._watched = None, set()

    def unsubscribe(self, queue: str) -> None:
        """Closes the subscriptions of a temporary queue."""
        subscriptions = self.temporary.get(queue, {})
        while subscriptions:
            subscription = subscriptions.popitem()[1]
            self.unwatch(subscription.consumer)
            subscription.close()

    def unwatch(self, consumer: Consumer) -> None:
        """Takes the descriptor of a consumer out of the event loop. Call it before closing."""
        if self._watched and not consumer.closed and consumer.fileno() in self._watched:
            self._watched.discard(consumer.fileno())
            self._loop.remove(consumer.fileno())

    def as_uri(self, uri: str, include_password: bool = False, mask: str = "**") -> str:
        """The URL has no password."""
        return uri

    def driver_version(self) -> str:
        """The version of cairnlog."""
        return VERSION

    def drain_events(self, connection: Any, timeout: float | None = None) -> None:
        """Delivers one message. Raises TimeoutError if none arrives in time."""
        end = None if timeout is None else time.monotonic() + timeout
        while not self._deliver_one():
            waits = [] if end is None else [end - time.monotonic()]
            if waits and waits[0] <= 0:
                raise TimeoutError
            if any(channel.is_full() for channel in self.channels):
                waits.append(_FULL_WAIT_SECONDS)
            with selectors.DefaultSelector() as selector:
                for descriptor in self._descriptors():
                    selector.register(descriptor, selectors.EVENT_READ)
                selector.select(min(waits, default=None))

    def register_with_event_loop(self, connection: Any, loop: Any) -> None:
        """Lets the event loop of a worker wait for messages."""
        self._loop = loop
        loop.on_tick.add(self._watch)

    def deliver_commands(self) -> None:
        """Delivers the commands that are there, so that a revoke arrives before a later task.

        Under gevent, the worker has another connection for its commands, in the same thread.
        """
        for transport in list(_connected) if is_under_gevent() else [self]:
            for channel in list(transport.channels):
                while not channel.closed and channel.deliver_broadcast(only_fanout=True):
                    pass

    def _deliver_one(self) -> bool:
        channels = list(self.channels)
        return any(channel.deliver_broadcast() for channel in channels) or any(
            channel.deliver_job() for channel in channels
        )

    def _descriptors(self) -> dict[int, Callable[[], object]]:
        """The descriptors to wait for, each with the function that reads it."""
        found: dict[int, Callable[[], object]] = {}
        for channel in self.channels:
            for member in channel.members_with_room():
                found[member.fileno()] = channel.deliver_job
            for subscription in channel.subscriptions():
                found[subscription.consumer.fileno()] = self._on_broadcast
        return found

    def _watch(self) -> None:
        """Runs before each wait of the event loop, because the prefetch limit changes."""
        wanted = self._descriptors()
        for descriptor in self._watched - wanted.keys():
            self._loop.remove(descriptor)
        for descriptor in wanted.keys() - self._watched:
            self._loop.add_reader(descriptor, wanted[descriptor])
        self._watched = set(wanted)

    def _on_broadcast(self) -> None:
        # Fetched broadcasts do not make a descriptor readable, so none may be left.
        while any(channel.deliver_broadcast() for channel in list(self.channels)):
            pass
