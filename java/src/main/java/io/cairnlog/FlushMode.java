package io.cairnlog;

/** When an append returns. */
public enum FlushMode {
  /**
   * When the record is in the page cache. It then survives a crash of the process, and after the
   * next flush also a power failure. RocketMQ's {@code ASYNC_FLUSH}.
   */
  ASYNC,
  /**
   * When the record is synced to the device. It then survives a power failure. RocketMQ's {@code
   * SYNC_FLUSH}.
   */
  SYNC
}
