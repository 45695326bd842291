"""The exceptions of cairnlog. All of them derive from :class:`Error`."""

import errno as _errno
from collections.abc import Sequence
from typing import Any

from .status import Status
lazy from ._native import AppendResult

__all__ = [
    "BusyError",
    "ClosedError",
    "ConflictError",
    "CorruptionError",
    "DiskFullError",
    "Error",
    "FencedError",
    "FilterError",
    "FlushTimeoutError",
    "ForkedError",
    "GroupError",
    "InternalError",
    "InvalidArgumentError",
    "InvalidMessageError",
    "JobCancelledError",
    "JobDeadError",
    "JobExpiredError",
    "JobUnknownError",
    "LockedError",
    "NoResultError",
    "OffsetError",
    "OutcomeUnknownError",
    "StateError",
    "StorageError",
    "StoreNotFoundError",
    "TransactionError",
    "UnsupportedError",
    "WaitTimeoutError",
]


class Error(Exception):
    """The base class. The text names the file, the offset, and what was expected and found."""

    status: Status | int
    """The cause: a ``Status``, or a number that this version of the package does not know."""
    path: str | None
    """The file or directory, or None."""
    offset: int | None
    """A physical offset, or the position in a file or in a filter expression; or None."""
    os_code: int | None
    """The operating system's error number if a system call failed, else None."""
    appended: AppendResult | None
    """The position of the message if it is in the log although the call failed, else None."""
    results: Sequence[AppendResult]
    """After ``append_many``: the positions of the messages before the one that failed."""

    def __init__(
        self,
        message: str = "",
        *,
        status: Status | int = Status.INTERNAL,
        path: str | None = None,
        offset: int | None = None,
        os_code: int | None = None,
        appended: AppendResult | None = None,
    ) -> None:
        super().__init__(message)
        self.status = status
        self.path = path
        self.offset = offset
        self.os_code = os_code
        self.appended = appended
        self.results = ()

    def __str__(self) -> str:
        return str(self.args[0]) if self.args else ""


class InvalidArgumentError(Error, ValueError):
    """An argument is outside its limits, or an option is unknown.

    This class and its subclasses have the statuses from 1 to 99.
    """


class _OutOfLimitsError(InvalidArgumentError, OverflowError):
    """A number is too small or too large for its argument."""

    def __init__(self, message: str = "", **details: Any) -> None:
        super().__init__(message, **{"status": Status.INVALID_ARGUMENT, **details})


class InvalidMessageError(InvalidArgumentError):
    """The message or batch is not allowed, for example because it is too large.

    The status begins with ``TOPIC_``, ``BODY_`` or ``PROPERTIES_``, or is ``MESSAGE_TOO_LARGE``,
    ``QUEUE_ID_ILLEGAL`` or ``BATCH_ILLEGAL``.
    """


class OffsetError(InvalidArgumentError):
    """The offset is outside the log or the queue, or no record begins at a physical offset.

    The status is ``OFFSET_OUT_OF_RANGE`` or ``NOT_A_RECORD``.
    """


class FilterError(InvalidArgumentError):
    """The filter expression is malformed (at the position ``offset``) or too long.

    The status is ``FILTER_ILLEGAL``.
    """


class GroupError(InvalidArgumentError):
    """The name of the consumer group is not allowed.

    The status is ``GROUP_ILLEGAL``.
    """


class StoreNotFoundError(InvalidArgumentError):
    """There is no store in this directory."""


class TransactionError(InvalidArgumentError):
    """There is no such open transaction. Perhaps it was ended before.

    The status is ``NO_SUCH_TRANSACTION``.
    """


class StateError(Error):
    """The store cannot do this at the moment.

    This class and its subclasses have the statuses from 100 to 199.
    """


class ClosedError(StateError):
    """The store, consumer, batch or iterator was closed.

    The status is ``STORE_CLOSED``.
    """


class LockedError(StateError):
    """The store is already open for writing, in this process or in another one.

    The status is ``STORE_LOCKED``. To use a store in several processes, open it with
    ``preset="jobs"`` or ``shared=True``. To wait for a process that is ending, set
    ``lock_timeout_ms``.
    """


class FencedError(StateError):
    """A write or sync failed before. The store refuses writes until you open it again."""


class BusyError(StateError):
    """The store does not accept messages at the moment. Try again later.

    The status is ``NOT_WRITEABLE``, ``PAGE_CACHE_BUSY``, ``POOL_EXHAUSTED``, ``DISPATCH_BLOCKED``,
    ``DISK_USAGE_HIGH``, ``NOT_ENOUGH_REPLICAS`` or ``BROKER_UNAVAILABLE``.
    """


class FlushTimeoutError(StateError, TimeoutError):
    """The message is in the log, at ``appended``, but its sync took too long, or too few slaves had
    it in time. It may be lost in a power failure, or with this machine.

    The status is ``FLUSH_TIMEOUT`` or ``REPLICA_TIMEOUT``. Do not append the message again: pass
    ``appended.end_offset`` to :meth:`cairnlog.Store.wait_durable`.
    """


class WaitTimeoutError(StateError, TimeoutError):
    """The time of a wait ran out."""


class ForkedError(StateError):
    """A forked child has used a consumer of its parent, or a store that its parent has opened
    without ``shared``."""


class UnsupportedError(StateError):
    """A cluster does not have this call or option, or the store has the format of a later version.
    Nothing was changed."""


