import builtins
from collections.abc import Buffer, Callable, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import Future
from datetime import datetime, timedelta
from pathlib import Path
from types import TracebackType
from typing import Any, ClassVar, Literal, NoReturn, Self, Unpack, disjoint_base, final, overload

from ._arguments import Body as _Body
from ._arguments import ConsumerOptions as _ConsumerOptions
from ._arguments import FilterOrTags as _Filter
from ._arguments import Moment as _Moment
from ._arguments import ProgressListener as _Listener
from ._arguments import RareFields as _RareFields
from ._arguments import RareFieldsOfPack as _RareFieldsOfPack
from ._arguments import Seconds as _Seconds
from ._arguments import Size as _Size
from ._arguments import Sql as _Sql
from ._arguments import StorePath as _Path
from ._arguments import StorePaths as _Paths
from ._arguments import Topics as _Topics
from ._arguments import TransactionChecker as _TransactionChecker
from ._options import RocketMqOptions as _RocketMqOptions
from ._options import Span as _Span
from ._options import StoreOptions as _StoreOptions
from .errors import Error
from .job_state import JobState
from .outcome import ReadOutcome
from .progress import RecoveryPhase
from .push import PushConsumer

type _Type = type[BaseException] | None
type _Raised = BaseException | None
type _Trace = TracebackType | None

__all__ = [
    "OPTION_NAMES", "READ_OUTCOMES", "RECOVERY_PHASES", "RESTORED", "STATUSES", "VERSION",
    "_restore", "AppendResult", "Backlog", "BackupReport", "Batch", "CompletionGroup", "Consumer",
    "DelayedMessage", "DelayedMessages", "Delivery", "Filter", "GroupProgress", "Histogram",
    "Call", "FollowerInfo", "JobError", "JobInfo", "JobPage", "SeriesInfo", "WorkerInfo",
    "OutboxMetrics", "OutboxTable", "RelayPass", "RelayStop",
    "ListenerLoop", "ListenerState", "MappedBytes", "Message", "MessageView",
    "Metrics", "Positions", "QueueAppender", "QueueRange", "ReadableStore", "RecoveryProgress",
    "RecoveryReport", "RemovedFiles", "ReplicationPeer", "ReplicationStatus", "Scan", "Store",
    "StoreReader", "StoreStats", "Tail", "TopicStats", "Transaction", "TransactionCheck",
    "Wait", "Wakeups", "backup", "begin_child", "close_all", "encode_batch", "hold_locks",
    "next_diagnostics", "print_diagnostics", "release_locks", "seconds", "set_diagnostics_level",
    "stop_diagnostics", "suspend_all", "watch_forks", "guard_forks", "run_tool",
    "PendingAppends", "timeout_seconds",
]  # fmt: skip

VERSION: str
STATUSES: list[tuple[int, str]]
READ_OUTCOMES: list[tuple[int, str]]
RECOVERY_PHASES: list[tuple[int, str]]
OPTION_NAMES: list[tuple[str, str]]
RESTORED: list[str]

def _restore(kind: str, fields: object, /) -> Any:
    """Makes a result again from an object with the same attributes, for `copy` and `pickle`."""

@final
class AppendResult:
    """The position of an appended message or batch, in the log and in its queue.

    A delayed message is first stored in a queue of the topic "rmq_sys_wheel_timer", or of
    "SCHEDULE_TOPIC_XXXX" if it has a `delay_level`. Then `queue_id` and `queue_offset` are
    those of that queue.
    """
    @property
    def physical_offset(self) -> int:
        """The physical offset of the first record: its byte position in the log."""
    @property
    def end_offset(self) -> int:
        """The physical offset after the last byte of this append. `Store.wait_durable` and
        `Store.wait_dispatched` take it.
        """
    @property
    def size_bytes(self) -> int:
        """The size of all records of this append, in bytes."""
    @property
    def queue_offset(self) -> int:
        """The queue offset of the first message: its index in the queue."""
    @property
    def queue_id(self) -> int:
        """The number of the queue inside the topic."""
    @property
    def message_count(self) -> int:
        """The number of messages in this append."""
    @property
    def store_timestamp_ms(self) -> int:
        """The time of the append, in milliseconds since the Unix epoch."""
    @property
    def store_host(self) -> tuple[str, int]:
        """The store's own address in the record: (IP address, port)."""
    @property
    def id(self) -> str:
        """The id of the job, which `Store.result` and `Store.job_state` take, and which each
        delivery has. It equals `offset_message_id`.
        """
    @property
    def offset_message_id(self) -> str:
        """RocketMQ's `offsetMsgId` of the first record. `Store.find_by_message_id` takes it."""
    @property
    def repeated(self) -> bool:
        """Whether the append was deduplicated: nothing was appended, because an earlier message
        has the same `unique_key`. The position is that of the earlier message.
        """
    def __new__(cls, *fields: int | str) -> Self: ...
    def __reduce__(self) -> tuple[type[Self], tuple[int | str, ...]]: ...
    def __eq__(self, other: object, /) -> bool: ...
    def __hash__(self) -> int: ...

@final
class Message:
    """One message to append, for `Store.append_many`, `Store.begin_transaction` and
    `encode_batch`.

    It takes the arguments of `Store.append`. A body that is not `bytes` is copied, unless it
    is over 4 MiB and too large for each open store. That raises InvalidMessageError.

    >>> message = cairnlog.Message("orders", b"20 pears", queue_id=3, tag="new", keys=["42"])
    >>> message.topic, message.queue_id, message.body
    ('orders', 3, b'20 pears')
    """
    def __new__(
        cls,
        topic: str,
        body: _Body,
        *,
        queue_id: int | None = None,
        tag: str | None = None,
        keys: Iterable[str] | None = None,
        properties: Mapping[str, str] | None = None,
        wait_store_ok: bool = True,
        **rare: Unpack[_RareFields],
    ) -> Self: ...
    @property
    def topic(self) -> str:
        """The topic."""
    @property
    def body(self) -> bytes:
        """The body."""
    @property
    def queue_id(self) -> int:
        """The number of the queue inside the topic. 0 if you have not chosen one."""
    @property
    def tag(self) -> str | None:
        """The tag, or None."""
    @property
    def keys(self) -> list[str]:
        """The keys."""
    @property
    def properties(self) -> dict[str, str]:
        """The properties, without tag and keys."""
    def __getnewargs_ex__(self) -> tuple[tuple[str, bytes], dict[str, Any]]: ...

def encode_batch(messages: Iterable[Message]) -> bytes:
    """Encodes `Message` objects for `Store.append_batch`, `append_packed` and
    `append_inner_batch`.

    The bytes have only body, flag, tag, keys and properties of each message. The append must
    name their topic. It gets the other fields that all messages have, such as their queue,
    from the returned object. If you copy or send its bytes, pass these fields to the append.

    Raises InvalidMessageError if the messages differ in such a field, or have a delay, or if
    they have over 4 MiB and are too large for each open store.

    >>> items = cairnlog.encode_batch(cairnlog.Message("orders", body) for body in (b"a", b"b"))
    >>> len(items)
    46
    """

@final
class MappedBytes:
    """The object behind the memoryviews of a message. As long as one of them exists, its log
    file stays mapped, also after the batch and the store are closed.
    """

    def __buffer__(self, flags: int, /) -> memoryview: ...
    def __len__(self) -> int: ...

@final
class MessageView:
    """A message that was read from the log. It copies nothing and keeps its log file mapped, so
    that it stays valid after the store is closed.

    While the message or its `body` exists, the whole log file keeps its address space, and
    its disk space after a deletion. So keep `bytes(message.body)` or a copy of the message
    instead.

    `copy.copy` makes a copy in memory, which keeps no log file. `pickle` does so in another
    process.
    """
    @builtins.property
    def body(self) -> memoryview:
        """The body that was appended: a read-only memoryview of the log file.
        `bytes(message.body)` copies it.

        If it is stored compressed, each use of this attribute decompresses it, or raises
        CorruptionError.
        """
    @builtins.property
    def record(self) -> memoryview:
        """The whole record as it is stored: a read-only memoryview of the log file."""
    @builtins.property
    def topic(self) -> str:
        """The topic."""
    @builtins.property
    def queue_id(self) -> int:
        """The number of the queue inside the topic."""
    @builtins.property
    def tag(self) -> str | None:
        """The tag, or None."""
    @builtins.property
    def keys(self) -> list[str]:
        """The keys that `Store.query_key` finds the message by."""
    @builtins.property
    def properties(self) -> dict[str, str]:
        """The properties, with tag and keys, to append a message with the same ones. If a name
        occurs twice, the last value counts. Bytes that are not UTF-8 are replaced.

        DELAY, WAIT and INNER_MULTI_QUEUE_OFFSET are left out, because they would act on the
        new message, too. `property` finds them.
        """
    @builtins.property
    def physical_offset(self) -> int:
        """The physical offset of the record: its byte position in the log. Message number i of a
        pack has that of the pack plus i.
        """
    @builtins.property
    def end_offset(self) -> int:
        """The physical offset at which a scan continues after this message."""
    @builtins.property
    def queue_offset(self) -> int:
        """The queue offset of the message: its index in the queue."""
    @builtins.property
    def size_bytes(self) -> int:
        """The size of the record, in bytes."""
    @builtins.property
    def magic(self) -> int:
        """The record's magic number, which identifies its version."""
    @builtins.property
    def body_crc(self) -> int:
        """The CRC of the stored body, as it is in the record."""
    @builtins.property
    def flag(self) -> int:
        """The number that the producer passed as `flag`."""
    @builtins.property
    def sys_flag(self) -> int:
        """RocketMQ's system flag bits, without those of a compression. So you can append them
        with `body`.
        """
    @builtins.property
    def born_timestamp_ms(self) -> int:
        """The producer's time, in milliseconds since the Unix epoch."""
    @builtins.property
    def born_host(self) -> tuple[str, int]:
        """The producer's address: (IP address, port)."""
    @builtins.property
    def store_timestamp_ms(self) -> int:
        """The time of the append, in milliseconds since the Unix epoch."""
    @builtins.property
    def store_host(self) -> tuple[str, int]:
        """The address of the store that appended the record: (IP address, port)."""
    @builtins.property
    def reconsume_times(self) -> int:
        """How often the message was sent back to be consumed again."""
    @builtins.property
    def prepared_transaction_offset(self) -> int:
        """The physical offset of the half message if the message comes from a transaction, else
        0.
        """
    @builtins.property
    def offset_message_id(self) -> str:
        """RocketMQ's `offsetMsgId`. `Store.find_by_message_id` takes it."""
    def content(self) -> bytes:
        """The body as bytes. Raises CorruptionError if it cannot be decompressed."""
    def unpack(self) -> list[MessageView]:
        """Returns the messages in a pack or an inner batch, as `scan` does. Any other message
        gives a list with itself, without its compression.

        Raises CorruptionError if the message cannot be taken apart.
        """
    def text(self) -> str:
        """The content as text. Raises UnicodeDecodeError if it is not UTF-8, and
        InvalidArgumentError for a whole pack or inner batch.
        """
    def json(self) -> Any:
        """The value of a content that is JSON. Raises ValueError if it is not, and
        InvalidArgumentError for a whole pack or inner batch.
        """
    def property(self, name: str) -> str | None:
        """The value of one property, or None."""
    def __eq__(self, other: object, /) -> bool: ...
    def __hash__(self) -> int: ...

@final
class Batch(Sequence[MessageView]):
    """The messages of one `Store.read` or `Store.read_log`: a sequence, with the outcome of the
    read.

    After `Store.read`, the offsets below are queue offsets. After `Store.read_log`, they are
    physical offsets.

    Closing the batch releases the files of its messages at once. Messages and memoryviews
    that you took from it stay valid.
    """
    @property
    def outcome(self) -> ReadOutcome:
        """The `ReadOutcome` of the read. `Store.read_log` gives FOUND, or END_OF_LOG if nothing
        was left.
        """
    @property
    def next_offset(self) -> int:
        """The offset to pass to the next read."""
    @property
    def min_offset(self) -> int:
        """The first offset of the queue or log, at the time of the read."""
    @property
    def max_offset(self) -> int:
        """The offset after the end of the queue or log, at the time of the read."""
    @property
    def closed(self) -> bool:
        """Whether the batch was closed."""
    def close(self) -> None:
        """Releases the files of the messages. A second call does nothing."""
    def index(self, value: Any, start: int = 0, stop: int = ...) -> int:
        """The position in this batch of the first message that equals `value`. Raises ValueError
        if there is none.
        """
    def count(self, value: Any) -> int:
        """The number of messages in this batch that equal `value`."""
    def __len__(self) -> int: ...
    @overload
    def __getitem__(self, key: int, /) -> MessageView: ...
    @overload
    def __getitem__(self, key: slice, /) -> list[MessageView]: ...
    def __iter__(self) -> Iterator[MessageView]: ...
    def __contains__(self, key: object, /) -> bool: ...
    def __enter__(self) -> Self: ...
    def __exit__(self, exception_type: _Type, exception: _Raised, traceback: _Trace, /) -> None: ...

@final
class Scan:
    """An iterator over the log, from `Store.scan` or `Store.follow`. If it stopped at the end,
    you can continue it when the log has grown. Threads can share it: each message goes to one
    of them.
    """
    @property
    def offset(self) -> int:
        """The physical offset at which the next read begins. A new scan with the same options
        that begins there returns the rest.
        """
    @property
    def bookmark(self) -> str:
        """The position after the messages that the scan has returned or filtered out, as a short
        ASCII text that you can save anywhere. `scan` and `follow` resume there, and raise
        CorruptionError if the log before it is no longer the same, as after a restore or a
        power failure.

        With `until_time`, it is before the first later message. A table does not move it. A
        reverse scan raises InvalidArgumentError.
        """
    @property
    def skipped(self) -> list[range]:
        """The damaged parts of the log that `on_damage="skip"` has left out so far, also in a
        table, in the order of the scan. Each is a `range` of physical offsets.
        """
    def next_message(self, timeout: _Seconds | None = None) -> MessageView | None:
        """Returns the next message, and waits if there is none yet.

          timeout: how long to wait, as seconds, a timedelta or text such as "30s"; default
              None: no limit

        Returns None if the time runs out, or the scan has passed its `until` or `until_time`.
        A reverse scan raises InvalidArgumentError unless the timeout is 0.
        """
    def next_contents(self) -> list[bytes]:
        """Returns the contents of the next messages, as a list of bytes: up to 64 KiB of them,
        or one that is larger or compressed. If you need no other field, this is the fastest
        way to read.

        It waits if a `for` loop over this iterator would wait, and the list is empty if that
        loop would end. `offset` moves after the last message of the list. If a content cannot
        be decompressed, it raises CorruptionError, and the next call continues after that
        message.
        """
    def close(self) -> None:
        """Ends the iterator, and releases its name without a commit. A second call does nothing."""
    def next_messages(
        self, max_messages: int, timeout: _Seconds | None = None
    ) -> list[MessageView]:
        """Returns a list of the next messages, and waits only for the first one.

          max_messages: how many messages to return at most
          timeout: how long to wait, as for `next_message`; default None: no limit

        The list is empty if `next_message` would return None.
        """
    def _take_many(self, max: int) -> list[MessageView] | None:
        """Like `_take`, for `next_messages`."""
    def _is_step_brief(self, wanted: int, is_here: bool) -> bool:
        """Whether the next step takes so little time that an event loop can take it."""
    def _step(self, call: Call, wanted: int, is_brief: bool) -> Wait | bool | None:
        """Reads ahead, without a wait. Returns True if it has messages, False if the call is
        over, what to wait for, or None if the next step can follow at once.
        """
    def _take(self) -> MessageView | None:
        """Returns the next message if it was read ahead, else None. Also returns None from time
        to time, so that the caller lets other tasks run. Does not block.
        """
    def commit(self) -> None:
        """Saves the position of a scan with a `name`, and syncs it. The next scan with that name
        begins after the messages that this one has returned or filtered out.

        If the scan was taken as a table since its last message, this saves the end of that
        table, and moves the scan there. It raises InvalidArgumentError if no table was read
        to its end.

        Raises InvalidArgumentError if the scan has no name. Raises CorruptionError if a
        repair has cut the log since the scan began, or its file was deleted.
        """
    def _commit_at(self, offset: int) -> None:
        """Like `commit`, for an earlier `offset` of the scan."""
    def _check_timeout(self, timeout: _Seconds | None) -> None:
        """Raises InvalidArgumentError if the scan cannot wait for so long."""
    def _take_contents(self) -> list[bytes] | None:
        """Like `_take`, for `next_contents`."""
    def __arrow_c_stream__(self, requested_schema: object | None = None) -> object: ...
    def __iter__(self) -> Self: ...
    def __next__(self) -> MessageView: ...
    def __enter__(self) -> Self: ...
    def __exit__(self, exception_type: _Type, exception: _Raised, traceback: _Trace, /) -> None: ...

