// `make generated` writes this file from tools/bindings/table.py.
package io.cairnlog;

import java.nio.ByteBuffer;
import java.util.Map;

/** Statistics of a store since it was opened. */
public final class StoreStats {
  private final long messages;
  private final long bytes;
  private final long refused;
  private final long syncs;
  private final long appendLatencyMaxMs;
  private final long[] appendLatencyCounts;
  private final long delayedDelivered;
  private final long delayedUndeliverable;
  private final long expired;
  private final Map<String, Topic> topics;

  StoreStats(ByteBuffer from) {
    messages = from.getLong();
    bytes = from.getLong();
    refused = from.getLong();
    syncs = from.getLong();
    appendLatencyMaxMs = from.getLong();
    appendLatencyCounts = Wire.readLongs(from);
    delayedDelivered = from.getLong();
    delayedUndeliverable = from.getLong();
    expired = from.getLong();
    topics = Wire.readMap(from, Topic::new);
  }

  /** Returns the number of appended messages. */
  public long messages() {
    return messages;
  }

  /** Returns the size of their records, in bytes. */
  public long bytes() {
    return bytes;
  }

  /** Returns the number of calls that appended nothing, because they failed. */
  public long refused() {
    return refused;
  }

  /** Returns the number of syncs of log files. */
  public long syncs() {
    return syncs;
  }

  /**
   * Returns the duration of the longest append, in milliseconds. If a message has only a body and
   * waits for nothing, one append in 16 is measured.
   */
  public long appendLatencyMaxMs() {
    return appendLatencyMaxMs;
  }

  /**
   * Returns the number of appends by duration, including the wait for the sync. The buckets are
   * RocketMQ's: up to 0, 10, 50, 100, 200, 500 ms, 1, 2, 3, 4, 5, 10 s, and longer.
   */
  public long[] appendLatencyCounts() {
    return appendLatencyCounts.clone();
  }

  /** Returns the number of delayed messages that the store has put into their queues. */
  public long delayedDelivered() {
    return delayedDelivered;
  }

  /**
   * Returns the number of delayed messages that the store has given up when they were due: they are
   * damaged, retention has deleted them, or their topic or queue cannot exist.
   */
  public long delayedUndeliverable() {
    return delayedUndeliverable;
  }

  /**
   * Returns the number of messages that consumers skipped, because their TTL had passed. Each group
   * counts.
   */
  public long expired() {
    return expired;
  }

  /** Returns the statistics of each topic. */
  public Map<String, Topic> topics() {
    return topics;
  }

  @Override
  public String toString() {
    return "StoreStats[messages=" + messages
        + ", bytes=" + bytes
        + ", refused=" + refused
        + ", syncs=" + syncs
        + ", topics=" + topics.size()
        + "]";
  }

  /** Statistics of one topic since the store was opened. */
  public static final class Topic {
    private final long messages;
    private final long bytes;

    Topic(ByteBuffer from) {
      messages = from.getLong();
      bytes = from.getLong();
    }

    /** Returns the number of appended messages. */
    public long messages() {
      return messages;
    }

    /** Returns the size of their records, in bytes. */
    public long bytes() {
      return bytes;
    }

    @Override
    public String toString() {
      return "Topic[messages=" + messages
          + ", bytes=" + bytes
          + "]";
    }
  }
}
