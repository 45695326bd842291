"""A durable message log inside your program, in the file format of Apache RocketMQ.

Most programs need only these calls:

    Store.open          open a store, which is one directory
    Store.append        append a message, and wait until it is safe
    Store.append_many   append several messages, and wait once
    Store.append_async  append a message, and get a future
    Store.scan          read all messages in order
    Store.read          read messages of one queue
    Store.tail          read, and wait for new messages at the end
    Store.consumer      share messages with other workers, and ask for them
    Store.subscribe     share messages with other workers, and get each in a function
    Store.close         make everything durable, and close the store

With ``flush_mode="sync"`` a message is on the disk when ``append`` returns:

>>> with cairnlog.Store.open(directory, flush_mode="sync") as store:
...     placed = store.append("orders", b"20 pears", tag="new")
...     [bytes(message.body) for message in store.scan()]
[b'20 pears']

Reading. A queue of a topic has its own offsets. You can find messages by time
(:meth:`Store.offset_at_time`) and by key (:meth:`Store.query_key`), too:

>>> with cairnlog.Store.open(directory) as store:
...     with store.read("orders", 0, 0, filter="new || old") as batch:
...         batch.outcome.name, batch.next_offset, [bytes(message.body) for message in batch]
('FOUND', 1, [b'20 pears'])

Consumer groups. The members of a group share its messages, and each message is delivered at least
once. They get a message with a ``delay`` or ``deliver_at`` later, and the message of a transaction
(:meth:`Store.begin_transaction`) after its commit.

Jobs. With ``preset="jobs"`` the store is a job queue for any number of processes.
:meth:`Store.backlog` counts its jobs, :meth:`Store.jobs` lists them, and :meth:`Store.pause` holds
them back. :mod:`cairnlog.testing` works them off in your tests. With an :class:`Outbox`, a job
commits together with the rows of your database. :class:`Tasks` runs your functions as jobs.

Other processes. They can read the store at the same time (:meth:`Store.open_reader`).
:func:`backup` copies it while it is in use.

Errors. All exceptions derive from :class:`Error`. Diagnostics go to the logger ``cairnlog``. For
``asyncio`` use :mod:`cairnlog.aio`.
"""

import copyreg as _copyreg
from collections.abc import Sequence as _Sequence
from inspect import isgetsetdescriptor as _isgetsetdescriptor
from types import SimpleNamespace as _SimpleNamespace
from typing import Any as _Any

# Only the native module uses `_bodies` and `_pages`. Tools that freeze a program find them here.
from . import _bodies, _exit, _native, _pages  # noqa: F401
from ._native import (
    AppendResult,
    Backlog,
    BackupReport,
    Batch,
    Consumer,
    DelayedMessage,
    DelayedMessages,
    Delivery,
    Filter,
    FollowerInfo,
    GroupProgress,
    Histogram,
    JobError,
    JobInfo,
    JobPage,
    ListenerState,
    MappedBytes,
    Message,
    MessageView,
    Metrics,
    OutboxMetrics,
    Positions,
    QueueAppender,
    QueueRange,
    ReadableStore,
    RecoveryProgress,
    RecoveryReport,
    RemovedFiles,
    ReplicationPeer,
    ReplicationStatus,
    Scan,
    SeriesInfo,
    Store,
    StoreReader,
    StoreStats,
    Tail,
    TopicStats,
    Transaction,
    TransactionCheck,
    WorkerInfo,
    backup,
    encode_batch,
)
from .errors import (
    BusyError,
    ClosedError,
    ConflictError,
    CorruptionError,
    DiskFullError,
    Error,
    FencedError,
    FilterError,
    FlushTimeoutError,
    ForkedError,
    GroupError,
    InternalError,
    InvalidArgumentError,
    InvalidMessageError,
    JobCancelledError,
    JobDeadError,
    JobExpiredError,
    JobUnknownError,
    LockedError,
    NoResultError,
    OffsetError,
    OutcomeUnknownError,
    StateError,
    StorageError,
    StoreNotFoundError,
    TransactionError,
    UnsupportedError,
    WaitTimeoutError,
)
from .job_state import JobState
from .outbox import Outbox
from .outcome import ReadOutcome
from .progress import RecoveryPhase
from .push import PushConsumer
from .status import Status
from .tasks import Tasks
from .transaction import TransactionAnswer

__all__ = [
    "AppendResult",
    "Backlog",
    "BackupReport",
    "Batch",
    "BusyError",
    "ClosedError",
    "ConflictError",
    "Consumer",
    "CorruptionError",
    "Delivery",
    "DiskFullError",
    "Error",
    "FencedError",
    "Filter",
    "FilterError",
    "FlushTimeoutError",
    "ForkedError",
    "GroupError",
    "DelayedMessage",
    "DelayedMessages",
    "FollowerInfo",
    "GroupProgress",
    "Histogram",
    "InternalError",
    "InvalidArgumentError",
    "InvalidMessageError",
    "JobCancelledError",
    "JobDeadError",
    "JobError",
    "JobExpiredError",
    "JobInfo",
    "JobPage",
    "JobState",
    "JobUnknownError",
    "ListenerState",
    "LockedError",
    "MappedBytes",
    "Message",
    "MessageView",
    "Metrics",
    "NoResultError",
    "OffsetError",
    "Outbox",
    "OutboxMetrics",
    "OutcomeUnknownError",
    "Positions",
    "PushConsumer",
    "QueueAppender",
    "QueueRange",
    "ReadOutcome",
    "ReadableStore",
    "RecoveryPhase",
    "RecoveryProgress",
    "RecoveryReport",
    "RemovedFiles",
    "ReplicationPeer",
    "ReplicationStatus",
    "Scan",
    "SeriesInfo",
    "StateError",
    "Status",
    "StorageError",
    "Store",
    "StoreNotFoundError",
    "StoreReader",
    "StoreStats",
    "Tail",
    "Tasks",
    "TopicStats",
    "Transaction",
    "TransactionAnswer",
    "TransactionCheck",
    "TransactionError",
    "UnsupportedError",
    "WaitTimeoutError",
    "WorkerInfo",
    "backup",
    "encode_batch",
]

__version__: str = _native.VERSION

_Sequence.register(Batch)


def _reduce(result: object) -> _Any:
    """Makes a result again from its attributes, for `copy` and `pickle`."""
    kind = type(result)
    names = (name for name, member in vars(kind).items() if _isgetsetdescriptor(member))
    fields = _SimpleNamespace(**{name: getattr(result, name) for name in names})
    return _native._restore, (kind.__name__, fields)


for _name in _native.RESTORED:
    _copyreg.pickle(getattr(_native, _name), _reduce)

_exit.register()