@final
class Filter:
    """Selects messages by tag or by properties. You can use one filter for many reads and in
    many threads. Its text is the expression.

    >>> filter = cairnlog.Filter.sql("price BETWEEN 10 AND 20 AND region IN ('north', 'west')")
    >>> with cairnlog.Store.open(directory, flush_mode="sync") as store:
    ...     placed = store.append("orders", b"x", properties={"price": "15", "region": "west"})
    ...     filter.matches(store.read_at(placed.physical_offset))
    True
    """
    @staticmethod
    def all() -> Filter:
        """Selects every message."""
    @staticmethod
    def tags(expression: str) -> Filter:
        """Selects messages that have one of the tags in an expression such as "new || urgent".
        "*" and "" select every message. An expression that compares something, such as
        "weight > 5", is a condition as for `sql`.

        Such a condition also selects the messages that have its whole text as their tag.

        Raises FilterError if the expression has no tag, if it compares something but is no
        correct condition, or if it is longer than 64 KiB.
        """
    @staticmethod
    def sql(expression: str) -> Filter:
        """Selects messages by their properties, with a condition as in RocketMQ's SQL92 filters:

          AND, OR, NOT and parentheses; =, <>, <, <=, >, >=; IS NULL, IS NOT NULL
          BETWEEN, IN, CONTAINS, STARTSWITH, ENDSWITH, each also with NOT
          numbers, 'text', TRUE and FALSE

        TAGS and KEYS are properties, too. A comparison is not true if the property is
        missing, or if it is text where a number is needed.

        Numbers are compared by their value, so `price < 15` finds "9.99". Write parentheses
        after NOT, because `NOT price = 5` means `(NOT price) = 5`.

        Raises FilterError if the expression is malformed or longer than 64 KiB. The `offset`
        of the error is the position of the fault in the expression.
        """
    @property
    def is_all(self) -> bool:
        """Whether the filter selects every message."""
    def matches(self, message: MessageView) -> bool:
        """Whether the filter selects this message."""

@final
class Tail:
    """An iterator over the messages of a queue, or of all queues of a topic, from `Store.tail`.
    At the end it waits for more.

    If it stopped because the time ran out, you can continue it later. Threads can share it:
    each message goes to one of them.
    """
    @property
    def offset(self) -> int:
        """The queue offset after the last message that you got. Pass it to `Store.tail` to
        continue there. If the tail follows several queues, this raises InvalidArgumentError.
        """
    @property
    def topic(self) -> str:
        """The topic."""
    @property
    def queue_id(self) -> int:
        """The number of the queue inside the topic. If the tail follows several queues, this
        raises InvalidArgumentError.
        """
    def next_message(self, timeout: _Seconds | None = None) -> MessageView | None:
        """Returns the next message, and waits if there is none yet.

          timeout: how long to wait, as seconds, a timedelta or text such as "30s"; default
              None: no limit

        Returns None if the time runs out.
        """
    def close(self) -> None:
        """Ends the iterator and drops the messages that it has read ahead. A second call does
        nothing.
        """
    def next_messages(
        self, max_messages: int, timeout: _Seconds | None = None
    ) -> list[MessageView]:
        """Returns a list of the next messages, and waits only for the first one.

          max_messages: how many messages to return at most
          timeout: how long to wait, as for `next_message`; default None: no limit

        The list is empty if `next_message` would return None.
        """
    def _take_many(self, max: int) -> list[MessageView] | None:
        """Like `_take`, for `next_messages`."""
    def _is_step_brief(self, wanted: int, is_here: bool) -> bool:
        """Whether the next step takes so little time that an event loop can take it."""
    def _step(self, call: Call, wanted: int, is_brief: bool) -> Wait | bool | None:
        """Reads ahead, without a wait. Returns True if it has messages, False if the call is
        over, what to wait for, or None if the next step can follow at once.
        """
    def _take(self) -> MessageView | None:
        """Returns the next message if it was read ahead, else None. Also returns None from time
        to time, so that the caller lets other tasks run. Does not block.
        """
    def __iter__(self) -> Self: ...
    def __next__(self) -> MessageView: ...
    def __enter__(self) -> Self: ...
    def __exit__(self, exception_type: _Type, exception: _Raised, traceback: _Trace, /) -> None: ...

@final
class Delivery:
    """A message that was delivered to a consumer. It keeps the consumer alive.

    At the end of a `with` statement, the message is acknowledged. If the block raises an
    `Exception`, the group retries the message later, as after `retry_later`. If the program
    is stopped inside the block (KeyboardInterrupt, SystemExit, a cancelled task), the message
    is redelivered at once, and this does not count as a failed attempt. The exception
    propagates.

    If the block or a listener has called `acknowledge`, `retry_later`, `snooze`, `give_up` or
    `give_back`, that call decides.

    The block records the type and the text of its exception, with those of the causes. The
    retry or the dead letter has them in the property `CAIRN_ERROR`.

    You cannot pickle a delivery, because only its own consumer can acknowledge it.
    """
    @property
    def message(self) -> MessageView:
        """The message. On a retry its own `topic` is the group's retry topic."""
    @property
    def topic(self) -> str:
        """The topic that the message was first appended to."""
    @property
    def id(self) -> str:
        """The id of the message, which is the same for each attempt. Record it to make your
        processing idempotent. The message's own `offset_message_id` is a new one for each
        retry.
        """
    @property
    def reconsume_times(self) -> int:
        """The number of earlier attempts that failed."""
    @property
    def redelivered(self) -> bool:
        """Whether the group may have delivered the message before, so that a part of its work
        may be done. After a power failure this is True for all messages that were in the
        store.
        """
    def extend(self, timeout: _Seconds) -> bool:
        """Extends or shortens the message's visibility timeout (`consume_timeout_ms`). Call it
        again as often as you like.

          timeout: the new visibility timeout, from now on, as seconds, a timedelta or text
              such as "30s"

        Returns False if the attempt has already ended. A message without a visibility timeout
        still has none.
        """

    def set_started(self, started: bool) -> bool:
        """Tells the group whether work on the message has started. A message that has not
        started is not blamed (`max_crashes`) if its process dies or its visibility timeout
        ends.

          started: a delivery counts as started. If you poll messages ahead of their work,
              pass False after the poll, and True before the work

        Returns False if the attempt has already ended.
        """
    def note_error(self, text: str | BaseException) -> None:
        """Records why this attempt failed. Call it before you ask for a retry. An exception in a
        `with` statement or in a listener is recorded without this call.

          text: a text, or an exception, whose traceback is recorded, too. The retry or the
              dead letter has the first 1024 bytes, as the property `CAIRN_ERROR`
        """
    @property
    def cancelled(self) -> bool:
        """Whether the job was cancelled or purged since its delivery. Ask between the steps of
        long work, and stop if it was. The job is not retried, however the attempt ends.

        In a client of a shared store, this asks the leader each time. On a cluster it is
        False.
        """
    def acknowledge(self, *, result: _Body | None = None) -> bool:
        """Calls `Consumer.acknowledge` with this delivery, and can store the result of its job.

          result: what `Store.result` returns: bytes, text, or a dict or list as JSON; default
              None: no result

        If the job has a result from an earlier run, that one stays. The store keeps it for
        `result_ttl_ms`. Storing it waits and fails like an append, but can use the space that
        a full disk keeps for finishing jobs. A cluster refuses it.
        """
    def snooze(self, delay: _Seconds) -> bool:
        """Schedules the job again. This does not count as a failed attempt, and the job keeps
        its id, priority, unique key and errors. An orderly queue waits for it.

          delay: the time from now, as seconds, a timedelta or text such as "30s"

        Returns False if the attempt has already ended. A broadcasting consumer cannot snooze.
        """
    def retry_later(self, *, delay: _Seconds | None = None) -> bool:
        """Calls `Consumer.retry_later` with this delivery.

          delay: the delay of this retry, as seconds, a timedelta or text such as "30s";
              default None: the backoff

        A delay of your own is at most 100 years, gets no jitter, and counts for
        `max_reconsume_times`.
        """
    def give_up(self, reason: str | BaseException | None = None) -> bool:
        """Makes the message a dead letter at once, without further attempts.

          reason: a text or an exception, as for `note_error`; default None: the recorded
              error

        Returns False if the attempt has already ended.
        """
    def give_back(self) -> bool:
        """Gives the message back, so that it is redelivered at once. This does not count as a
        failed attempt.

        If all workers give a message back, it is redelivered without a pause, for ever.

        Returns False if the attempt has already ended.
        """
    def __enter__(self) -> Self: ...
    def __exit__(self, exception_type: _Type, exception: _Raised, traceback: _Trace, /) -> None: ...

@final
class Consumer:
    """A member of a consumer group, from `Store.consumer`. Any thread may call any method. Use
    it in a `with` statement, or call `close`: both leave the group.

    A delivered message is unacknowledged until you call `acknowledge` or `retry_later` for
    it. The consumer never acknowledges a message by itself. An unacknowledged message is
    redelivered if the consumer closes, or if its visibility timeout (`consume_timeout_ms`)
    expires. By default, that happens only after the next poll.

    Iterating yields one message at a time and waits for the next one. It stops if no message
    arrives within the `timeout` of `Store.consumer`, or after `interrupt`.

    For `max_crashes`, it counts as a crash of the unacknowledged messages if an error ends
    the `with` block of the consumer or its store, or the program. So does SIGTERM without a
    handler. Ctrl-C, `sys.exit`, `close` and the last line of the program have a limit that is
    5 times as large.

    >>> with cairnlog.Store.open(directory) as store:
    ...     placed = store.append("orders", b"20 pears")
    ...     with store.consumer("billing", "orders", start_from="first", timeout=1) as consumer:
    ...         for delivery in consumer:
    ...             print(bytes(delivery.message.body), delivery.acknowledge())
    b'20 pears' True
    """
    def poll(self, max_messages: int = 32, timeout: _Seconds | None = None) -> list[Delivery]:
        """Returns the next messages of one queue, and waits if there are none yet.

          max_messages: how many messages to return at most; at least 1; default 32
          timeout: how long to wait, as seconds, a timedelta or text such as "30s"; default
              None: no limit

        Returns an empty list if the time runs out, or after `interrupt`. Raises ClosedError
        if the consumer or its store is closed.
        """
    def _join_again(self, topics: list[str] | None = None) -> Consumer:
        """Joins the group as another listener with the same options, also in a forked child.
        With `topics`, it takes only these, and changes no other group.
        """
    def _is_drained(self) -> bool:
        """After a poll without messages: whether there are none. In a failover, that is not
        known.
        """
    def _is_store_shared(self) -> bool:
        """Whether a forked child can use the store."""
    def _is_broadcasting(self) -> bool:
        """Whether this is a listener that gets all messages of its group."""
    def _has_own_limit(self) -> bool:
        """Whether this is a listener with a limit that each further member would get, too."""
    def interrupt(self) -> None:
        """Ends the polls that wait, in all threads, or else the next poll. They return an empty
        list, and an iteration stops. The consumer stays usable, and keeps its unacknowledged
        messages.

        You can call this in a signal handler.

        If several threads share the consumer, one that is busy with a message can miss the
        interrupt. Let them check a flag of your own, too.
        """
    def fileno(self) -> int:
        """A file descriptor for `select`, `selectors` or gevent. It is readable when a poll may
        find messages, or the consumer or its store was closed.

        Call `poll(timeout=0)` then. A poll that finds nothing makes it unreadable. Neither
        read nor close the descriptor. It is valid as long as this object exists.
        """
    def acknowledge(self, delivery: Delivery) -> bool:
        """Reports that a message was processed, so that it is not redelivered to the group.

        Returns False if the attempt has already ended: you acknowledged the message or sent
        it back before, or its visibility timeout (`consume_timeout_ms`) has expired.
        """
    def retry_later(self, delivery: Delivery, *, delay: _Seconds | None = None) -> bool:
        """Reports that a message could not be processed, so that the group retries it later.

        With `order="concurrent"` the message is redelivered through the group's retry topic,
        after a backoff: a delay that grows with each retry, or the delays of `retry_delays`.
        With `order="orderly"` its queue waits for `suspend_queue_ms`, or for these delays,
        and then redelivers it. After `max_reconsume_times` retries the message goes to the
        dead-letter topic, "%DLQ%" + group. With `mode="broadcasting"` there is no retry: the
        message is dropped.

          delay: the delay of this retry, as seconds, a timedelta or text such as "30s";
              default None: as above

        A delay of your own is at most 100 years, gets no jitter, and counts for
        `max_reconsume_times`.

        Returns False if the attempt has already ended.
        """
    def seek(self, topic: str, queue_id: int, offset: int) -> bool:
        """Continues a queue at another queue offset, before or after the current one. The
        consumer gives up its unacknowledged messages of this queue.

        Returns False if the queue is not assigned to this member, or if the offset is after
        the end of the queue.
        """
    def commit(self) -> None:
        """Makes the group's positions durable now. Without this call, the store does so every
        `flush_consumer_offset_interval_ms`.
        """
    @property
    def assigned(self) -> list[tuple[str, int]]:
        """The queues that this member gets messages from: a list of (topic, queue id). With
        `mode="clustering"` the group's retry topic is in the list after the first
        `retry_later`.
        """
    @property
    def group(self) -> str:
        """The name of the group."""
    @property
    def closed(self) -> bool:
        """Whether the consumer or its store was closed."""
    def close(self) -> None:
        """Leaves the group. Its unacknowledged messages are redelivered to other members, and
        waiting polls end with ClosedError. A second call does nothing.
        """
    def _was_store_dropped(self) -> bool:
        """Whether the store was closed because the program has dropped it."""
    def _note_stop(self) -> None:
        """Notes that the program was told to stop, so that a kill is no crash of its jobs."""
    def _closing_seconds(self) -> float:
        """How long ago the store began to close, in seconds; 0 if it has not."""
    def _defer_endings(self) -> None:
        """Keeps a failed job from blocking an event loop."""
    def _poll_async(self, max_messages: int) -> tuple[list[Delivery], Wait | None, float | None]:
        """Returns messages, or else a wait for them and the seconds after which to look again
        without it. Blocks only while other threads read.
        """
    def __iter__(self) -> Self: ...
    def __next__(self) -> Delivery: ...
    def __enter__(self) -> Self: ...
    def __exit__(self, exception_type: _Type, exception: _Raised, traceback: _Trace, /) -> None: ...

@final
class DelayedMessages:
    """The scheduled messages, with a delivery time or a delay level, from `Store.delays`."""
    @property
    def count(self) -> int:
        """How many messages match, also those after `limit`."""
    @property
    def first(self) -> list[DelayedMessage]:
        """The messages that are delivered first, sorted by time."""

@final
class DelayedMessage:
    """A scheduled message, and when and where it will be delivered."""
    @property
    def deliver_at_ms(self) -> int:
        """When consumers get the message, in milliseconds since the Unix epoch."""
    @property
    def topic(self) -> str:
        """The topic."""
    @property
    def queue_id(self) -> int:
        """The number of the queue inside the topic."""
    @property
    def every(self) -> str | None:
        """The schedule of a recurring job from `Store.every`, or None for any other message."""
    @property
    def message(self) -> MessageView:
        """The message as it is stored until delivery. Its own topic is one of RocketMQ's."""

@final
class ReplicationPeer:
    """A machine with which a store is connected."""
    @property
    def address(self) -> str | None:
        """Its address, or None if it is unknown."""
    @property
    def end(self) -> int:
        """The physical offset after the last byte that it has."""
    @property
    def lag_bytes(self) -> int:
        """The replication lag of the slave, in bytes."""
    @property
    def lag_seconds(self) -> float:
        """How old the newest message is that the slave has, in seconds. 0 if it has them all."""
    def __eq__(self, other: object, /) -> bool: ...
    __hash__: ClassVar[None]  # type: ignore[assignment]

