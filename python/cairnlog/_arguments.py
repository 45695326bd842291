"""The types of arguments that several methods have in common, for type checkers."""

from __future__ import annotations

import os
from collections.abc import Callable, Coroutine, Iterable, Mapping, Sequence
from datetime import datetime, timedelta
from typing import Any, Literal, TypeAlias, TypedDict

from ._native import Filter, RecoveryProgress, TransactionCheck
from .transaction import TransactionAnswer

Size: TypeAlias = int | str
Seconds: TypeAlias = float | str | timedelta
Moment: TypeAlias = int | datetime
StorePath: TypeAlias = str | os.PathLike[str]
StorePaths: TypeAlias = StorePath | Sequence[StorePath]
ProgressListener: TypeAlias = Callable[[RecoveryProgress], object] | None
FilterOrTags: TypeAlias = Filter | str | None
Topics: TypeAlias = str | Iterable[str] | Mapping[str, Filter] | Mapping[str, FilterOrTags]
Answer: TypeAlias = TransactionAnswer | None
TransactionChecker: TypeAlias = Callable[[TransactionCheck], Answer | Coroutine[Any, Any, Answer]]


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
