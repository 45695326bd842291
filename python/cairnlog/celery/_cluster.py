"""The kombu transport for a cluster of RocketMQ.

A cluster has no broadcasts, and cannot keep bindings. So each process routes by its own
`task_queues`, and there are no commands and no events.
"""

from typing import Any, NoReturn

from amqp.protocol import queue_declare_ok_t
from celery._state import _get_active_apps

from celery import signals

from .._native import Message, Store
from .._tasks import ClusterAppend, open_store
from ..errors import Error, UnsupportedError
from ..status import Status
from . import _options, _transport
from ._worker import persistently


def _refuse(what: str) -> NoReturn:
    raise UnsupportedError(f"a cluster does not have {what}", status=Status.UNSUPPORTED)


class Channel(_transport.Channel):
    def exchange_declare(
        self, exchange: str | None = None, type: str = "direct", **options: Any
    ) -> None:
        if type == "fanout":
            _refuse(f"remote control or other broadcasts, as through the exchange {exchange}")
        super().exchange_declare(exchange, type, **options)

    def queue_declare(self, queue: str | None = None, passive: bool = False, **options: Any) -> Any:
        """Only a passive declaration counts the tasks, because that needs all masters."""
        if passive or not queue:
            return super().queue_declare(queue, passive, **options)
        self._new_queue(queue, **options)
        return queue_declare_ok_t(queue, 0, 0)

    def _purge(self, queue: str) -> int:
        _refuse("purge")

    def _subscribe(self, queue: str) -> None:
        if any(self.state.queue_bindings(queue)):
            _refuse(f"events or other temporary queues, such as {queue}")

    def _store_binding(self, exchange: str, queue: str, routing_key: str, *, exists: bool) -> None:
        """kombu has it in the state of this connection."""

    def _publish(self, message: _transport.Payload, exchange: str, routing_key: str) -> None:
        url = self.connection.client.hostname
        apps = [app for app in _get_active_apps() if app.conf.broker_write_url == url]
        if any(exchange == app.conf.event_exchange for app in apps):
            # Each worker sends heartbeats.
            if not routing_key.startswith("worker"):
                _options.warn("task_send_sent_event on a cluster")
            return
        kind = self.typeof(exchange)
        table = [*self.get_table(exchange)] if exchange in self.state.exchanges else []
        # Celery declares only the queue that it expects a task to go to.
        for queue in (queue for app in apps for queue in app.amqp.queues.values()):
            for one in (queue, *queue.bindings):
                if one.exchange and one.exchange.name == exchange:
                    kind = self.exchange_types[one.exchange.type]
                    table.append(kind.prepare_bind(queue.name, exchange, one.routing_key, None))
        queues = kind.lookup(table, exchange, routing_key, None)
        if not queues:
            _refuse(f"the routes of other processes, and no queue here gets {routing_key!r}")
        for queue in queues:
            self._put(queue, message)

    def _append(self, topic: str, body: str, **fields: Any) -> None:
        # A task with a key would wait for its master, although another one is up.
        fields |= {"keys": None, "properties": ClusterAppend.new_identity()}
        try:
            persistently(ClusterAppend(self.store, Message(topic, body, **fields)))
        except Error as error:
            if error.status != Status.BROKER_REFUSED or fields["deliver_at"] is None:
                raise
            # The time is beyond the broker's timer. A worker keeps the task until its ETA.
            self._append(topic, body, **fields | {"deliver_at": None})


class Transport(_transport.Transport):
    """The broker of the URL ``rocketmq://nameserver:9876``."""

    Channel = Channel
    implements = _transport.Transport.implements.extend(
        exchange_type=frozenset(["direct", "topic"])
    )

    def _open_store(self) -> Store:
        # kombu takes a semicolon for the separator of several URLs.
        if self.client.alt:
            raise ValueError("separate the name servers in the broker's URL with commas")
        return open_store(self.client.hostname, {})


class Backend:
    """Takes the place of a result backend with the URL of a cluster."""

    def __init__(self, *arguments: Any, **options: Any) -> None:
        _refuse("results: choose another result_backend")


def _check_worker(instance: Any, **_: Any) -> None:
    with instance.app.connection_for_read() as connection:
        if not issubclass(connection.get_transport_cls(), Transport):
            return
    # Celery would only log any other exception.
    if instance.task_events or instance.app.conf.task_send_sent_event:
        raise SystemExit("cairnlog: a cluster does not have the events of tasks: turn them off")
    if instance.app.conf.worker_enable_remote_control:
        _options.warn("worker_enable_remote_control on a cluster")


signals.celeryd_after_setup.connect(_check_worker)