@final
class ReplicationStatus:
    """The role of a store in replication, and the replication lag."""
    @property
    def role(self) -> str:
        """`none`, `async_master`, `sync_master` or `slave`."""
    @property
    def end(self) -> int:
        """The physical offset after the last byte of this log."""
    @property
    def address(self) -> str:
        """Where a master listens for slaves; for a slave the address of its master."""
    @property
    def peers(self) -> list[ReplicationPeer]:
        """The connected slaves of a master, or the master of a slave."""
    @property
    def failure(self) -> str | None:
        """Why a slave has no master at present, or None."""
    def __eq__(self, other: object, /) -> bool: ...
    __hash__: ClassVar[None]  # type: ignore[assignment]

def backup(
    path: _Path,
    destination: _Path,
    **options: Unpack[_StoreOptions],
) -> BackupReport:
    """Copies the store in directory `path` to directory `destination`, also while this or
    another process writes to it.

    The copy is a store of its own. It has all messages whose append had returned when the
    call began, with topics and the positions of groups. If `destination` has an older copy of
    the store, only what is new is copied. If the call fails, or the process is killed, an
    older copy stays usable. Call it again to resume.

    `options` are those of `Store.open`. You need them if the log has directories of its own
    (`commit_log_paths`). In the copy, the log is in `commitlog`.

    >>> with cairnlog.Store.open(directory) as store:
    ...     placed = store.append("orders", b"20 pears")
    ...     report = cairnlog.backup(directory, f"{directory}-copy")
    >>> report.end_offset == placed.end_offset
    True

    Raises InvalidArgumentError if `destination` has other files, another store, or messages
    that the store does not have, and LockedError if the copy is open.
    """

@final
class Transaction:
    """An open transaction, from `Store.begin_transaction`. Its message is in the store, but
    consumers see it only after `commit`.

    A `with` statement commits the transaction at its end, and rolls it back if the block
    raises an exception. If you ended the transaction inside the block, nothing more happens.
    If `commit` failed there, the transaction stays open: commit it later, or let the
    transaction checker decide. If the message is lost, because the transaction checker
    decided so or did not know the answer too often, the end of the block raises
    TransactionError.

    If you drop this object, the transaction stays open, also when the store is closed and
    opened again. `Store.open_transactions` lists it.

    >>> with cairnlog.Store.open(directory) as store:
    ...     with store.begin_transaction(cairnlog.Message("orders", b"20 pears")) as transaction:
    ...         store.open_transactions() == [transaction.half_offset]
    ...     store.wait_message("orders", 0, 0), store.open_transactions()
    True
    (True, [])
    """
    @property
    def half(self) -> AppendResult:
        """The position of the half message."""
    @property
    def half_offset(self) -> int:
        """The physical offset of the half message. `Store.commit_transaction` and
        `Store.rollback_transaction` take it.
        """
    @property
    def id(self) -> str | None:
        """The message's property `UNIQ_KEY`, which is RocketMQ's transaction id. None without
        this property.
        """
    def commit(self) -> AppendResult:
        """Appends the message to its queue and returns its position. Raises TransactionError if
        the transaction was ended before. After an error without `appended` the transaction is
        open, and you can commit it again.
        """
    def rollback(self) -> None:
        """Ends the transaction without its message: consumers never see it. Raises
        TransactionError if the transaction was ended before.
        """
    def __enter__(self) -> Self: ...
    def __exit__(self, exception_type: _Type, exception: _Raised, traceback: _Trace, /) -> None: ...

@final
class TransactionCheck:
    """An open transaction that the store asks your transaction checker about."""
    @property
    def half_offset(self) -> int:
        """The physical offset of the half message. `Store.commit_transaction` and
        `Store.rollback_transaction` take it.
        """
    @property
    def message(self) -> MessageView:
        """The half message, as it was before this check appended it again. Its own `topic` is
        RocketMQ's topic for half messages.
        """
    @property
    def topic(self) -> str:
        """The topic that gets the message if you commit."""
    @property
    def queue_id(self) -> int:
        """The number of the queue that gets the message if you commit."""
    @property
    def id(self) -> str | None:
        """The message's property `UNIQ_KEY`, which is RocketMQ's transaction id. None without
        this property.
        """
    @property
    def times(self) -> int:
        """The number of this check: 1 for the first one about this transaction."""

@final
class QueueRange:
    """The range of queue offsets that a queue holds."""
    @property
    def first(self) -> int:
        """The queue offset of the first message."""
    @property
    def next(self) -> int:
        """The queue offset after the last message."""
    def __eq__(self, other: object, /) -> bool: ...
    def __hash__(self) -> int: ...

# `make generated` writes from here on, from tools/bindings/table.py.

@final
class Backlog:
    """How many jobs of one topic a group has in each state. Two are equal if these counts are."""
    @property
    def ready(self) -> int:
        """The number of jobs that a consumer can get now. Jobs that the group's filters or a TTL
        will skip count, too.
        """
    @property
    def running(self) -> int:
        """The number of jobs that consumers have not acknowledged yet."""
    @property
    def scheduled(self) -> int:
        """The number of jobs that wait for their time or for a retry. A series counts as one."""
    @property
    def dead(self) -> int:
        """The number of dead letters that were neither retried nor deleted."""
    @property
    def oldest_ready_age_seconds(self) -> float:
        """The time for which the oldest ready job has been ready, or zero without one. In
        seconds.
        """
    @property
    def paused(self) -> bool:
        """Whether the group is paused, or this topic of it."""
    def __eq__(self, other: object, /) -> bool: ...
    def __hash__(self) -> int: ...

@final
class JobError:
    """Why one attempt of a job has failed."""
    @property
    def attempt(self) -> int:
        """The number of the attempt, from 1. It begins again when a dead letter is retried."""
    @property
    def time(self) -> datetime:
        """The time of the failure."""
    @property
    def text(self) -> str:
        """The exception with its causes, or the text that the program noted."""
    @property
    def traceback(self) -> str | None:
        """The traceback of the exception, or None. Only the newest error of a job keeps it."""
    def __eq__(self, other: object, /) -> bool: ...
    __hash__: ClassVar[None]  # type: ignore[assignment]

@final
class JobInfo:
    """A job in one group."""
    @property
    def state(self) -> JobState:
        """The state."""
    @property
    def id(self) -> str:
        """The id, which is the same for each attempt."""
    @property
    def topic(self) -> str:
        """The topic to which the job was first appended."""
    @property
    def attempts(self) -> int:
        """The number of attempts that have failed."""
    @property
    def crashes(self) -> int:
        """The number of times that its worker has died, or has let it time out, if consumers
        have `max_crashes`.
        """
    @property
    def due(self) -> datetime:
        """The time at which a scheduled job is due. For others, that at which they became ready,
        or a dead letter.
        """
    @property
    def error(self) -> str | None:
        """The error of the last attempt, or None."""
    @property
    def errors(self) -> list[JobError]:
        """The last five errors, the oldest first. The newest has at most 1024 bytes, and 2 KiB
        of its traceback. The others have at most 256 bytes.
        """
    @property
    def schedule(self) -> str | None:
        """The schedule for the next run of a series, or None."""
    @property
    def running_since(self) -> datetime | None:
        """The time at which its process got it, or that of the last failover, or None."""
    @property
    def process(self) -> int | None:
        """The id of the process that runs the job, or None. A reader does not know it."""
    @property
    def cancelled(self) -> bool:
        """Whether it was cancelled or purged. It can still be running."""
    @property
    def message(self) -> MessageView:
        """The message. Its own topic can be one of the store."""
    def __eq__(self, other: object, /) -> bool: ...
    __hash__: ClassVar[None]  # type: ignore[assignment]

@final
class JobPage:
    """A part of a list of jobs."""
    @property
    def jobs(self) -> list[JobInfo]:
        """The jobs. There can be none, although more follow."""
    @property
    def cursor(self) -> str | None:
        """The cursor of the next page, or None after the last."""
    def __eq__(self, other: object, /) -> bool: ...
    __hash__: ClassVar[None]  # type: ignore[assignment]

@final
class SeriesInfo:
    """A recurring job."""
    @property
    def overlap(self) -> bool:
        """Whether a run is delivered although the last one is unfinished."""
    @property
    def topic(self) -> str:
        """The topic of its runs."""
    @property
    def key(self) -> str:
        """The key that names it in this topic."""
    @property
    def schedule(self) -> str:
        """The schedule, with its time zone."""
    @property
    def next_run(self) -> datetime:
        """The time of the next run."""
    @property
    def id(self) -> str:
        """The id of the next run."""
    def __eq__(self, other: object, /) -> bool: ...
    __hash__: ClassVar[None]  # type: ignore[assignment]

@final
class WorkerInfo:
    """A present consumer or listener of a group."""
    @property
    def process(self) -> int:
        """The id of its process."""
    @property
    def topics(self) -> list[str]:
        """The topics, sorted by name."""
    @property
    def running(self) -> list[str]:
        """The ids of its running jobs."""
    def __eq__(self, other: object, /) -> bool: ...
    __hash__: ClassVar[None]  # type: ignore[assignment]

@final
class FollowerInfo:
    """A name under which a program scans the log."""
    @property
    def is_open(self) -> bool:
        """Whether a scan holds the name."""
    @property
    def name(self) -> str:
        """The name."""
    @property
    def topic(self) -> str | None:
        """The only topic that it reads, or None."""
    @property
    def selection(self) -> str | None:
        """What it selects, such as `topic=orders filter=paid`, or `*` for all messages. A long
        text is shortened. It is None until a scan of version 0.8.0 or later has opened the
        name.
        """
    @property
    def offset(self) -> int:
        """The physical offset that it has committed."""
    @property
    def lag_bytes(self) -> int:
        """The size of the log after that offset, in bytes."""
    @property
    def problem(self) -> str | None:
        """The reason why no scan can continue at that offset, or None."""
    def __eq__(self, other: object, /) -> bool: ...
    __hash__: ClassVar[None]  # type: ignore[assignment]

@final
class GroupProgress:
    """The progress of a consumer group in one queue."""
    @property
    def queue_id(self) -> int:
        """The queue of the topic."""
    @property
    def topic(self) -> str:
        """The topic."""
    @property
    def committed(self) -> int:
        """The queue offset at which the group resumes."""
    @property
    def min_offset(self) -> int:
        """The queue offset of the queue's first message."""
    @property
    def max_offset(self) -> int:
        """The queue offset after the queue's last message."""
    @property
    def lag(self) -> int:
        """The number of messages that the group has not consumed. Messages that retention has
        deleted do not count.
        """
    def __eq__(self, other: object, /) -> bool: ...
    def __hash__(self) -> int: ...

@final
class ListenerState:
    """What the threads of a listener are doing."""
    @property
    def stopped(self) -> bool:
        """Whether the listener gets no more messages."""
    @property
    def threads(self) -> int:
        """The number of threads that have not ended."""
    @property
    def busy_threads(self) -> int:
        """The number of threads that are in a call of the listener."""
    @property
    def oldest_call_seconds(self) -> float:
        """The age of the oldest running call, or zero. In seconds."""
    def __eq__(self, other: object, /) -> bool: ...
    __hash__: ClassVar[None]  # type: ignore[assignment]

@final
class RemovedFiles:
    """The log files that a call has deleted. Their disk space is free when no message from them
    is in use.
    """
    @property
    def files(self) -> int:
        """The number of deleted log files."""
    @property
    def bytes(self) -> int:
        """The size of the deleted log files, in bytes."""
    def __eq__(self, other: object, /) -> bool: ...
    def __hash__(self) -> int: ...

@final
class BackupReport:
    """What a backup has done."""
    @property
    def min_offset(self) -> int:
        """The physical offset at which the log of the copy begins."""
    @property
    def end_offset(self) -> int:
        """The physical offset at which the log of the copy ends. The copy has all messages
        before it.
        """
    @property
    def bytes_copied(self) -> int:
        """The number of bytes that were copied. An older copy needs only what is new."""
    @property
    def files_removed(self) -> int:
        """The number of log files that were removed from an older copy, because the store has
        removed them.
        """
    @property
    def duration_seconds(self) -> float:
        """The duration of the backup. In seconds."""
    def __eq__(self, other: object, /) -> bool: ...
    __hash__: ClassVar[None]  # type: ignore[assignment]

@final
class RecoveryReport:
    """What opening a store has found and done, or would do."""
    @property
    def created(self) -> bool:
        """Whether there was no store before."""
    @property
    def clean_stop(self) -> bool:
        """Whether the last use of the store ended with a clean shutdown."""
    @property
    def files(self) -> int:
        """The number of log files."""
    @property
    def records(self) -> int:
        """The number of records that recovery read."""
    @property
    def min_offset(self) -> int:
        """The physical offset at which the log begins."""
    @property
    def end_offset(self) -> int:
        """The physical offset after the last good record."""
    @property
    def bytes_set_aside(self) -> int:
        """The number of bytes that recovery removed from the end of the log, after copying them
        to `lost+found/`.
        """
    @property
    def files_removed(self) -> int:
        """The number of log files that recovery deleted after the end of the log."""
    @property
    def duration_seconds(self) -> float:
        """The duration of the recovery. In seconds."""
    @property
    def set_aside(self) -> Path | None:
        """The file in `lost+found/` with the removed bytes, or None if there are none."""
    @property
    def damage(self) -> str | None:
        """What was wrong at the end of the log, or None."""
    def __eq__(self, other: object, /) -> bool: ...
    __hash__: ClassVar[None]  # type: ignore[assignment]

@final
class TopicStats:
    """Statistics of one topic since the store was opened."""
    @property
    def messages(self) -> int:
        """The number of appended messages."""
    @property
    def bytes(self) -> int:
        """The size of their records, in bytes."""
    def __eq__(self, other: object, /) -> bool: ...
    __hash__: ClassVar[None]  # type: ignore[assignment]

@final
class StoreStats:
    """Statistics of a store since it was opened."""
    @property
    def messages(self) -> int:
        """The number of appended messages."""
    @property
    def bytes(self) -> int:
        """The size of their records, in bytes."""
    @property
    def refused(self) -> int:
        """The number of calls that appended nothing, because they failed."""
    @property
    def syncs(self) -> int:
        """The number of syncs of log files."""
    @property
    def append_latency_max_ms(self) -> int:
        """The duration of the longest append, in milliseconds. If a message has only a body and
        waits for nothing, one append in 16 is measured.
        """
    @property
    def append_latency_counts(self) -> list[int]:
        """The number of appends by duration, including the wait for the sync. The buckets are
        RocketMQ's: up to 0, 10, 50, 100, 200, 500 ms, 1, 2, 3, 4, 5, 10 s, and longer.
        """
    @property
    def delayed_delivered(self) -> int:
        """The number of delayed messages that the store has put into their queues."""
    @property
    def delayed_undeliverable(self) -> int:
        """The number of delayed messages that the store has given up when they were due: they
        are damaged, retention has deleted them, or their topic or queue cannot exist.
        """
    @property
    def expired(self) -> int:
        """The number of messages that consumers skipped, because their TTL had passed. Each
        group counts.
        """
    @property
    def topics(self) -> dict[str, TopicStats]:
        """The statistics of each topic."""
    def __eq__(self, other: object, /) -> bool: ...
    __hash__: ClassVar[None]  # type: ignore[assignment]

# `make generated` writes up to here.

@final
class ListenerLoop:
    """Decides what the threads of a subscription do next. They have the numbers from 0 on."""
    def __new__(cls, consumer: Consumer) -> Self: ...
    def next(self, thread: int) -> list[Delivery] | None:
        """Waits for the messages of a thread's next call. None if the thread must end."""
    def is_stop(self, thread: int, exception: BaseException, may_be_stop: bool) -> bool:
        """Returns whether an exception of a thread's call counts as a stop. Otherwise notes it."""
    def finish(self, thread: int, is_done: bool | None) -> None:
        """Ends the call of a thread. `is_done` is None if the call was stopped."""
    def next_overdue(self) -> tuple[int, int] | None:
        """Waits until a call outlasts its visibility timeout. Returns the number of its thread,
        and how many calls that had before. None when all threads have ended.
        """
    def has_timeout(self) -> bool:
        """Whether calls have a visibility timeout."""
    def stop(self, is_explicit: bool) -> None:
        """Lets each thread end after its running call. After an explicit stop, a kill is no
        crash.
        """
    def end_thread(self, thread: int) -> None:
        """Notes that a thread makes no more calls."""
    def state(self) -> ListenerState:
        """What the threads are doing."""