class OutcomeUnknownError(StateError):
    """The answer of a broker was lost. The message may or may not be stored."""


class ConflictError(StateError):
    """A conditional append would have got another queue offset than it names. Nothing was stored.

    The status is ``CONFLICT``.
    """

    @property
    def next_queue_offset(self) -> int:
        """The queue offset that the next message of the queue gets."""
        return self.offset or 0


class NoResultError(StateError):
    """A job has no result, and will get none by itself. The subclass says why."""


class JobDeadError(NoResultError):
    """The job is a dead letter. The text has its last error."""


class JobCancelledError(NoResultError):
    """The job was cancelled, replaced, purged or deleted."""


class JobExpiredError(NoResultError):
    """The TTL of the job ended before a worker took it."""


class JobUnknownError(NoResultError):
    """The store has neither the job nor a result of it. It never had the job, retention has deleted
    it, or the time to keep its result is over."""


class StorageError(Error, OSError):
    """The operating system refused a call. ``errno`` has its number.

    ``filename`` has the path. This class and its subclass have the statuses from 200 to 299.
    """

    def __init__(
        self,
        message: str = "",
        *,
        status: Status | int = Status.IO,
        path: str | None = None,
        offset: int | None = None,
        os_code: int | None = None,
        appended: AppendResult | None = None,
    ) -> None:
        super().__init__(
            message, status=status, path=path, offset=offset, os_code=os_code, appended=appended
        )
        self.errno = os_code if os_code is not None else _ERRNO.get(status, _errno.EIO)
        self.strerror = message
        self.filename = path


class DiskFullError(StorageError):
    """The disk or the quota is full. Appends work again when there is space."""


class CorruptionError(Error):
    """The data is damaged, or there is a file in the store that does not belong there.

    This class has the statuses from 300 to 399.
    """


class InternalError(Error):
    """A bug of cairnlog. Please report it."""


_ERRNO: dict[Status | int, int] = {
    Status.DISK_FULL: _errno.ENOSPC,
    Status.PERMISSION_DENIED: _errno.EACCES,
    Status.OUT_OF_MEMORY: _errno.ENOMEM,
    Status.TOO_MANY_OPEN_FILES: _errno.EMFILE,
    Status.READ_ONLY_FILE_SYSTEM: _errno.EROFS,
    Status.FILE_TOO_LARGE: _errno.EFBIG,
    Status.PATH_NOT_FOUND: _errno.ENOENT,
}

_CLASSES: dict[int, type[Error]] = {
    Status.OFFSET_OUT_OF_RANGE: OffsetError,
    Status.NOT_A_RECORD: OffsetError,
    Status.STORE_NOT_FOUND: StoreNotFoundError,
    Status.FILTER_ILLEGAL: FilterError,
    Status.GROUP_ILLEGAL: GroupError,
    Status.NO_SUCH_TRANSACTION: TransactionError,
    Status.STORE_CLOSED: ClosedError,
    Status.STORE_LOCKED: LockedError,
    Status.FENCED: FencedError,
    Status.NOT_WRITEABLE: BusyError,
    Status.PAGE_CACHE_BUSY: BusyError,
    Status.FLUSH_TIMEOUT: FlushTimeoutError,
    Status.WAIT_TIMEOUT: WaitTimeoutError,
    Status.FORKED: ForkedError,
    Status.POOL_EXHAUSTED: BusyError,
    Status.DISPATCH_BLOCKED: BusyError,
    Status.DISK_USAGE_HIGH: BusyError,
    Status.REPLICA_TIMEOUT: FlushTimeoutError,
    Status.NOT_ENOUGH_REPLICAS: BusyError,
    Status.UNSUPPORTED: UnsupportedError,
    Status.OUTCOME_UNKNOWN: OutcomeUnknownError,
    Status.BROKER_UNAVAILABLE: BusyError,
    Status.CONFLICT: ConflictError,
    Status.JOB_DEAD: JobDeadError,
    Status.JOB_CANCELLED: JobCancelledError,
    Status.JOB_EXPIRED: JobExpiredError,
    Status.JOB_UNKNOWN: JobUnknownError,
    Status.DISK_FULL: DiskFullError,
}
_CLASSES.update(
    dict.fromkeys(range(Status.TOPIC_EMPTY, Status.BATCH_ILLEGAL + 1), InvalidMessageError)
)

_FAMILIES: tuple[tuple[range, type[Error]], ...] = (
    (range(1, 100), InvalidArgumentError),
    (range(100, 200), StateError),
    (range(200, 300), StorageError),
    (range(300, 400), CorruptionError),
    (range(900, 1000), InternalError),
)


def _error_class(status: int) -> type[Error]:
    """Returns the class for a status. An unknown status gets the class of its family, or
    :class:`Error`."""
    known = _CLASSES.get(status)
    if known is not None:
        return known
    for numbers, family in _FAMILIES:
        if status in numbers:
            return family
    return Error


def _make_error(
    status: int,
    message: str,
    path: str | None,
    offset: int | None,
    os_code: int | None,
    appended: AppendResult | None,
) -> Error:
    """Makes the exception for an error of the engine. The native module calls this."""
    named = Status(status) if status in Status._value2member_map_ else status
    return _error_class(status)(
        message, status=named, path=path, offset=offset, os_code=os_code, appended=appended
    )
