"""Keeps revokes in the store, for the workers that start after their broadcast.

A sender stores a revoke before it broadcasts it, and a worker reads them after it has subscribed.
So a worker misses none. Each is a scheduled job, which expires when it is due.

A task can wait for longer than Celery's revokes last. So further records stay for 30 days. Their
keys stand for the ids and stamps, and a worker looks them up only for such an old task.
"""

import hashlib
import os
import time
from functools import partial
from typing import Any

from celery.worker import state
from kombu.exceptions import DecodeError
from kombu.message import Message as Command
from kombu.utils.functional import maybe_list
from kombu.utils.json import dumps, loads

from celery import signals

from .._native import Message, MessageView, Store
from .._tasks import FINISHES, NO_JOB, escape, is_cluster
from . import _worker

_TOPIC = "celery_revokes"
_MAX_RECORDS = 2**31 - 1
_BACKLOG_SECONDS = 30 * 86_400
_KEYS_PER_RECORD = 100
_exchanges: dict[int, str] = {}
"""The exchange of a worker's commands, by the id of its main process."""


def keep(store: Store, exchange: str, command: Command) -> None:
    """Stores a command of remote control, if it is a revoke."""
    ids, stamps = _revoked_by(command)
    if not (ids or stamps) or state.REVOKE_EXPIRES <= 0:
        return
    # Celery counts from the revoke, although a task can have a later ETA.
    seconds = _worker.persistently(lambda: _seconds_until_due(store, ids)) + state.REVOKE_EXPIRES
    _append(store, {"ids": ids, "stamps": stamps}, [escape(exchange)], seconds)
    keys, sent_before = _keys_of(exchange, ids, stamps), time.time() + state.REVOKE_EXPIRES
    for start in range(0, len(keys), _KEYS_PER_RECORD):
        some = keys[start : start + _KEYS_PER_RECORD]
        _append(store, {"sent_before": sent_before}, some, seconds + _BACKLOG_SECONDS)


def _append(store: Store, body: dict[str, Any], keys: list[str], seconds: float) -> None:
    marks = FINISHES | NO_JOB
    record = Message(_TOPIC, dumps(body), keys=keys, properties=marks, delay=seconds, expires=1)
    _worker.append(store, record)


def learn(store: Store) -> None:
    """Gives the stored revokes to the worker of this process, if there is one."""
    exchange = _exchanges.get(os.getpid())
    if exchange is None or is_cluster(store.path):
        return
    key = escape(exchange)
    listed = _worker.persistently(lambda: store.delays(_TOPIC, key=key, limit=_MAX_RECORDS))
    for record in listed.first:
        revoked = loads(record.message.content())
        state.revoked.update(revoked["ids"])
        for header, stamps in revoked["stamps"].items():
            known = maybe_list(state.revoked_stamps.get(header) or [])
            state.revoked_stamps[header] = [*known, *(it for it in stamps if it not in known)]


def learn_for(store: Store, task: MessageView, headers: dict[str, Any]) -> None:
    """Gives the worker of this process the revoke of a task that is too old for `learn`."""
    exchange, sent_at = _exchanges.get(os.getpid()), task.born_timestamp_ms / 1000
    if exchange is None or time.time() < sent_at + state.REVOKE_EXPIRES or is_cluster(store.path):
        return
    stamps = headers.get("stamps")
    for key in _keys_of(exchange, [headers["id"]], stamps if isinstance(stamps, dict) else {}):
        listed = _worker.persistently(partial(store.delays, _TOPIC, key=key, limit=_MAX_RECORDS))
        if any(sent_at < loads(it.message.content())["sent_before"] for it in listed.first):
            state.revoked.add(headers["id"])


def _keys_of(exchange: str, ids: list[Any], stamps: dict[str, Any]) -> list[str]:
    names = [[exchange, str(id)] for id in ids]
    names += ([exchange, name, it] for name in stamps for it in maybe_list(stamps[name]) or ())
    return [hashlib.sha256(dumps(name).encode()).hexdigest() for name in names]


def _revoked_by(command: Command) -> tuple[list[Any], dict[str, list[Any]]]:
    """The ids of the tasks, and the stamps of each header."""
    command.accept = {command.content_type}
    try:
        body = command.decode()
    except DecodeError:
        # A sender that signs its commands can lack the certificate that verifies them.
        return [], {}
    method, arguments = body["method"], body["arguments"]
    if method in ("revoke", "terminate"):
        return list(filter(None, maybe_list(arguments.get("task_id")) or ())), {}
    if method != "revoke_by_stamped_headers":
        return [], {}
    headers = arguments.get("headers") or {}
    if isinstance(headers, list):
        headers = dict(header.split("=")[:2] for header in headers)
    return [], {header: list(maybe_list(stamps) or ()) for header, stamps in headers.items()}


def _seconds_until_due(store: Store, ids: list[Any]) -> float:
    """The time until the last of these tasks is ready."""
    jobs = (job for id in ids for job in store.delays(key=escape(str(id))).first)
    return max([0, *(job.deliver_at_ms / 1000 - time.time() for job in jobs)])


def _on_worker_start(sender: Any, **_: Any) -> None:
    if sender.app.conf.worker_enable_remote_control:
        _exchanges[os.getpid()] = sender.app.control.mailbox.exchange.name


signals.worker_init.connect(_on_worker_start)