@final
class OutboxTable:
    """The statements of an outbox, for one kind of database."""
    def __new__(cls, dialect: str, table: str) -> Self: ...
    def schema(self) -> list[str]:
        """The statements that create the tables."""
    def insert(self, store: Store, message: Message) -> tuple[str, _Sql]:
        """Checks a job. Returns its id, and the statement that inserts it."""
    def begin_check(self, store: Store) -> RelayPass | None:
        """Begins a pass that only warns if the table belongs to another store."""
    def begin_relay(self, store: Store, stop: RelayStop | None = None) -> RelayPass:
        """Begins a pass of the relay. A relay in the background has a `stop`."""
    def pause(self) -> float:
        """The seconds to wait before the next pass."""
    def metrics_query(self) -> _Sql:
        """The query for `metrics`."""
    @staticmethod
    def metrics(rows: Iterable[Iterable[object]]) -> OutboxMetrics:
        """Reads the rows of `metrics_query`."""

@final
class RelayStop:
    """The stop of a relay in the background."""
    def __new__(cls, store: Store, sending: float, syncing: float) -> Self: ...
    @staticmethod
    def usual_seconds() -> tuple[float, float]:
        """The usual seconds for `sending` and `syncing`."""
    def request(self) -> float:
        """Asks for a last pass. Returns the seconds to wait for it."""
    def abandon(self) -> None:
        """Ends the relay before its next statement."""
    def is_requested(self) -> bool:
        """If so, the relay must not pause."""
    def begin_pass(self) -> bool:
        """Returns False if the relay must end."""

@final
class RelayPass:
    """One pass of a relay."""
    def statement(self) -> _Sql | None:
        """The statement to run and commit next. None if the pass has ended."""
    def advance(self, rows: Iterable[Iterable[object]]) -> None:
        """Takes the rows of the statement. Can wait for a sync."""
    def count(self) -> int:
        """The number of rows that this pass has relayed."""

@final
class OutboxMetrics:
    """The rows in the table of an outbox."""
    @property
    def waiting(self) -> int:
        """The number of rows that wait for a relay."""
    @property
    def refused(self) -> int:
        """The number of rows that the store has refused. Their column `error` says why."""
    @property
    def oldest_age(self) -> timedelta:
        """For how long the oldest row has waited. Zero if none waits."""
    def to_prometheus(self, store: str) -> str:
        """The metrics in the text format of Prometheus, with the label `store`."""
    def __eq__(self, other: object, /) -> bool: ...

@final
class Positions:
    """Four physical offsets of the log. Each of them only grows."""
    @property
    def min_offset(self) -> int:
        """The physical offset of the first readable byte."""
    @property
    def max_offset(self) -> int:
        """The physical offset after the last readable byte."""
    @property
    def committed_offset(self) -> int:
        """Everything before this physical offset survives a crash of the process."""
    @property
    def durable_offset(self) -> int:
        """Everything before this physical offset survives a power failure."""
    def __eq__(self, other: object, /) -> bool: ...
    __hash__: ClassVar[None]  # type: ignore[assignment]

@final
class RecoveryProgress:
    """The progress of recovery in `Store.open`."""
    @property
    def phase(self) -> RecoveryPhase:
        """The current `RecoveryPhase`."""
    @property
    def bytes_done(self) -> int:
        """The bytes of the log that this phase has processed. Never decreases within a phase."""
    @property
    def bytes_total(self) -> int:
        """The bytes of the log that this phase has to process; at least `bytes_done`. In the
        phase LOG this number includes free space in the last log file, so the last report can
        have a lower number.
        """
    @property
    def is_complete(self) -> bool:
        """Whether this is the last report of its phase."""
    def __eq__(self, other: object, /) -> bool: ...
    def __hash__(self) -> int: ...

@final
class Histogram:
    """The distribution of measured values.

    A value is known by its bucket, which is at most a quarter wide. So `quantile` can be up
    to a quarter too high, and `sum` an eighth off.
    """
    @property
    def count(self) -> int:
        """The number of measured values."""
    @property
    def sum(self) -> int:
        """The sum of the measured values."""
    @property
    def max(self) -> int:
        """The highest measured value."""
    @property
    def buckets(self) -> list[tuple[int, int]]:
        """The highest possible value of each bucket, and how many values are in it."""
    def quantile(self, share: float) -> int:
        """The value that this share of all values does not exceed: `quantile(0.99)` is the p99.
        0 if nothing was measured.
        """
    def __eq__(self, other: object, /) -> bool: ...
    __hash__: ClassVar[None]  # type: ignore[assignment]

@final
class Metrics:
    """The metrics of a store since it was opened, from `Store.metrics`. Times are in
    nanoseconds.
    """
    @property
    def append(self) -> Histogram:
        """The append latency of messages, including the wait for a sync. If a store waits for no
        sync, one append in 16 is measured, and counts for those before it.
        """
    @property
    def lock_wait(self) -> Histogram:
        """The wait time of appends that had to wait for other appends."""
    @property
    def sync(self) -> Histogram:
        """The latency of syncs of the log."""
    @property
    def group_size(self) -> Histogram:
        """The number of messages that each sync of the log made durable."""
    @property
    def dispatch_lag(self) -> Histogram:
        """The time from the append of a message until it is dispatched to its queue."""
    @property
    def consumer_lag(self) -> Histogram:
        """The time from the append of a message until its delivery to a consumer of a group."""
    @property
    def messages(self) -> int:
        """The number of appended messages."""
    @property
    def bytes(self) -> int:
        """The size of their records, in bytes."""
    @property
    def fenced(self) -> bool:
        """Whether the store refuses writes after a failure. `Store.failure` says why."""
    @property
    def refused(self) -> int:
        """The number of appends that failed."""
    @property
    def skipped_bytes(self) -> int:
        """The damaged bytes that the scans of this store or reader have skipped. Those of other
        processes do not count.
        """
    @property
    def follower_lag_bytes(self) -> dict[str, int]:
        """The size of the log after the position of each follower, in bytes, by its name."""
    def since(self, earlier: Metrics) -> Metrics:
        """What was measured since `earlier`, which comes from the same store."""
    def to_prometheus(self, store: str) -> str:
        """The metrics in the text format of Prometheus, with the label `store`. For the package
        `prometheus_client`, see `cairnlog.prometheus`.
        """
    def __eq__(self, other: object, /) -> bool: ...
    __hash__: ClassVar[None]  # type: ignore[assignment]

@final
class CompletionGroup:
    """Passes each group of completed appends to a callable, as a list of (token, result or
    exception).

    The callable runs on the store's completion thread. It should only pass the list on, as
    `cairnlog.aio` does with one `call_soon_threadsafe` for each group.
    """
    def __new__(
        cls, callback: Callable[[list[tuple[int, AppendResult | BaseException]]], object]
    ) -> Self: ...

@final
class Wakeups:
    """The tasks of one event loop that are to be woken, by numbers that the loop gave them."""
    def __new__(cls) -> Self: ...
    def fileno(self) -> int:
        """The file descriptor that is readable while `take` has something to return."""
    def take(self) -> list[int]:
        """Returns the numbers of the tasks to wake, and forgets them."""

@final
class Call:
    """A call of a scan or a tail in an event loop, from its first step to its last."""
    def __new__(cls, timeout: _Seconds | None) -> Self: ...

@final
class Wait:
    """A wait for something in a store."""
    @property
    def seconds(self) -> float | None:
        """For how many seconds its task may sleep. None if there is no limit."""
    def poll(self, wakeups: Wakeups, number: int) -> bool:
        """Returns whether the wait is over. If not, `wakeups` gets `number` when it may be."""
    def interrupt(self) -> None:
        """Ends the wait and wakes its task."""
    def close(self) -> None:
        """Ends the wait. A second call does nothing."""

@final
class PendingAppends:
    """An `append_many` whose messages are in the log, and whose sync may still be running."""
    def results(self) -> list[AppendResult] | None:
        """Returns or raises what `append_many` does. Returns None while that would still wait."""
    def synced(self) -> Wait:
        """Returns a wait for the sync. It does not know the time limit of the append."""

@final
class QueueAppender:
    """Appends messages to one queue, from `Store.queue`. The topic and the queue are checked
    only once, which saves time when you append many messages.

    It keeps the `Store` object alive, but not open. After `Store.close`, its appends raise
    ClosedError.
    """
    @property
    def topic(self) -> str:
        """The topic."""
    @property
    def queue_id(self) -> int:
        """The number of the queue inside the topic."""
    def append(
        self,
        body: _Body,
        *,
        tag: str | None = None,
        keys: Iterable[str] | None = None,
        properties: Mapping[str, str] | None = None,
        wait_store_ok: bool = True,
        flag: int = 0,
        sys_flag: int = 0,
        born_timestamp_ms: _Moment | None = None,
        born_host: tuple[str, int] | None = None,
        reconsume_times: int = 0,
        prepared_transaction_offset: int = 0,
        delay_level: int = 0,
        delay: _Seconds | None = None,
        deliver_at: _Moment | None = None,
        unique_key: str | None = None,
        unique: Literal["window", "until_finished"] = "window",
        debounce_key: str | None = None,
        expires: _Seconds | None = None,
        compression: Literal["lz4", "zstd"] | None = None,
    ) -> AppendResult:
        """Appends one message to this queue and waits. The arguments are those of
        `Store.append`.
        """
    def append_async(
        self,
        body: _Body,
        *,
        tag: str | None = None,
        keys: Iterable[str] | None = None,
        properties: Mapping[str, str] | None = None,
        wait_store_ok: bool = True,
        flag: int = 0,
        sys_flag: int = 0,
        born_timestamp_ms: _Moment | None = None,
        born_host: tuple[str, int] | None = None,
        reconsume_times: int = 0,
        prepared_transaction_offset: int = 0,
        delay_level: int = 0,
        delay: _Seconds | None = None,
        deliver_at: _Moment | None = None,
        unique_key: str | None = None,
        unique: Literal["window", "until_finished"] = "window",
        debounce_key: str | None = None,
        expires: _Seconds | None = None,
        compression: Literal["lz4", "zstd"] | None = None,
    ) -> Future[AppendResult]:
        """Appends one message to this queue and returns a future, as `Store.append_async` does."""

