"""The options of a store, for type checkers."""

import os
from collections.abc import Sequence
from datetime import timedelta
from typing import Literal, TypedDict

type Size = int | str
type Span = int | str | timedelta
type StorePaths = str | os.PathLike[str] | Sequence[str | os.PathLike[str]]


class RocketMqOptions(TypedDict, total=False):
    """The options with their names in RocketMQ."""

    # These are written by `make generated`.
    storePathCommitLog: StorePaths | None
    readOnlyCommitLogStorePaths: StorePaths | None
    mappedFileSizeCommitLog: Size | None
    flushDiskType: Literal["async", "sync"] | None
    syncFlushTimeout: Span | None
    flushIntervalCommitLog: Span | None
    flushCommitLogLeastPages: Size | None
    flushCommitLogThoroughInterval: Span | None
    flushCommitLogTimed: bool | None
    wakeFlushWhenPutMessage: bool | None
    transientStorePoolEnable: bool | None
    transientStorePoolSize: Size | None
    fastFailIfNoBufferInStorePool: bool | None
    commitIntervalCommitLog: Span | None
    commitCommitLogLeastPages: Size | None
    commitCommitLogThoroughInterval: Span | None
    wakeCommitWhenPutMessage: bool | None
    maxMessageSize: Size | None
    osPageCacheBusyTimeOutMills: Span | None
    warmMapedFileEnable: bool | None
    enabledAppendPropCRC: bool | None
    checkCRCOnRecover: bool | None
    mappedFileSizeConsumeQueue: Size | None
    mapperFileSizeBatchConsumeQueue: Size | None
    flushIntervalConsumeQueue: Span | None
    messageIndexEnable: bool | None
    maxHashSlotNum: Size | None
    maxIndexNum: Size | None
    flushConsumerOffsetInterval: Span | None
    readUnCommitted: bool | None
    messageDelayLevel: str | None
    flushDelayOffsetInterval: Span | None
    transactionTimeOut: Span | None
    transactionCheckMax: Size | None
    transactionCheckInterval: Span | None
    fileReservedTime: Span | None
    deleteWhen: str | None
    deleteFileBatchMax: Size | None
    deleteCommitLogFilesInterval: Span | None
    cleanResourceInterval: Span | None
    cleanFileForciblyEnable: bool | None
    diskMaxUsedSpaceRatio: Size | None
    diskSpaceCleanForciblyRatio: Size | None
    diskSpaceWarningLevelRatio: Size | None
    haMasterAddress: str | None
    haListenPort: Size | None
    inSyncReplicas: Size | None
    slaveTimeout: Span | None


class StoreOptions(RocketMqOptions, total=False):
    """All options."""

    # The rest is written by `make generated`.
    create_if_missing: bool | None
    lock_timeout_ms: Span | None
    preset: Literal["none", "jobs"] | None
    shared: bool | None
    commit_log_paths: StorePaths | None
    read_only_commit_log_paths: StorePaths | None
    segment_size_bytes: Size | None
    flush_mode: Literal["async", "sync"] | None
    sync_flush_timeout_ms: Span | None
    flush_interval_ms: Span | None
    flush_least_pages: Size | None
    flush_thorough_interval_ms: Span | None
    flush_timed: bool | None
    wake_flush_when_append: bool | None
    transient_store_pool_enable: bool | None
    transient_store_pool_size: Size | None
    fast_fail_if_no_buffer: bool | None
    commit_interval_ms: Span | None
    commit_least_pages: Size | None
    commit_thorough_interval_ms: Span | None
    wake_commit_when_append: bool | None
    max_message_size_bytes: Size | None
    append_lock: Literal["spin", "mutex", "adaptive"] | None
    page_cache_busy_timeout_ms: Span | None
    warm_mapped_file_enable: bool | None
    reserve_ahead_bytes: Size | None
    sigbus_guard_enable: bool | None
    append_record_crc: bool | None
    append_batch_mark: bool | None
    check_crc_on_recover: bool | None
    check_crc_on_read: bool | None
    reader_spin_us: Size | None
    strict_tail: bool | None
    damage_policy: Literal["refuse", "truncate"] | None
    consume_queue_enable: bool | None
    consume_queue_file_size_bytes: Size | None
    batch_consume_queue_file_size_bytes: Size | None
    max_open_queue_files: Size | None
    flush_consume_queue_interval_ms: Span | None
    message_index_enable: bool | None
    max_hash_slot_num: Size | None
    max_index_num: Size | None
    flush_consumer_offset_interval_ms: Span | None
    read_uncommitted: bool | None
    message_delay_level: str | None
    dedup_window_ms: Span | None
    schedule_enable: bool | None
    flush_delay_offset_interval_ms: Span | None
    transaction_timeout_ms: Span | None
    transaction_check_max: Size | None
    transaction_check_interval_ms: Span | None
    retention_enable: bool | None
    retention_rule: Literal["age", "jobs"] | None
    keep_unconsumed_hours: Span | None
    keep_dead_letters_hours: Span | None
    file_reserved_time_hours: Span | None
    delete_when: str | None
    max_total_bytes: Size | None
    when_full: Literal["delete", "refuse"] | None
    delete_file_batch_max: Size | None
    delete_commit_log_files_interval_ms: Span | None
    clean_resource_interval_ms: Span | None
    clean_file_forcibly_enable: bool | None
    disk_max_used_space_ratio: Size | None
    disk_space_clean_forcibly_ratio: Size | None
    disk_space_warning_ratio: Size | None
    store_host: str | tuple[str, int] | None
    role: Literal["none", "async_master", "sync_master", "slave"] | None
    ha_master_address: str | None
    master_address: str | None
    ha_listen_address: str | None
    ha_listen_port: Size | None
    replication_peers: str | None
    stock_slave_address: str | None
    in_sync_replicas: Size | None
    replica_timeout_ms: Span | None
    cluster_timeout_ms: Span | None
    cluster_lease_ms: Span | None
    producer_group: str | None
    access_key: str | None
    secret_key: str | None
