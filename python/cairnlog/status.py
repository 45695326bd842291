"""The status numbers. They are the same in every language of cairnlog."""

from enum import IntEnum


class Status(IntEnum):
    """The cause of an error, or OK. Each cause has a number of its own.

    1 to 99: an argument is wrong. 100 to 199: the store cannot do this at the moment. 200 to 299:
    a call of the operating system failed. 300 to 399: the data is damaged. 900: a bug of cairnlog.
    """

    # The rest is written by `make generated`.

    OK = 0
    """Success."""
    INVALID_ARGUMENT = 1
    """An argument is outside its limits, or an option does not exist."""
    TOPIC_EMPTY = 2
    """The topic is empty."""
    TOPIC_TOO_LONG = 3
    """The topic has more than 255 bytes."""
    TOPIC_ILLEGAL = 4
    """The topic contains something other than ASCII letters, digits, ``%``, ``-``, ``_`` and
    ``|``."""
    BODY_EMPTY = 5
    """The body is empty."""
    BODY_TOO_LARGE = 6
    """The body is larger than ``max_message_size_bytes``."""
    PROPERTIES_TOO_LARGE = 7
    """The encoded properties have more than 32767 bytes."""
    PROPERTIES_ILLEGAL = 8
    """A property's name or value is empty, or contains a separator byte (0x01, 0x02) that it must
    not contain."""
    MESSAGE_TOO_LARGE = 9
    """The record or the batch does not fit into one log file."""
    QUEUE_ID_ILLEGAL = 10
    """The queue id is negative."""
    BATCH_ILLEGAL = 11
    """The batch is not encoded correctly, or the topic does not take this kind of message or
    batch."""
    OFFSET_OUT_OF_RANGE = 12
    """The physical offset is outside the readable part of the log, or the queue offset is after the
    end of the queue."""
    NOT_A_RECORD = 13
    """No record begins at this physical offset."""
    STORE_NOT_FOUND = 14
    """There is no store in this directory."""
    FILTER_ILLEGAL = 15
    """The filter expression is wrong, or it uses something that filters do not support."""
    GROUP_ILLEGAL = 16
    """The group name is empty, has more than 255 bytes, or contains an illegal character."""
    NO_SUCH_TRANSACTION = 17
    """No open transaction has its half message at this physical offset."""
    STORE_CLOSED = 100
    """The store is closed."""
    STORE_LOCKED = 101
    """This process or another one has the store open for writing."""
    FENCED = 102
    """A write or a sync failed. The store refuses writes until it is opened again."""
    NOT_WRITEABLE = 103
    """The store could not get space for the message in time, or it can create no more log files."""
    PAGE_CACHE_BUSY = 104
    """Another append has held the append lock for longer than ``page_cache_busy_timeout_ms``. Try
    again."""
    FLUSH_TIMEOUT = 105
    """The message is in the log, but its sync did not finish within ``sync_flush_timeout_ms``, so
    it may not be durable yet. The error has its position. Do not append it again."""
    WAIT_TIMEOUT = 106
    """The time ran out before the event that the call waits for."""
    FORKED = 107
    """The call came from a child of ``fork()``. Only the process that opened the store can use
    it."""
    POOL_EXHAUSTED = 108
    """All transient pool buffers are in use, and ``fast_fail_if_no_buffer`` is set."""
    READ_ONLY = 109
    """The store is open for reading only."""
    DISPATCH_BLOCKED = 110
    """A queue file or an index file cannot be written, so consumers do not get new messages. The
    error has the cause. The store tries again every second."""
    DISK_USAGE_HIGH = 111
    """The disk is fuller than ``disk_space_warning_ratio``, has no room to finish more jobs, or the
    log has reached its limit and ``when_full`` is ``refuse``. The store refuses appends until there
    is room."""
    REPLICA_TIMEOUT = 112
    """The message is in the log, but too few slaves had it within ``replica_timeout_ms``. The error
    has its position. Do not append it again."""
    NOT_ENOUGH_REPLICAS = 113
    """Too few slaves are connected, or they lack too much of the log. Nothing was stored."""
    INTERRUPTED = 114
    """The program has interrupted the poll. The consumer can poll again."""
    UNSUPPORTED = 115
    """A cluster lacks this call, or the store has the format of a later version. Nothing was
    changed."""
    OUTCOME_UNKNOWN = 116
    """The answer of a broker was lost. The message may or may not be stored."""
    BROKER_UNAVAILABLE = 117
    """A broker or all name servers were down or busy for ``cluster_timeout_ms``. An append has
    stored nothing."""
    BROKER_REFUSED = 118
    """A broker has refused the request. The text has its reason."""
    CONFLICT = 119
    """A conditional append would have got another queue offset than it names. Nothing was stored.
    The offset of the error is the next queue offset of the queue."""
    JOB_DEAD = 120
    """The job has no result, because it is a dead letter. The text has its last error."""
    JOB_CANCELLED = 121
    """The job has no result, because it was cancelled, replaced, purged or deleted."""
    JOB_EXPIRED = 122
    """The job has no result, because its TTL ended before a worker took it."""
    JOB_UNKNOWN = 123
    """The store has neither the job nor a result of it. It never had the job, retention has deleted
    it, or the time to keep its result is over."""
    IO = 200
    """A system call failed. The error has the operating system's error number."""
    DISK_FULL = 201
    """The disk or the quota is full. Nothing was stored. Appends work again when there is room."""
    PERMISSION_DENIED = 202
    """The operating system denies access to a file or directory."""
    OUT_OF_MEMORY = 203
    """There is not enough memory, not enough that can be locked, or no thread."""
    TOO_MANY_OPEN_FILES = 204
    """The process or the machine has no free file descriptor. Calls work again when there is
    one."""
    READ_ONLY_FILE_SYSTEM = 205
    """The file system is mounted read-only."""
    FILE_TOO_LARGE = 206
    """A file would become larger than the process (``RLIMIT_FSIZE``) or the file system allows."""
    PATH_NOT_FOUND = 207
    """A file or directory of the store does not exist: something removed it."""
    CORRUPTION = 300
    """Data is damaged: a record, a queue or a file in ``config/``."""
    FOREIGN_FILE = 301
    """A file or directory in the store's directory does not belong to a store."""
    WRONG_FILE_SIZE = 302
    """A file has a size that it cannot have in a store."""
    MISSING_FILE = 303
    """A file of the log is missing."""
    INTERNAL = 900
    """A bug of cairnlog. Please report it."""