@disjoint_base
class ReadableStore:
    """The reading methods that `Store` and `StoreReader` share. Any thread may call any method."""
    def read_at(self, offset: int) -> MessageView:
        """Returns the message that has this physical offset, also one in a pack. Raises
        OffsetError if there is none.
        """
    def read_log(
        self, from_offset: int, *, max_messages: int = 32, max_bytes: int = 4194304
    ) -> Batch:
        """Reads messages in the order of the log, over all topics.

          from_offset: physical offset of a record
          max_messages: how many messages to return at most; default 32
          max_bytes: size of their records in bytes, beyond the first message; default 4 MiB

        Raises OffsetError if no record begins at `from_offset`.
        """
    def scan(
        self,
        from_offset: int | None = None,
        *,
        topic: str | None = None,
        filter: _Filter = None,
        key: str | None = None,
        from_time: _Moment | None = None,
        until_time: _Moment | None = None,
        until: int | None = None,
        reverse: bool = False,
        durable: bool = False,
        on_damage: Literal["fail", "skip"] = "fail",
        unpack: bool | None = None,
        name: str | None = None,
        bookmark: str | None = None,
        initial_offset: int | None = None,
    ) -> Scan:
        """Returns an iterator over the log that stops at its end.

          from_offset: physical offset at which to begin, such as the `offset` of an earlier
              scan; default None, and 0: the oldest message. A reverse scan returns the
              messages before this offset, and None means the end of the log
          topic: only messages of this topic, from all its queues; default None: all topics
          filter: a Filter, or text with tags, such as "new || urgent"; default None: all
              messages
          key: only messages with this key, or with this unique key. It is not empty, and has
              no space; default None: all messages
          from_time, until_time: only messages that were stored in this span: datetimes, or
              milliseconds since the Unix epoch. Each limit includes its whole millisecond.
              They are the earlier and the later limit in a reverse scan, too; default None:
              no limit
          until: physical offset at which the scan ends for good, such as `max_offset`.
              Forwards, it returns the messages that begin before this offset, and in reverse
              those that begin at or after it; default None
          reverse: whether the newest message comes first. Such a scan cannot wait. Without
              `until`, it ends at the oldest message that the log still has; default False
          durable: whether the scan ends where the log is synced, in each flush mode. It asks
              the writer for no sync. If no writer lives, it syncs the files itself; default
              False
          on_damage: "fail" raises CorruptionError at a damaged record, and stays there.
              "skip" continues with the next intact one, lists the range in `skipped`, and
              logs a warning; default "fail"
          unpack: False returns each pack or inner batch as one message. True also returns
              each record without its compression, and each message of a pack that has fewer
              bytes than messages. Version 0.6 can have stored such a pack. Its messages share
              one physical offset; default None: the messages of packs and inner batches come
              one by one
          name: the name under which the store keeps the position that `Scan.commit` saves: 1
              to 127 letters, digits, %, -, _ and |. The scan begins there, and with a new
              name at the oldest message. A `from_offset` or a bookmark replaces the position
              at once. Without one, the call raises InvalidArgumentError if the name has had
              another topic, key or filter. The scan returns only durable messages, and holds
              the name until it or its store is closed; default None
          bookmark: the `bookmark` of an earlier scan, at which this one begins. The call
              raises CorruptionError if the log before it is no longer the same; default None
          initial_offset: physical offset at which a new name begins, such as `max_offset`. It
              does not move a name that has a position. Without a name, it counts if there is
              neither a bookmark nor a `from_offset`; default None: the oldest message

        If the log has grown since, you can continue the iterator.

        A scan has a delayed message when it is due, and that of a transaction at its commit.
        It has retries, dead letters and the store's own records only if you name their topic.
        `read_log` gives all records.
        """
    def follow(
        self,
        from_offset: int | None = None,
        *,
        topic: str | None = None,
        filter: _Filter = None,
        timeout: _Seconds | None = None,
        bookmark: str | None = None,
    ) -> Scan:
        """Returns an iterator over the log that waits at its end for new messages.

          from_offset: physical offset of a record; 0 for the oldest message, or `max_offset`
              for new ones only. Without it or a bookmark, the call raises
              InvalidArgumentError
          topic: only messages of this topic, from all its queues; default None: all topics
          filter: a Filter, or text with tags, such as "new || urgent"; default None: all
              messages
          timeout: stop after this time without a message, as seconds, a timedelta or text
              such as "30s"; default None: never
          bookmark: the `bookmark` of an earlier iterator, at which this one begins. It
              replaces a `from_offset` of 0. The call raises CorruptionError if the log before
              it is no longer the same; default None

        Like `tail`, it returns only durable messages, and raises OffsetError if messages that
        it has not returned are gone. Without queues, each removed message counts as one of
        these. It ends with ClosedError if the store is closed.
        """
    def tail_log(
        self,
        from_offset: int | None = None,
        *,
        topic: str | None = None,
        filter: _Filter = None,
        timeout: _Seconds | None = None,
        bookmark: str | None = None,
    ) -> Scan:
        """Another name of `follow`."""
    def read(
        self,
        topic: str,
        queue_id: int,
        offset: int,
        *,
        max_messages: int = 32,
        max_bytes: int = 134217728,
        filter: Filter | str | None = None,
    ) -> Batch:
        """Reads messages of one queue.

          topic, queue_id: the queue
          offset: queue offset of the first message
          max_messages: how many messages to return at most; at least one is returned; default
              32
          max_bytes: size of their records in bytes, beyond the first message; default 128 MiB
          filter: a Filter, or text with tags, such as "new || urgent"; default None: all
              messages

        The batch can be empty before the end of the queue: one read looks at no more than 800
        messages (or `max_messages`, if that is more), and it stops at the end of a queue
        file. So continue at the batch's `next_offset`; its `outcome` says what happened.

        A store finds every message whose append has returned. With `flush_mode="sync"` it
        must also be durable, unless the store was opened with `read_uncommitted`.
        """
    def tail(
        self,
        topic: str,
        queue_id: int | None = None,
        offset: int = 0,
        *,
        filter: Filter | str | None = None,
        timeout: _Seconds | None = None,
    ) -> Tail:
        """Returns an iterator over a topic or one of its queues. It waits at the end for new
        messages. New messages of several queues can come in another order than that of the
        log, which `follow` keeps.

        Except on a cluster or in the store of a broker, it returns only durable messages,
        unless `read_uncommitted` is set. It asks for their sync and waits for it, also with a
        timeout of 0: in a reader, for at most 3 seconds.

        Unless `strict_tail` is off, it raises OffsetError if messages that it has not
        returned are gone, or if the queue ends before `offset`, as in a restored backup.

          queue_id: the queue, which need not exist yet; default None: all queues of the
              topic, also those that it gets later
          offset: queue offset of the first message; default 0: the oldest one. If the topic
              has several queues, an offset needs a queue_id
          filter: a Filter, or text with tags, such as "new || urgent"; default None: all
              messages
          timeout: stop after this time without a message, as seconds, a timedelta or text
              such as "30s"; default None: never

        It ends with ClosedError if the store is closed.
        """
    def queue_range(self, topic: str, queue_id: int) -> QueueRange | None:
        """Returns the queue offsets that a queue holds, or None if it never had a message."""
    def offset_at_time(
        self,
        topic: str,
        queue_id: int,
        timestamp_ms: _Moment,
        *,
        boundary: Literal["lower", "upper"] = "lower",
    ) -> int | None:
        """Returns the queue offset of the message that was stored at a given time.

          timestamp_ms: the time: a datetime, or milliseconds since the Unix epoch
          boundary: "lower": the first message stored then or later, or the end of the queue;
              "upper": the last message stored then or earlier, or the first one; default
              "lower"

        Returns None if the queue never had a message.

        After the clock was set back, new messages get the store time of the newest message,
        until the clock has reached it. A search finds such a message for each time since its
        born time. A message that was stored while the clock was behind is found by the time
        that the clock showed.
        """
    def query_key(
        self,
        topic: str,
        key: str,
        *,
        begin_ms: _Moment = 0,
        end_ms: _Moment | None = None,
        max_messages: int | None = None,
    ) -> list[MessageView]:
        """Returns the messages of a topic that have a key, in the order of the log.

        key: one of the message's `keys`, or the unique key that a RocketMQ client gave it
        begin_ms, end_ms: when it was stored, both included: datetimes, or milliseconds since
        the Unix epoch; default 0 and None: at any time max_messages: return only so many, the
        newest ones; default None: all
        """
    def find_by_message_id(self, topic: str, id: str) -> MessageView | None:
        """Returns the message with this id, or None if the topic has no such message. The id is
        RocketMQ's `offsetMsgId`, or the unique key that a RocketMQ client gave the message.
        """
    def jobs(
        self, group: str, topic: str, state: str = "ready", *, key: str | None = None
    ) -> Iterator[JobInfo]:
        """Returns an iterator over the jobs that a group has in a topic, from all pages of
        `job_page`.

        state: ready, running, scheduled, retrying or dead; default "ready" key: only the jobs
        that have this among their keys; default None: all
        """
    def delays(
        self, topic: str | None = None, *, key: str | None = None, limit: int = 100
    ) -> DelayedMessages:
        """Returns the scheduled messages: those with a delivery time or a delay level.

        topic: only those that will go to this topic; default None: all key: only those with
        this key or unique key; default None: all limit: how many messages to return at most;
        the `count` has them all; default 100
        """
    # `make generated` writes from here on, from tools/bindings/table.py.
    def topics(self) -> list[str]:
        """Lists the topics that have had messages, sorted by name.

        Raises InvalidArgumentError if the store has no queues.
        """
    def queues_of(self, topic: str) -> list[int]:
        """Lists the queues of a topic that have had messages, in ascending order.

        Raises InvalidArgumentError if the store has no queues.
        """
    def backlog(self, group: str, topic: str) -> Backlog:
        """Counts the jobs of a topic that a group has in each state. A retry counts for the
        topic to which the job was first appended. A group that has had no consumer yet counts
        from the first message, and this call does not create it.

        A job that changes its state during the call can count twice, but it is never missed.
        The call reads the group's retries and dead letters, and for a new group the retries
        of the others. Its time does not depend on the number of ready jobs.
        """
    def job_page(
        self, group: str, topic: str, state: str, cursor: str | None = None, limit: int = 100
    ) -> JobPage:
        """Lists jobs that a group has in a topic. Scheduled jobs are in the order of their
        times, and include the next run of each series. Retrying ones have failed, and the
        ready ones of them come before the scheduled ones. Others are in the order of the log.
        A job that changes meanwhile can be in two pages.

        The time of the call does not depend on the number of jobs. So a page ends early, and
        can be empty, when it has passed 10,000 jobs of other topics. It also ends after 8
        MiB.

          state: ready, running, scheduled, retrying or dead
          cursor: that of the page before, or None for the first page; default None
          limit: how many jobs to return at most, from 1 to 10,000; default 100

        Raises InvalidArgumentError if the limit is outside its limits, or the cursor is none.
        """
    def job_page_with_key(
        self,
        group: str,
        topic: str,
        state: str,
        key: str,
        cursor: str | None = None,
        limit: int = 100,
    ) -> JobPage:
        """Lists only those jobs that have a key among their keys. Otherwise this is `job_page`.
        A page also ends when it has passed 10,000 jobs with other keys.

          state: ready, running, scheduled, retrying or dead
          key: one key, without spaces
          cursor: that of the page before, or None for the first page; default None
          limit: how many jobs to return at most, from 1 to 10,000; default 100

        Raises InvalidArgumentError if the key, the limit or the cursor is wrong.
        """
    def job(self, group: str, id: str) -> JobInfo | None:
        """Looks up a job in a group, with its errors, and with the process that runs it.

        An orderly job has no retry that could store its errors. So until it is dead, only the
        process that writes the store has them.

          id: the id of the job, from the result of its append or from a delivery

        Returns the job, or None if its state is unknown. Raises InvalidArgumentError if the
        id is malformed.
        """
    def series(self, topic: str | None = None) -> list[SeriesInfo]:
        """Lists the recurring jobs, sorted by topic and key.

        topic: one topic, or None for all; default None
        """
    def workers(self, group: str) -> list[WorkerInfo]:
        """Lists the present consumers and listeners of a group in all processes, sorted by
        process.

        Readers and the web page have only the files, which do not tell which process runs
        which job.
        """
    def followers(self) -> list[FollowerInfo]:
        """Lists the names under which programs scan the log, sorted by name, each with its
        selection, position and lag.
        """
    def delete_follower(self, name: str) -> bool:
        """Deletes a name, so that it no longer keeps log files.

          name: the name of a scan

        Returns whether there was such a name. Raises LockedError if a scan holds the name.
        """
    # `make generated` writes up to here.
    def _backlogs_to_prometheus(self, store: str) -> str:
        """The counts of all groups in the text format of Prometheus, with the label `store`."""
    def wait_message(
        self, topic: str, queue_id: int, offset: int, timeout: _Seconds | None = None
    ) -> bool:
        """Waits until a queue has a message to read. The queue need not exist yet.

          offset: queue offset of the message; 0 or more
          timeout: how long to wait, as seconds, a timedelta or text such as "30s"; default
              None: no limit

        Returns False if the time runs out.
        """
    def _has_selection(self, name: str) -> bool | None:
        """Whether a name knows its selection, so that a scan can open it without a sync. None if
        there is no such name.
        """
    def _step_to_message(
        self, call: Call, topic: str, queue_id: int, offset: int
    ) -> Wait | bool | None:
        """A step of `wait_message`, with a result like that of `Tail._step`."""
    def _own_tail(self, topic: str, queue_id: int, offset: int) -> Tail:
        """Like `tail`, for the store's own use. It skips what retention has deleted, and asks
        for no sync.
        """
    @property
    def path(self) -> Path:
        """The directory of the store."""
    @property
    def segment_size_bytes(self) -> int:
        """The size of a log file, in bytes."""
    @property
    def closed(self) -> bool:
        """Whether the store was closed."""
    def __enter__(self) -> Self: ...
    @property
    def min_offset(self) -> int:
        """The physical offset at which the log begins."""
    @property
    def max_offset(self) -> int:
        """The physical offset after the last byte of the log. For a `StoreReader`: after the
        last byte that it can read.
        """

@final
class StoreReader(ReadableStore):
    """A store that is open for reading only, from `Store.open_reader`. Another process, or this
    one, can write to the store meanwhile. The reader takes no lock, changes nothing, and
    needs only permission to read. It has the methods of `Store` that read.

    Each call sees what the writer has stored so far: a message of a queue after the writer
    dispatched it, a record of the log as soon as it is complete. While a call waits, it looks
    for new messages at least every 50 ms.

    The writer may close the store, crash, and open it again. The reader notices within one
    second that retention removed a log file. Messages that you already have stay valid. If
    the writer cuts the log after damage, at a position that the reader has passed, the next
    read there raises CorruptionError. Then open the reader again.

    >>> with cairnlog.Store.open(directory) as store:
    ...     placed = store.append("orders", b"20 pears")
    ...     with cairnlog.Store.open_reader(directory) as reader:
    ...         for message in reader.tail("orders", timeout=1):
    ...             print(bytes(message.body))
    b'20 pears'
    """
    def metrics(self) -> Metrics | None:
        """The metrics of the process that has the store open; see `Store.metrics`. None if there
        is none, or if it is RocketMQ.
        """
    def replication_status(self) -> ReplicationStatus | None:
        """The replication status of the process that has the store open, or None; see
        `Store.replication_status`, which this shows up to a second later.
        """
    def close(self) -> None:
        """Ends all waits. Later calls raise ClosedError, but messages that you already have stay
        valid. A second call does nothing.
        """
    def __exit__(self, exception_type: _Type, exception: _Raised, traceback: _Trace, /) -> None: ...

