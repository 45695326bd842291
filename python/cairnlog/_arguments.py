"""The types of arguments that several methods have in common, for type checkers."""

import os
from collections.abc import Buffer, Callable, Coroutine, Iterable, Mapping, Sequence
from datetime import datetime, timedelta
from typing import Any, Literal, TypedDict

from ._native import Filter, RecoveryProgress, TransactionCheck
from .transaction import TransactionAnswer

# A TypedDict is a mapping for type checkers, and no dict.
type Body = Buffer | str | Mapping[str, Any] | list[Any]
type Sql = tuple[str, tuple[int | str | bytes, ...]]
type Size = int | str
type Seconds = float | str | timedelta
type Moment = int | datetime
type StorePath = str | os.PathLike[str]
type StorePaths = StorePath | Sequence[StorePath]
type ProgressListener = Callable[[RecoveryProgress], object] | None
type FilterOrTags = Filter | str | None
type Topics = str | Iterable[str] | Mapping[str, Filter] | Mapping[str, FilterOrTags]
type Answer = TransactionAnswer | None
type TransactionChecker = Callable[[TransactionCheck], Answer | Coroutine[Any, Any, Answer]]


class RareFieldsOfPack(TypedDict, total=False):
    """Fields of a message that most programs do not set, without its compression."""

    flag: int
    sys_flag: int
    born_timestamp_ms: Moment | None
    born_host: tuple[str, int] | None
    reconsume_times: int
    prepared_transaction_offset: int
    delay_level: int
    delay: Seconds | None
    deliver_at: Moment | None
    unique_key: str | None
    unique: Literal["window", "until_finished"]
    debounce_key: str | None
    expires: Seconds | None
    priority: int


class RareFields(RareFieldsOfPack, total=False):
    """Fields of a message that most programs do not set."""

    compression: Literal["lz4", "zstd"] | None


class MessageFields(RareFields, total=False):
    """The fields of a message, besides its topic and its body."""

    queue_id: int | None
    tag: str | None
    keys: Iterable[str] | None
    properties: Mapping[str, str] | None


class ConsumerOptions(TypedDict, total=False):
    """The options of a consumer, besides its topics."""

    # The rest is written by `make generated`.
    mode: Literal["clustering", "broadcasting"]
    order: Literal["concurrent", "orderly"]
    start_from: Literal["auto", "last", "first"] | Moment
    replaces: str
    continues: str
    competing: bool
    forget_filter: str
    max_per_poll: int
    prefetch: int
    max_in_hand: int
    max_in_flight: int
    max_per_second: int
    group_max_in_flight: int
    key_max_in_flight: int
    topic_key_max_in_flight: str
    group_rate: str | None
    consume_timeout_ms: int | str | timedelta
    auto_extend: bool
    max_crashes: int
    max_reconsume_times: int
    retry_delays: Sequence[str | Seconds]
    retry_jitter_per_cent: int
    suspend_queue_ms: int | str | timedelta
    result_ttl_ms: int | str | timedelta