@final
class Store(ReadableStore):
    """A store: one directory, open for appending and reading. Any thread may call any method.
    Use it in a `with` statement, or call `close`: both make everything durable.

    >>> with cairnlog.Store.open(directory, flush_mode="sync") as store:
    ...     placed = store.append("orders", b"20 pears", tag="new", keys=["42"])
    ...     message = store.read_at(placed.physical_offset)
    >>> bytes(message.body), message.tag, message.keys
    (b'20 pears', 'new', ['42'])
    """
    @classmethod
    def open(
        cls,
        path: _Path,
        *,
        create_if_missing: bool | None = ...,
        lock_timeout_ms: _Span | None = ...,
        preset: Literal["none", "jobs"] | None = ...,
        shared: bool | None = ...,
        commit_log_paths: _Paths | None = ...,
        read_only_commit_log_paths: _Paths | None = ...,
        segment_size_bytes: _Size | None = ...,
        flush_mode: Literal["async", "sync"] | None = ...,
        sync_flush_timeout_ms: _Span | None = ...,
        flush_interval_ms: _Span | None = ...,
        flush_least_pages: _Size | None = ...,
        flush_thorough_interval_ms: _Span | None = ...,
        flush_timed: bool | None = ...,
        wake_flush_when_append: bool | None = ...,
        transient_store_pool_enable: bool | None = ...,
        transient_store_pool_size: _Size | None = ...,
        fast_fail_if_no_buffer: bool | None = ...,
        commit_interval_ms: _Span | None = ...,
        commit_least_pages: _Size | None = ...,
        commit_thorough_interval_ms: _Span | None = ...,
        wake_commit_when_append: bool | None = ...,
        max_message_size_bytes: _Size | None = ...,
        append_lock: Literal["spin", "mutex", "adaptive"] | None = ...,
        page_cache_busy_timeout_ms: _Span | None = ...,
        warm_mapped_file_enable: bool | None = ...,
        reserve_ahead_bytes: _Size | None = ...,
        sigbus_guard_enable: bool | None = ...,
        append_record_crc: bool | None = ...,
        append_batch_mark: bool | None = ...,
        check_crc_on_recover: bool | None = ...,
        check_crc_on_read: bool | None = ...,
        reader_spin_us: _Size | None = ...,
        strict_tail: bool | None = ...,
        damage_policy: Literal["refuse", "truncate"] | None = ...,
        consume_queue_enable: bool | None = ...,
        consume_queue_file_size_bytes: _Size | None = ...,
        batch_consume_queue_file_size_bytes: _Size | None = ...,
        max_open_queue_files: _Size | None = ...,
        flush_consume_queue_interval_ms: _Span | None = ...,
        message_index_enable: bool | None = ...,
        max_hash_slot_num: _Size | None = ...,
        max_index_num: _Size | None = ...,
        flush_consumer_offset_interval_ms: _Span | None = ...,
        read_uncommitted: bool | None = ...,
        message_delay_level: str | None = ...,
        dedup_window_ms: _Span | None = ...,
        schedule_enable: bool | None = ...,
        flush_delay_offset_interval_ms: _Span | None = ...,
        transaction_timeout_ms: _Span | None = ...,
        transaction_check_max: _Size | None = ...,
        transaction_check_interval_ms: _Span | None = ...,
        retention_enable: bool | None = ...,
        retention_rule: Literal["age", "jobs"] | None = ...,
        keep_unconsumed_hours: _Span | None = ...,
        keep_dead_letters_hours: _Span | None = ...,
        file_reserved_time_hours: _Span | None = ...,
        delete_when: str | None = ...,
        max_total_bytes: _Size | None = ...,
        when_full: Literal["delete", "refuse"] | None = ...,
        delete_file_batch_max: _Size | None = ...,
        delete_commit_log_files_interval_ms: _Span | None = ...,
        clean_resource_interval_ms: _Span | None = ...,
        clean_file_forcibly_enable: bool | None = ...,
        disk_max_used_space_ratio: _Size | None = ...,
        disk_space_clean_forcibly_ratio: _Size | None = ...,
        disk_space_warning_ratio: _Size | None = ...,
        store_host: str | tuple[str, int] | None = ...,
        role: Literal["none", "async_master", "sync_master", "slave"] | None = ...,
        ha_master_address: str | None = ...,
        master_address: str | None = ...,
        ha_listen_address: str | None = ...,
        ha_listen_port: _Size | None = ...,
        replication_peers: str | None = ...,
        stock_slave_address: str | None = ...,
        in_sync_replicas: _Size | None = ...,
        replica_timeout_ms: _Span | None = ...,
        cluster_timeout_ms: _Span | None = ...,
        cluster_lease_ms: _Span | None = ...,
        producer_group: str | None = ...,
        access_key: str | None = ...,
        secret_key: str | None = ...,
        on_recovery_progress: _Listener = None,
        **rocketmq_options: Unpack[_RocketMqOptions],
    ) -> Self:
        """Opens the store in a directory and recovers it. Creates a store if there is none.

          path: the directory of the store, or a cluster such as "rocketmq://nameserver:9876"
          on_recovery_progress: a function that gets a RecoveryProgress about ten times a
              second

        All other arguments are options, and None means the default. Names with _ms are
        milliseconds, or a timedelta. Sizes are bytes, or text such as "64M" for 64 MiB.
        RocketMQ's names work, too. A sync store has flush_mode="sync", an async store has
        "async".

        Files:

          create_if_missing: Creates the store if there is none; default True
          lock_timeout_ms: How long opening waits while the store is in use; default 0 ms
          preset: With `jobs`, the store and its consumers get the defaults of a job queue: it
              is shared, has small files, and deletes finished jobs; none or jobs; default
              none
          shared: Lets other processes write to the store and consume from it, too; default
              False
          commit_log_paths: The directories of the log, which take new files in turn, as long
              as their disk is not full; default none
          read_only_commit_log_paths: More directories with files of the log; default none
          segment_size_bytes: The size of a log file in a new store, a multiple of 4096 from
              64 KiB to 1 GiB; default 1 GiB
          reserve_ahead_bytes: How much disk space the store reserves for the next messages,
              so that appends do not wait; 1 MiB to 1 GiB; default 32 MiB
          warm_mapped_file_enable: Prepares each new log file as a whole and locks it in
              memory, until six seconds after it is full; default False

        Appends:

          flush_mode: When an append returns: with `async`, when the message is in the page
              cache; with `sync`, when it is durable; async or sync; default async
          sync_flush_timeout_ms: How long an append waits for its sync; at least 1 ms; default
              5000 ms
          max_message_size_bytes: The size of the largest body; at least 1 B; default 4 MiB
          append_lock: How threads wait for each other: busy (`spin`), asleep (`mutex`), or
              first busy and then asleep (`adaptive`); spin, mutex or adaptive; default mutex
          page_cache_busy_timeout_ms: If one append blocks the others for longer than this,
              new appends fail with `PAGE_CACHE_BUSY`; default 1000 ms

        Flushing of an async store:

          flush_interval_ms: With async flush: how often the store checks if there is enough
              to sync; at least 1 ms; default 500 ms
          flush_least_pages: With async flush: how many new pages of 4096 bytes are enough for
              a sync; default 4
          flush_thorough_interval_ms: With async flush: after this time the store syncs even a
              single message; default 10000 ms
          flush_timed: Keeps `flush_interval_ms` even if appends ask for a sync; default True
          wake_flush_when_append: Without `flush_timed`, each append asks for a sync; default
              False

        Private buffers before the page cache:

          transient_store_pool_enable: Appends first go to locked private buffers; default
              False
          transient_store_pool_size: The number of these buffers, with
              `fast_fail_if_no_buffer` at least 2; 1 to 64; default 5
          fast_fail_if_no_buffer: If no buffer is free, an append fails with `POOL_EXHAUSTED`;
              default False
          commit_interval_ms: How often the store copies messages from the buffers to the page
              cache; at least 1 ms; default 200 ms
          commit_least_pages: How many new pages of 4096 bytes are enough to copy them to the
              page cache; default 4
          commit_thorough_interval_ms: After this time the store copies even a single message
              to the page cache; default 200 ms
          wake_commit_when_append: Each append wakes the thread that copies messages to the
              page cache; default True

        Damage:

          damage_policy: How opening treats a damaged record that has good records after it;
              refuse or truncate; default refuse
          append_record_crc: Adds a CRC of the whole record, in the property `__CRC32#`;
              default True
          append_batch_mark: Marks the records of `append_batch`, so that a power failure
              leaves all of a batch or none; default True
          check_crc_on_recover: Verifies the CRCs of the records that recovery reads; default
              True
          check_crc_on_read: Verifies the CRC of each message that the store returns; default
              True
          reader_spin_us: How many microseconds a scan spins before it sleeps, while it waits
              for another process; at most 60000000; default 0
          strict_tail: Lets a tail fail with `OFFSET_OUT_OF_RANGE` if messages that it has not
              returned are gone, or if it begins after the end of its queue; default True
          sigbus_guard_enable: Installs a handler for `SIGBUS`, so that a call fails, and the
              process lives, if another program shortens a log file; default True

        Queues, keys and groups:

          consume_queue_enable: Keeps queues; without them there are no reads by queue,
              groups, delays, transactions or search by key; default True
          consume_queue_file_size_bytes: The size of a queue file, rounded up to a multiple of
              20; 20 B to 1 GiB; default 6000000 B
          batch_consume_queue_file_size_bytes: The size of a file of a queue with inner
              batches, rounded up to a multiple of 46; 46 B to 1 GiB; default 13800000 B
          max_open_queue_files: How many queue files the store keeps open at most; at least 1;
              default 512
          flush_consume_queue_interval_ms: How often the store syncs the queues and records in
              `checkpoint` how far they are durable; at least 1 ms; default 1000 ms
          message_index_enable: Keeps the index, which finds messages by key; default True
          max_hash_slot_num: Hash slots of a new index file, from 1 to 2147483647; default
              5000000
          max_index_num: Entries of a new index file, from 2 to 2147483647; default 20000000
          flush_consumer_offset_interval_ms: How soon the store writes the positions of
              groups, and new topics, to their files; at least 1 ms; default 5000 ms
          read_uncommitted: Lets tails return messages before they are durable, so that they
              ask for no sync; default False

        Delayed messages and transactions:

          message_delay_level: The delay of each level, as numbers with `s`, `m`, `h` or `d`;
              default 1s 5s 10s 30s 1m 2m 3m 4m 5m 6m 7m 8m 9m 10m 20m 30m 1h 2h
          dedup_window_ms: Deduplication window: how long a unique key blocks duplicates in a
              topic; default 3600000 ms
          schedule_enable: Delivers delayed messages when they are due; default True
          flush_delay_offset_interval_ms: How soon the store records for a broker which
              messages with a delay level it has delivered; at least 1 ms; default 10000 ms
          transaction_timeout_ms: The age at which the store first asks the transaction
              checker about an open transaction; at least 1 ms; default 6000 ms
          transaction_check_max: How many checks one transaction gets, by default without a
              limit; at least 1; default 4294967295
          transaction_check_interval_ms: The time between two checks of one transaction; at
              least 1 ms; default 30000 ms

        Retention, with disk use in per cent:

          retention_enable: Deletes old log files while the store is open, and refuses appends
              when the disk is too full; default False
          retention_rule: `age` deletes log files by their age and by the size of the log; age
              or jobs; default age
          keep_unconsumed_hours: With the rule `jobs`: how long the store keeps the messages
              that wait for a group, by default without a limit for jobs; at most 8760000
              hours; default 8760000 hours
          keep_dead_letters_hours: With the rule `jobs`: how long the store keeps a dead
              letter that is not retried or deleted; at most 8760000 hours; default 720 hours
          file_reserved_time_hours: The age at which a log file expires, by default only with
              `retention_enable` and without a size; at most 8760000 hours; default 72 hours
          delete_when: The hours of the day, in local time, in which the store deletes files
              that are old enough: 0 to 23, separated by `;`; default 04
          max_total_bytes: The log's size limit, or 0 for none; default 0 B
          when_full: What happens at `max_total_bytes`; delete or refuse; default delete
          delete_file_batch_max: How many files the store deletes at most each time; at least
              1; default 10
          delete_commit_log_files_interval_ms: The delay between two deletions; default 100 ms
          clean_resource_interval_ms: How often the store measures the disk and deletes files;
              at least 1 ms; default 10000 ms
          disk_max_used_space_ratio: If the disk is fuller than this, expired files are
              deleted at any hour; 10% to 95%; default 75%
          clean_file_forcibly_enable: Lets a full disk delete log files of any age; default
              False
          disk_space_clean_forcibly_ratio: With `clean_file_forcibly_enable`: if the disk is
              fuller than this, the oldest files are deleted at any age, if this can bring it
              below the limit; 30% to 85%; default 85%
          disk_space_warning_ratio: If the disk is fuller than this, appends and new
              transactions fail with `DISK_USAGE_HIGH`; 35% to 90%; default 90%

        Other:

          store_host: The address in the field "store host" of each record, and so in its
              message id, or `0.0.0.0:0` to draw one at each opening; default 0.0.0.0:0
          role: Copies the log to other machines or from one; none, async_master, sync_master
              or slave; default none
          ha_master_address: For a slave: host and port on which its master sends the log, as
              in `10.0.0.1:10912`; default none
          master_address: For a slave: host and port on which its master answers about topics
              and groups, as in `10.0.0.1:10911`; default none
          ha_listen_address: For a master: the IP address on which it listens for slaves;
              default 127.0.0.1
          ha_listen_port: For a master: the port on which it sends its log; at most 65535;
              default 10912
          replication_peers: For a master: the IP addresses that may connect, separated by
              commas; default readers
          stock_slave_address: For a master: host and port of a slave broker that serves the
              store to RocketMQ's consumers, as in `127.0.0.1:10921`; default none
          in_sync_replicas: For a `sync_master`: how many machines must have a message before
              its append returns, with this one; 1 to 16; default 2
          replica_timeout_ms: For a `sync_master`: how long an append waits for slaves and for
              its own sync; at least 1 ms; default 3000 ms
          cluster_timeout_ms: For a cluster: how long a call waits for a broker that is down,
              busy or silent; 100 ms to 3600000 ms; default 10000 ms
          cluster_lease_ms: For a cluster: how soon the jobs of a dead worker are redelivered;
              2000 ms to 3600000 ms; default 30000 ms
          producer_group: For a cluster: the name of the programs that answer for each other's
              transactions; default none
          access_key: For a cluster: the name of the user; default none
          secret_key: For a cluster: the password of the user; default none

        Raises LockedError if the store is already open for writing, CorruptionError if damage
        keeps it closed, StoreNotFoundError if there is no store and `create_if_missing` is
        False, and InvalidArgumentError for an unknown option.

        If `on_recovery_progress` raises an exception, the store logs it, does not call the
        function again, and opens all the same.
        """
    @staticmethod
    def plan_recovery(
        path: _Path,
        *,
        on_recovery_progress: _Listener = None,
        **options: Unpack[_StoreOptions],
    ) -> RecoveryReport:
        """Returns what `Store.open` would do with the same arguments. Takes no lock and changes
        nothing. `on_recovery_progress` gets only the phase LOG.
        """
    @staticmethod
    def _open_for_jobs(
        path: _Path,
        *,
        on_recovery_progress: _Listener = None,
        **options: Unpack[_StoreOptions],
    ) -> Store:
        """Like `open`, with the preset `jobs` unless the options name one. Refuses to give it to
        a store that has messages.
        """
    @staticmethod
    def open_reader(
        path: _Path,
        **options: Unpack[_StoreOptions],
    ) -> StoreReader:
        """Opens the store for reading only, also while another process writes to it.

          path: the directory of the store

        These options of `Store.open` have an effect: `commit_log_paths`,
        `read_only_commit_log_paths`, `message_index_enable`, `max_open_queue_files`,
        `check_crc_on_read`, `strict_tail` and `sigbus_guard_enable`.

        Raises StoreNotFoundError if there is no store, and CorruptionError if the files are
        not a log.
        """
    def append(
        self,
        topic: str,
        body: _Body,
        *,
        queue_id: int | None = None,
        tag: str | None = None,
        keys: Iterable[str] | None = None,
        properties: Mapping[str, str] | None = None,
        wait_store_ok: bool = True,
        flag: int = 0,
        sys_flag: int = 0,
        born_timestamp_ms: _Moment | None = None,
        born_host: tuple[str, int] | None = None,
        reconsume_times: int = 0,
        prepared_transaction_offset: int = 0,
        delay_level: int = 0,
        delay: _Seconds | None = None,
        deliver_at: _Moment | None = None,
        unique_key: str | None = None,
        unique: Literal["window", "until_finished"] = "window",
        debounce_key: str | None = None,
        expires: _Seconds | None = None,
        priority: int = 0,
        compression: Literal["lz4", "zstd"] | None = None,
    ) -> AppendResult:
        """Appends one message and returns its position.

        By default the message is then in the page cache and survives a crash of the process.
        In a store with `flush_mode="sync"` it is on the disk and survives a power failure.

          topic: 1 to 255 ASCII letters, digits and the characters % - _ |
          body: text, a buffer without objects, or a mapping or list that becomes JSON, which
              has no NaN and no infinity; 1 byte to max_message_size_bytes
          queue_id: number of the queue inside the topic; 0 or more; default None: queue 0,
              unless `create_topic` gave the topic more queues
          tag: text that filters can select by; default None
          keys: list of texts without spaces, for query_key; default None
          properties: dict of texts; with tag and keys at most 32767 bytes; default None.
              Names on which RocketMQ acts, such as WAIT and DELAY, are refused. The prefix
              CAIRN_ belongs to the store. `tag` and `keys` replace the properties TAGS and
              KEYS
          wait_store_ok: with flush_mode="sync", wait for the sync; default True
          delay: deliver after these seconds, a timedelta or text such as "30s"; default None:
              at once
          deliver_at: deliver at this time: a datetime, or milliseconds since the Unix epoch;
              default None: at once
          delay_level: deliver after this level of message_delay_level; default 0: at once
          unique_key: deduplication key: if the topic got a message with it within
              dedup_window_ms, append nothing and return the position of that one; default
              None
          unique: how long unique_key counts: "window", or "until_finished": until the job is
              finished, dead or cancelled in all groups; default "window"
          debounce_key: text, in place of unique_key: replace the scheduled job of the topic
              that has the same one; default None
          expires: TTL: consumers skip the message this long after it is due; a number of
              seconds or timedelta; default None: never
          priority: number of a priority of the topic, which takes the place of queue_id:
              consumers get messages with a higher one first; default 0; see `create_topic`
          compression: "lz4" or "zstd": store the body compressed, if that makes it smaller;
              `MessageView.body` gives it back; default None

        A message can have only one of `delay`, `deliver_at` and `delay_level`. A delay keeps
        its length if the clock is set, unless this happens while the machine is off or a
        RocketMQ broker has the store. A time follows the clock, and one in the past means at
        once. A job that is due while the store is closed is delivered after the next opening.
        A level above the last one means the last one.

        The result of a duplicate is `repeated`. With "window", a unique key also counts after
        its job is finished and deleted, but not after `cancel`. With "until_finished", a job
        runs twice if you repeat an append whose answer was lost, and the job is finished by
        then. A group that has stopped for good holds such keys until you delete it. The two
        kinds of keys do not affect each other.

        A debounced job has its own id and its own time, so none runs while new ones arrive
        faster than the delay. A job that is ready or running, or waits for a retry, is not
        replaced.

        A job that a consumer took in time never expires, unless a power failure makes the
        group forget that. Reads that belong to no group still return expired messages.

        A retry or a delayed job keeps its priority. Jobs of other topics count as priority 0,
        and wait while more urgent ones are ready.

        A job that gets the properties of another one inherits neither its id, nor its unique
        key, nor its TTL. Without the preset `jobs`, a message with a delay level is delivered
        with a second id. Calls take both.

        Most programs do not need these fields of RocketMQ's record:

          flag: a number of your own; default 0
          sys_flag: RocketMQ's flag bits, such as 1 for a compressed body, which must
              decompress to at most max_message_size_bytes; default 0
          born_timestamp_ms: producer's time: a datetime, or milliseconds since the Unix
              epoch; default None: time of the append
          born_host: producer's address, (IP address, port); default None: the store's address
          reconsume_times: how often the message was sent back before; default 0
          prepared_transaction_offset: physical offset of its half message; default 0

        Raises FlushTimeoutError if the sync takes longer than `sync_flush_timeout_ms`. The
        message is then in the log, at the error's `appended`, but it may not survive a power
        failure. It is in the log, too, if Ctrl-C ends the wait. Do not append it again: pass
        the `end_offset` of `appended` to `wait_durable`.
        """
    def append_async(
        self,
        topic: str,
        body: _Body,
        *,
        queue_id: int | None = None,
        tag: str | None = None,
        keys: Iterable[str] | None = None,
        properties: Mapping[str, str] | None = None,
        wait_store_ok: bool = True,
        flag: int = 0,
        sys_flag: int = 0,
        born_timestamp_ms: _Moment | None = None,
        born_host: tuple[str, int] | None = None,
        reconsume_times: int = 0,
        prepared_transaction_offset: int = 0,
        delay_level: int = 0,
        delay: _Seconds | None = None,
        deliver_at: _Moment | None = None,
        unique_key: str | None = None,
        unique: Literal["window", "until_finished"] = "window",
        debounce_key: str | None = None,
        expires: _Seconds | None = None,
        priority: int = 0,
        compression: Literal["lz4", "zstd"] | None = None,
    ) -> Future[AppendResult]:
        """Appends one message and returns a `concurrent.futures.Future` of its AppendResult. The
        arguments are those of `Store.append`.

        The message is in the log when this returns, so the future cannot be cancelled. It is
        done when `append` would return. Its callbacks run on a thread of the store. They may
        append, but must not close the store.

        The futures work with `concurrent.futures`, such as `as_completed`. Callbacks must be
        short. Under gevent, give `result` a timeout. Otherwise gevent raises LoopExit if no
        other greenlet has work.
        """
    def append_if(
        self,
        topic: str,
        body: _Body,
        queue_offset: int,
        *,
        queue_id: int | None = None,
        tag: str | None = None,
        keys: Iterable[str] | None = None,
        properties: Mapping[str, str] | None = None,
        wait_store_ok: bool = True,
        **rare: Unpack[_RareFields],
    ) -> AppendResult:
        """Appends a message only if it gets this queue offset, so only if no other message was
        appended to its queue since you have read it.

          queue_offset: the queue offset after the last message that you have read; 0 for an
              empty queue

        The other arguments are those of `Store.append`. The message can have no delay and no
        time. In a topic with several queues, it needs a `queue_id` or a key.

        Raises ConflictError if the queue is at another queue offset, which is the
        `next_queue_offset` of the error. Nothing is stored then. A cluster raises
        UnsupportedError.
        """
    def append_batch_if(
        self,
        topic: str,
        items: Buffer | Iterable[Message],
        queue_offset: int,
        *,
        queue_id: int | None = None,
        tag: str | None = None,
        keys: Iterable[str] | None = None,
        properties: Mapping[str, str] | None = None,
        wait_store_ok: bool = True,
        **rare: Unpack[_RareFields],
    ) -> AppendResult:
        """Like `append_batch`, but only if the first message gets this queue offset. Otherwise
        it raises ConflictError, as `append_if` does.
        """
    def append_batch(
        self,
        topic: str,
        items: Buffer | Iterable[Message],
        *,
        queue_id: int | None = None,
        tag: str | None = None,
        keys: Iterable[str] | None = None,
        properties: Mapping[str, str] | None = None,
        wait_store_ok: bool = True,
        **rare: Unpack[_RareFields],
    ) -> AppendResult:
        """Appends the messages of a batch as one record each: either all of them or none.

          items: `Message` objects of this topic and of one queue, the result of
              `encode_batch`, or a batch that a RocketMQ client encoded

        The other arguments are those of `Store.append` and apply to every message. A batch
        can have no delay, no time, no unique key, no TTL and no flag. In place of a priority,
        name its queue.

        Each message has its own body, flag, tag, keys and properties. Its other fields, such
        as `born_timestamp_ms`, must be the same in all messages. A message that contradicts
        the others or an argument is refused.

        Without `queue_id` and `keys`, a batch whose messages all have the same first key goes
        to the queue of this key.
        """
    def append_packed(
        self,
        topic: str,
        items: Buffer | Iterable[_Body | Message],
        *,
        compression: Literal["lz4", "zstd"] | None = "zstd",
        queue_id: int | None = None,
        tag: str | None = None,
        keys: Iterable[str] | None = None,
        properties: Mapping[str, str] | None = None,
        wait_store_ok: bool = True,
        **rare: Unpack[_RareFieldsOfPack],
    ) -> AppendResult:
        """Appends many messages as one compressed message: a pack. Any topic takes it.

          items: bodies, or `Message` objects of this topic and of one queue, or the result of
              `encode_batch`; together at most max_message_size_bytes, with 22 bytes for each
          compression: "zstd", "lz4" or None; default "zstd"

        The other arguments are those of `Store.append`, also a delay or a unique key, and are
        those of the pack. Its messages can differ only in body, flag, tag, keys and
        properties. Scans and look-ups return them one by one. Queues, consumers and RocketMQ
        see one message with the fields of the pack, which `MessageView.unpack` takes apart.
        """
    def append_inner_batch(
        self,
        topic: str,
        items: Buffer | Iterable[Message],
        *,
        queue_id: int | None = None,
        tag: str | None = None,
        keys: Iterable[str] | None = None,
        properties: Mapping[str, str] | None = None,
        wait_store_ok: bool = True,
        **rare: Unpack[_RareFields],
    ) -> AppendResult:
        """Like `append_batch`, but stores all messages in one record. A queue has it as one
        message, whose body is `items`. Scans and look-ups return the messages one by one.

        A topic takes either inner batches or other messages. The first append decides.

        A consumer group retries the messages of an inner batch one by one.
        """
    def every(
        self,
        schedule: str | _Seconds,
        topic: str,
        body: _Body,
        *,
        key: str,
        queue_id: int | None = None,
        tag: str | None = None,
        keys: Iterable[str] | None = None,
        properties: Mapping[str, str] | None = None,
        expires: _Seconds | None = None,
        priority: int = 0,
        overlap: bool = True,
        compression: Literal["lz4", "zstd"] | None = None,
    ) -> AppendResult:
        """Creates a recurring job: appends a message at each time of a schedule. Returns the
        position of the scheduled message.

          schedule: interval of at least 1 second, as text such as "10m" or "1d", as timedelta
              or as number of seconds; or cron expression of five fields, such as "0 9 * *
              mon-fri". A time zone can follow them, as in "0 9 * * * Europe/Berlin"; default
              is the local one
          key: text without spaces, which names the recurring job together with the topic, and
              is the first key of each message
          overlap: with False, skip a run while the last one is unfinished in any group;
              default True

        The other arguments are those of `append`. The call is idempotent: with the same
        arguments it changes nothing, and its result is `repeated`. So make it at each start
        of the program. With another schedule or message, it replaces the recurring job.
        `cancel(topic, key)` ends it.

        The fields of a cron expression are minute, hour, day of the month, month and day of
        the week. A day must match either day field, or both if one of them begins with `*`.
        Six fields begin with the second, as in Spring and Quartz: one day field must then be
        `*` or `?`, and days of the week need their names. `@hourly`, `@daily`, `@weekly`,
        `@monthly`, `@yearly`, `@every 36h` and a leading `CRON_TZ=Europe/Berlin` work, too.

        With daylight saving time, a run at a time that does not exist is due right after the
        gap. One at a time that exists twice is due the first time. If the second, minute or
        hour begins with `*`, the job follows the real time instead. An interval keeps its
        length if the clock is set.

        Time zones need the system's package `tzdata`. The call fails if the machine does not
        know the zone, also that of `TZ`. If it does not know the zone of a stored schedule,
        the job follows UTC, and the store logs an error at each run.

        The next run is scheduled before the current one is delivered, so the duration of the
        work does not move it. Runs that are missed while the store is closed become one run
        after the next opening, also if you then change the series.

        For `overlap`, a run is unfinished while it is scheduled, ready or running. In a topic
        without a group it is ready. A dead letter counts as finished.
        """
    def result(self, group: str, id: str, timeout: _Seconds | None = None) -> bytes | None:
        """Waits until a group has finished a job, and returns the `result` that its worker has
        given to `Delivery.acknowledge`. Returns None if the job has finished without one.

          id: the id of the job, from its append, from a delivery, or from `Outbox.append`
          timeout: how long to wait, as seconds, a timedelta or text such as "30s"; default
              None: no limit

        All callers get the same result, also if the job runs twice. A result outlasts its job
        in the log, for the `result_ttl_ms` of its consumer.

        Raises WaitTimeoutError if the time runs out. Raises JobDeadError, JobCancelledError
        or JobExpiredError as soon as the job has ended in this way, and JobUnknownError if
        the store has neither the job nor its result. A cluster raises UnsupportedError.
        """
    def _poll_result(self, group: str, id: str) -> tuple[bytes | None, Wait | None, float]:
        """Returns the result of a finished job. For another one, returns a wait for its end, and
        the seconds after which to look again without it.
        """
    def cancel(self, topic: str, key: str, *, ready: bool = False) -> int:
        """Cancels the delayed messages of a topic that have this key and are not delivered yet.
        Consumers never get them. Returns how many there were.

          key: one of the message's `keys`, or the `offset_message_id` of the append's result
          ready: also cancel jobs that are ready or wait for a retry, in all groups. A running
              job is not counted: it continues, but gets no retry; default False

        A debounce key works, too. The key of a recurring job ends the series. So does the id
        of one of its runs, until retention deletes that run. With `ready`, the id of a run
        that is no longer scheduled cancels only this run.

        With `ready`, groups that begin later do not get the job either. Dead letters stay,
        and reads that belong to no group still return the message. To find ready jobs by key,
        the call needs `message_index_enable`. An id always works.
        """
    @overload
    def create_topic(self, topic: str, queues: int, *, priorities: None = None) -> None:
        """Gives a topic a fixed number of queues, so that all consumers of a group get messages.

          queues: 1 to 1024

        From now on, a message without `queue_id` goes to one of these queues: messages with
        the same first key to the same queue, and all others in turn. The number stays when
        the store is opened again, and a second call can change it.

          priorities: in place of `queues`, how many priorities its messages can have, from 1
              to 1024. Each has its own queue, and all consumers of a group read the highest
              one first.
        """
    @overload
    def create_topic(self, topic: str, queues: None = None, *, priorities: int) -> None: ...
    def append_many(self, messages: Iterable[Message]) -> list[AppendResult]:
        """Appends `Message` objects in order and waits once for all of them. Returns a list of
        AppendResult.

        Stops at the first message that fails. The `results` of the exception then have the
        positions of the messages before it.
        """
    def _check_size(self, message: Message) -> None:
        """Raises the error of an append if the body of a message is far too large."""
    def _begin_append_many(self, messages: Iterable[Message]) -> PendingAppends:
        """Appends as `append_many` does, and leaves the wait for the sync to the caller."""
    def _give_up_on_stalled_leader(self) -> None:
        """From now on, calls fail if the leader is stalled, as they do during `close`."""
    def _bytes_of(self, body: object) -> bytes:
        """Converts a body, unless it is far too large for this store."""
    def _append_at_once(self, message: Message) -> AppendResult | None:
        """Appends a message if that needs no wait. Otherwise it only returns None."""
    def _append_to_group(self, group: CompletionGroup, token: int, message: Message) -> None:
        """Appends a message. The store passes the result to `group`, with `token`."""
    def queue(self, topic: str, queue_id: int) -> QueueAppender:
        """Returns a QueueAppender, which is faster for many appends to one queue.

        It looks up the topic only once. That helps with very many small messages that you
        append one by one, without waiting for the disk.
        """
    def flush(self) -> None:
        """Makes everything durable that was appended before this call."""
    def wait_durable(self, offset: int, timeout: _Seconds | None = None) -> None:
        """Waits until everything before a physical offset is durable. With the role
        `sync_master`, also waits until enough slaves have it.

          offset: a physical offset, for example the `end_offset` of an append
          timeout: how long to wait, as seconds, a timedelta or text such as "30s"; default
              None: no limit

        Raises WaitTimeoutError if the time runs out.
        """
    def wait_dispatched(self, offset: int, timeout: _Seconds | None = None) -> bool:
        """Waits until everything before a physical offset is dispatched, so that consumers and
        `query_key` find it.

          offset: a physical offset, for example the `end_offset` of an append
          timeout: how long to wait, as seconds, a timedelta or text such as "30s"; default
              None: no limit

        Returns False if the time runs out.
        """
    # `make generated` writes from here on, from tools/bindings/table.py.
    def next_queue_offset(self, topic: str, queue_id: int) -> int:
        """Looks up the end of a queue.

        Returns the queue offset of the next message that is appended to it; 0 for an unknown
        queue.
        """
    def purge_topic(self, topic: str) -> None:
        """Removes all jobs of a topic, for all groups: scheduled, ready and recurring ones,
        retries and dead letters. Their unique keys are free again. Running jobs finish, but
        are not retried.

        Reads that belong to no group return the messages until retention deletes them.
        """
    def delete_topic(self, topic: str) -> bool:
        """Purges a topic, and forgets it with its number of queues, its priorities, its pauses
        and the progress of its groups. A later append creates it again.

        Returns whether there was such a topic.
        """
    def job_state(self, group: str, id: str) -> JobState:
        """Looks up the state of a job in a group.

        Any id of the job works: that of its append or of a delivery, and the message id of a
        retry or a dead letter. The state is unknown once retention has deleted the job.

          id: the id of the job, from the result of its append or from a delivery

        Raises InvalidArgumentError if the id is malformed.
        """
    def pause(self, group: str, topic: str | None = None) -> None:
        """Lets a group get no more jobs, until `resume`. Its consumers stay, and their running
        jobs finish. The pause holds in all processes, and is durable when this returns.

        Scheduled jobs, retries and the runs of series still become ready, and TTLs still
        pass.

        Jobs that a worker has prefetched still run, and appends continue. Deleting the group
        ends the pause. If the group has had no consumer, the call logs a warning.

          topic: one topic, or None for all; default None
        """
    def resume(self, group: str, topic: str | None = None) -> None:
        """Ends the pause of one topic, or all pauses of a group. Without one, does nothing.

          topic: one topic, or None for all; default None

        Raises InvalidArgumentError if a topic is named, but the whole group is paused.
        """
    def run_now(self, group: str, id: str) -> bool:
        """Makes a scheduled job or a waiting retry ready now. A job that has not run yet becomes
        ready in all groups of its topic. For the next run of a series, this is
        `run_series_now`.

          id: the id of the job, from the result of its append or from a delivery

        Returns whether the job was waiting in this group.
        """
    def run_series_now(self, topic: str, key: str) -> bool:
        """Delivers one extra run of a series now. Its next run keeps its time.

          key: the key of the series

        Returns whether there is such a series. Raises InvalidArgumentError if the runs must
        not overlap, and the last one is unfinished.
        """
    def skip_run(self, id: str) -> bool:
        """Cancels the next run of a series, which continues with the run after it.

          id: the id of the next run, as the list of series has it

        Returns whether a run with this id was waiting. Raises InvalidArgumentError if the id
        is malformed.
        """
    def retry_jobs(self, group: str, topic: str, state: str) -> int:
        """Makes jobs ready that a group has waiting in a topic. The next poll finds them.

        Dead letters get their full number of retries. Retrying jobs skip the rest of their
        backoff. Scheduled jobs are these, and also those with a delay or a time, which become
        ready in all groups. Series keep their times.

          state: dead, retrying or scheduled

        Returns how many there were. Raises InvalidArgumentError if jobs in this state do not
        wait.
        """
    def retry_jobs_with_key(self, group: str, topic: str, state: str, key: str) -> int:
        """Makes only those waiting jobs ready that have a key among their keys, such as the dead
        letters of one customer. Otherwise this is `retry_jobs`.

          state: dead, retrying or scheduled
          key: one key, without spaces

        Returns how many there were. Raises InvalidArgumentError if the key or the state is
        wrong.
        """
    def delete_jobs(self, group: str, topic: str, state: str) -> int:
        """Deletes some of the jobs that a group has in a topic, durably. Series stay, and other
        groups keep their jobs.

        A scheduled job is cancelled. Any other one counts as finished, so a unique key with a
        time limit still counts.

          state: ready, scheduled, retrying or dead

        Returns how many there were. Raises InvalidArgumentError if the state is running; or
        it is ready, and the group has never consumed the topic; or it is scheduled, and
        another group has.
        """
    def delete_jobs_with_key(self, group: str, topic: str, state: str, key: str) -> int:
        """Deletes only those jobs that have a key among their keys. Otherwise this is
        `delete_jobs`. The call reads each job in the state.

          state: ready, scheduled, retrying or dead
          key: one key, without spaces

        Returns how many there were. Raises InvalidArgumentError if the key or the state is
        wrong.
        """
    def cancel_job(self, id: str) -> bool:
        """Cancels a job in all groups, also if it is running. Nothing interrupts its worker,
        which can ask its delivery whether it is cancelled. The job is neither retried nor
        redelivered. It ends as cancelled, and its unique key is free when the attempt has
        ended.

        If the job is the next run of a series, the series ends. `skip_run` lets it continue.

          id: the id of the job, from the result of its append or from a delivery

        Returns whether the job was unfinished. Raises InvalidArgumentError if the id is
        malformed.
        """
    def retry_dead_letters(self, group: str) -> int:
        """Retries the dead letters of a group, each with its full number of retries. Other
        groups do not get them.

        A dead letter stays while an unfinished job has its unique key. So does the run of a
        series without overlap, while another run is unfinished. The store then logs a
        warning.

        Returns how many there were since the last call.
        """
    def retry_dead_letter(self, group: str, id: str) -> bool:
        """Retries one dead letter of a group, with its full number of retries.

          id: the id of the job, from the result of its append or from a delivery

        Returns whether the group had such a dead letter. Raises InvalidArgumentError if an
        unfinished job has its unique key.
        """
    def delete_dead_letter(self, group: str, id: str) -> bool:
        """Deletes one dead letter of a group.

          id: the id of the job, from the result of its append or from a delivery

        Returns whether the group had such a dead letter.
        """
    def groups(self) -> list[str]:
        """Lists the groups that have an offset, sorted by name.

        Raises InvalidArgumentError if the store has no queues.
        """
    def group_progress(self, group: str) -> list[GroupProgress]:
        """Lists the progress of a group in each queue for which it has an offset. An unknown
        group has none.

        The lag counts the messages from the oldest unacknowledged one on, also if some of
        them are finished. The group's retry topic has a lag, too, which includes the
        scheduled retries.
        """
    def consumer_offset(self, group: str, topic: str, queue_id: int) -> int | None:
        """Looks up where a group resumes in a queue.

        Returns the queue offset, or None if the group has none.
        """
    def commit_offset(self, group: str, topic: str, queue_id: int, offset: int) -> None:
        """Sets the queue offset at which a group resumes. Use it if your program reads queues
        itself. If the offset is before that of the group, the messages from there on are
        redelivered to its consumers.

        The offset is durable within `flush_consumer_offset_interval_ms`, or after
        `persist_offsets`.

        Jobs that retention has moved count as the beginning of their queue. A group that
        begins there or goes back there gets those that another group has not finished, and a
        later offset skips them. If the queue is empty, 0 is its beginning, and `cairnlog
        groups --reset-to last` skips them.

          offset: the queue offset, at least 0

        Raises OffsetError if the offset is after the end of the queue.
        """
    def persist_offsets(self) -> None:
        """Makes the offsets of all groups and the list of topics durable now."""
    def delete_group(self, group: str) -> bool:
        """Forgets a group. If a group with this name joins later, it is new. An unknown group is
        no error.

        Its dead letters stay. In a job queue, its unfinished jobs wait for the next group,
        unless another group of their topic has got them. In other stores, its retries are
        deleted.

        Returns whether there was such a group. Raises InvalidArgumentError if the group has
        consumers.
        """
    def unsubscribe(self, group: str, topic: str) -> bool:
        """Takes a topic away from a group. The group forgets its positions, filters and pause
        there, and loses its retries of the topic. Its dead letters stay. For a later consumer
        of the group, the topic is new.

        In a job queue, its unfinished jobs wait for the next group, unless another group of
        the topic has got them.

        Returns whether the group had the topic. Raises InvalidArgumentError if a consumer of
        the group subscribes to the topic.
        """
    def rollback_transaction(self, half_offset: int) -> None:
        """Rolls a transaction back: consumers never get its message.

          half_offset: the physical offset of its half message

        Raises TransactionError if no open transaction has its half message there.
        """
    def open_transactions(self) -> list[int]:
        """Lists the physical offsets of the half messages of all open transactions, oldest
        first.
        """
    def remove_expired(self) -> RemovedFiles:
        """Deletes log files that are older than `file_reserved_time_hours`, and the oldest ones
        while the log is larger than `max_total_bytes`. It does this at any hour, also without
        `retention_enable`. The queues then begin later.

        An age applies if you have named one. With `retention_enable` and without a size, it
        is 72 hours by default. The call fails if the options have no rule at all.

        First syncs the log. Only whole files are deleted, the oldest first. The newest file
        stays, and so do files with messages that are not yet dispatched. Messages that you
        have read stay valid. If a file cannot be deleted, the call fails, and this file and
        all after it stay.

        With the `retention_rule` `jobs`, which the preset `jobs` chooses, age and size do not
        count. The call then deletes the files whose jobs are finished, and moves the messages
        that are still needed. If only `when_full` has chosen that rule, it does so only if
        their room is needed.

        The documentation of the option `retention_rule` says how messages move. With that
        rule, a log that is larger than `max_total_bytes` loses no job. A master keeps the
        files that a slave has not copied, for up to an hour after the slave has disconnected.
        A slave deletes a file after its master has.
        """
    def remove_consumed(self) -> RemovedFiles:
        """Deletes the log files whose messages all groups have consumed. A file stays if it has
        a message of a topic that no group consumes. Otherwise like `remove_expired`.
        """
    def remove_before(self, offset: int) -> RemovedFiles:
        """Deletes the log files that end at or before a physical offset. Otherwise like
        `remove_expired`.

        This call also deletes unfinished jobs, whatever the retention rule is.

          offset: a physical offset

        Raises OffsetError if the offset is after the end of the log.
        """
    def stats(self) -> StoreStats:
        """Takes the statistics of the store since it was opened."""
    @property
    def dispatched_offset(self) -> int:
        """Tells how far the log is dispatched, so that consumers and look-ups by key find it.

        Returns a physical offset; in a store without queues, the beginning of the log.
        """
    @property
    def dispatch_error(self) -> Error | None:
        """Tells why new messages do not get into the queues or the key index. No message is
        lost: the store tries again every second.

        Returns an error with the status `DISPATCH_BLOCKED`, or None if they do.
        """
    @property
    def failure(self) -> Error | None:
        """Tells why the store is fenced: it then refuses writes until it is opened again. A
        shared store opens itself again, so it is fenced only for a moment.

        Returns the failure of a write or a sync, or None if the store is not fenced.
        """
    # `make generated` writes up to here.
    def _leave_series(self, topic: str, key: str) -> None:
        """On a cluster, this process appends no run of a series until it calls `every` for it."""
    def _is_written_here(self) -> bool:
        """Whether calls need no answer from another process."""
    def _syncs_tasks(self) -> bool:
        """Whether the enqueue of a task must ask for its sync."""
    def _flushed(self) -> Wait:
        """Returns a wait for what `flush` waits for."""
    def _durable(self, offset: int) -> Wait:
        """Returns a wait for what `wait_durable` waits for."""
    def _dispatched(self, offset: int) -> Wait:
        """Returns a wait for what `wait_dispatched` waits for."""
    def consumer(
        self,
        group: str,
        topics: _Topics,
        *,
        filter: _Filter = None,
        timeout: _Seconds | None = None,
        **options: Unpack[_ConsumerOptions],
    ) -> Consumer:
        """Joins a consumer group. The consumer that it returns hands out messages when you ask
        for them.

          group: 1 to 255 ASCII letters, digits and the characters % - _ |
          topics: a topic, a list of topics, or a dict of topics and their filters
          filter: a Filter or tags, for topics without their own; default None: all messages
          timeout: iteration stops after so many seconds, or a timedelta, without a message;
              default None: never

        All other arguments are options. Names with _ms are milliseconds, a timedelta or text
        such as "30s". `start_from` can be a datetime. `retry_delays` is a list of such texts,
        seconds, or timedeltas. In a store with `preset="jobs"`, the preset chooses the
        defaults.

          mode: Which consumers of the group get a message: one of them (`clustering`), or all
              (`broadcasting`). With `broadcasting` the store keeps no queue offsets, and does
              not retry; clustering or broadcasting; default clustering
          order: Whether the consumer gets several messages of one queue at the same time.
              With `orderly` it gets more only when the previous ones are acknowledged;
              concurrent or orderly; default concurrent
          start_from: Where the group begins with a topic that it never consumed. `auto` is
              the first message, and for a broadcasting consumer the end. `last` skips all
              messages that are already there. Later queues of the topic begin with their
              first message; auto, first, last or a time in milliseconds since the Unix epoch;
              default auto
          replaces: The name of the group whose place this one takes. For each topic that is
              new to this group, the other one leaves the topic, and this one begins with its
              unfinished jobs; default none
          continues: The name of a group whose work this one continues. For each topic that is
              new to this group, it begins with the unfinished jobs of the other one, which
              keeps the topic and all its jobs; default none
          competing: Lets the consumer read all queues of its topics, so that it never idles
              while a message is ready. Otherwise the consumers of a group divide the queues.
              The preset `jobs` turns it on; default False
          forget_filter: Messages wait for each filter that their group has had. The group
              forgets the one with this text, as the log names it, for the consumer's topics;
              default none
          max_per_poll: How many messages one poll returns at most, whatever the program asks
              for. 0 means no limit. The preset `jobs` chooses 1, except for listeners;
              default 0
          prefetch: How many messages a fast consumer that polls for one at a time prefetches
              from the leader of a shared store. They stay ready for others until it starts
              them. 0 means none. The preset `jobs` chooses 32; at most 32; default 0
          max_in_hand: How many unacknowledged messages of one queue the consumer can have; at
              least 1; default 1000
          max_in_flight: How many unacknowledged messages the consumer can have in all its
              queues together. The threads of a listener share this limit. 0 means no limit;
              default 0
          max_per_second: The consumer's rate limit, in messages in any second. It gets the
              others later. 0 means no limit; default 0
          group_max_in_flight: How many unacknowledged messages all consumers of the group can
              have together, in all processes. The lowest limit of the present consumers
              counts. 0 means no limit; default 0
          key_max_in_flight: How many jobs with the same first key the group runs at once, in
              all processes together. Jobs without a key have no limit. The lowest limit of
              the present consumers counts. 0 means no limit; default 0
          topic_key_max_in_flight: Like `key_max_in_flight`, for single topics, as in
              `mails=2,texts=1`. The jobs of such a topic have only this limit, and count only
              among themselves; topics with limits of at least 1; default none
          group_rate: The rate limit of the whole group, in messages per sliding window, as in
              `10/m` or `5/30s`. The lowest rate of the present consumers counts. Empty means
              no limit; at least 1 in 1 ms to 100 years; default none
          consume_timeout_ms: The visibility timeout: after it, an unacknowledged message is
              redelivered, and an inactive consumer loses its queues. For a listener this is a
              failed attempt; `orderly` listeners are exempt. 0 means no limit. Unless you
              name it, a job that is being worked on keeps its lease; default 900000 ms
          auto_extend: Extends the visibility timeout of the consumer's messages for as long
              as its process runs; default False
          max_crashes: After how many crashes or timeouts a message becomes a dead letter.
              Both the death of the process that has it and the end of its visibility timeout
              count. 0 means no limit. An `orderly` or broadcasting consumer has a limit only
              if you name one; 0, or 2 to 10000; default 5
          max_reconsume_times: How many retries a message gets before it goes to the
              dead-letter topic, `%DLQ%` followed by the group's name. -1 means 16, and with
              `orderly` no limit; -1 or more; default -1
          retry_delays: The backoff: one delay for each retry, at most 100 years. The last one
              also counts for all later retries. An `orderly` queue pauses that long. Without
              any, RocketMQ's delays apply (10 seconds to 2 hours), or `suspend_queue_ms`;
              default none
          retry_jitter_per_cent: Jitter: lengthens each backoff delay by a random amount, at
              most by this percentage; at most 100; default 0
          suspend_queue_ms: The backoff of an `orderly` queue before a retry, if there are no
              `retry_delays`; at most 100 years; default 1000 ms
          result_ttl_ms: For how long the store keeps the results that this consumer stores; 1
              ms to 100 years; default 86400000 ms

        The first consumer of a topic decides where its group begins.

        If the consumers of a group have different topics and filters, each gets messages that
        it wants. Messages wait for each filter that the group has had. It skips the others,
        until a new filter wants them.

        With "broadcasting", each member begins at `start_from`.

        Raises GroupError if the name of the group is not allowed.
        """
    @overload
    def subscribe(
        self,
        group: str,
        topics: _Topics,
        listener: Callable[[Delivery], object],
        *,
        threads: int = 4,
        max_batch: None = None,
        filter: _Filter = None,
        interrupt_on_timeout: bool = False,
        **options: Unpack[_ConsumerOptions],
    ) -> PushConsumer:
        """Joins a consumer group and calls a function for its messages, on threads of its own.

          listener: gets a Delivery, or with max_batch a list of them, all from one queue
          threads: number of threads that call it; 1 to 1024; default 4
          max_batch: longest list; at least 1; default None: one Delivery without a list
          interrupt_on_timeout: cancel a coroutine that outlasts its visibility timeout, and
              raise TimeoutError in a function as soon as it runs Python code; default False

        The other arguments are those of `Store.consumer`. A call can take as long as it
        needs, unless you name `consume_timeout_ms`, `auto_extend=False` or
        `interrupt_on_timeout`, or call `extend`. Then the messages of a call that outlasts
        its visibility timeout count as failed, except with `order="orderly"`.

        Such a late call keeps its thread, unless `interrupt_on_timeout` ends it, and a
        warning names its job. An idle thread gets the retry, which can overlap the late call.
        But a job never gets a third thread of this listener, nor the last one that does not
        hang. Its attempt then waits, and can time out.

        If the function returns, its messages are acknowledged. If it raises an exception or
        returns False, the group retries them later. Exceptions go to the logger "cairnlog".
        The function can be an `async def` function, or return a future: its result counts.

        A cancellation, KeyboardInterrupt, SystemExit and other exceptions that are no
        `Exception` give the messages back if the listener, its store or the program is
        stopping. At other times they are failed attempts, too.

        The listener runs until it or its store is closed. You need not keep the returned
        object.
        """
    @overload
    def subscribe(
        self,
        group: str,
        topics: _Topics,
        listener: Callable[[list[Delivery]], object],
        *,
        threads: int = 4,
        max_batch: int,
        filter: _Filter = None,
        interrupt_on_timeout: bool = False,
        **options: Unpack[_ConsumerOptions],
    ) -> PushConsumer: ...
    def begin_transaction(self, message: Message) -> Transaction:
        """Stores a message that consumers see only after you commit the transaction. If the
        message has a `delay_level`, its delay begins with the commit.

        The message can have no `delay`, no `deliver_at`, no unique key and no TTL. In place
        of a priority, name its queue. Set the property `UNIQ_KEY`, so that a transaction
        checker can recognize it.
        """
    def commit_transaction(self, half_offset: int) -> AppendResult:
        """Commits the open transaction whose half message is at this physical offset. Returns
        the position of the message. Raises TransactionError if there is no such transaction.
        """
    def set_transaction_checker(self, checker: _TransactionChecker) -> None:
        """Sets the function that decides about transactions that stay open. It replaces an
        earlier one.

          checker: gets a TransactionCheck and returns a TransactionAnswer

        The first check comes after `transaction_timeout_ms`, or after the seconds in the
        message's property CHECK_IMMUNITY_TIME_IN_SECONDS. If the answer is UNKNOWN, the store
        asks again every `transaction_check_interval_ms`. An exception, None and any other
        value mean UNKNOWN; all but None are logged. A check that SystemExit or a cancelled
        task stops does not count.

        If you name `transaction_check_max`, the store ends the transaction after so many
        checks, and appends its message to queue 0 of the topic "TRANS_CHECK_MAX_TIME_TOPIC".
        The count continues when the store is opened again.

        The function runs on one thread of the store. It may use the store, but must not close
        it. `close` waits for it. An `async def` function runs there, too, in an event loop of
        its own. If the function refers to the store, the store closes only by `close` or at
        exit.

        A shared store asks in any process that has a checker.
        """
    def positions(self) -> Positions:
        """The physical offsets of the log at this moment: its beginning, its end, and what
        survives.
        """
    def metrics(self) -> Metrics:
        """The metrics since the store was opened: append and sync latency, messages per sync,
        dispatch lag and consumer lag.

        >>> with cairnlog.Store.open(directory, flush_mode="sync") as store:
        ...     placed = store.append("orders", b"20 pears")
        ...     store.metrics().sync.count
        1
        """
    def replication_status(self) -> ReplicationStatus:
        """The role of the store in replication, and the lag of its slaves, or its own lag."""
    def promote(self, role: str = "async_master") -> None:
        """Promotes a slave to master, for a failover after the permanent loss of its master.
        From now on the store takes appends.

          role: with "sync_master", appends wait for slaves, and fail until there are enough.
              A store that was promoted to an async master can get this role by a second call

        The next opening needs `role="async_master"` or `role="sync_master"`. Make sure that
        the old master does not restart as a master.
        """
    @property
    def recovery_report(self) -> RecoveryReport:
        """What opening the store found and did."""
    def close(self) -> None:
        """Makes everything durable, stops the threads of the store and releases its lock. Raises
        the error if this fails.

        Later calls raise ClosedError, but messages that you already have stay valid. A second
        `close` returns or raises the same as the first. If Ctrl-C interrupts the wait for the
        disk, the store stays open. Closing does not wait for the stopped leader of a shared
        store: it raises WaitTimeoutError if something could not be made durable.
        """
    def __exit__(self, exception_type: _Type, exception: _Raised, traceback: _Trace, /) -> None: ...

def seconds(given: _Seconds) -> float:
    """Returns the seconds of a number, a timedelta, or a text such as "30s"."""

def timeout_seconds(given: _Seconds) -> float:
    """Returns the seconds of the argument `timeout`, with the errors of the store's methods. A
    negative time counts as 0.
    """

def close_all() -> None:
    """Closes every open store of this process. The package calls it at exit, while Python still
    runs, so that no thread of a store outlives the interpreter.
    """

def watch_forks() -> None:
    """Lets this process call `_uwsgi.before_fork` before each fork that runs no hooks of Python."""

def guard_forks() -> None:
    """Lets each fork of this process run the hooks of Python, also a fork in C."""

def suspend_all() -> None:
    """Closes each idle shared store until its next call. No other thread may use one meanwhile."""

def hold_locks() -> None:
    """Takes the locks of this module before a `fork()`. Otherwise another thread could hold one
    of them in the child, where that thread does not exist.
    """

def release_locks() -> None:
    """Releases these locks after a `fork()`, in the parent."""

def begin_child() -> None:
    """Releases these locks after a `fork()`, in the child."""

def run_tool(
    command_line: Sequence[str],
    *,
    python: str,
    python_arguments: Sequence[str],
    stdin_closed: bool,
    stdout_closed: bool,
) -> NoReturn:
    """Runs the tool, and ends the process with its exit status. To run itself in a child
    process, the tool starts `python` with `python_arguments`.
    """

def set_diagnostics_level(level: int) -> None:
    """Sets the lowest level of diagnostics that the engine makes, as a number of `logging`."""

def print_diagnostics(prints: bool) -> None:
    """Lets the engine print its diagnostics, in a process that must have no thread for logging."""

def next_diagnostics(timeout: float) -> tuple[list[tuple[int, str, str]], int] | None:
    """Waits at most `timeout` seconds for diagnostics. Returns a list of (level, target, text),
    and how many were dropped since the last call. Returns None if `stop_diagnostics` was
    called and nothing is left.
    """

def stop_diagnostics() -> None:
    """From now on, `next_diagnostics` returns what is queued, and does not wait for more."""
