package io.cairnlog;

import java.nio.ByteBuffer;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.Map;

/** Statistics of a store since it was opened. */
public final class StoreStats {
  private final long messages;
  private final long bytes;
  private final long refused;
  private final long syncs;
  private final long appendLatencyMaxMs;
  private final long delayedDelivered;
  private final long delayedUndeliverable;
  private final long expired;
  private final long[] appendLatencyCounts;
  private final Map<String, Topic> topics;

  StoreStats(byte[] stats) {
    ByteBuffer from = Wire.reader(stats);
    messages = from.getLong();
    bytes = from.getLong();
    refused = from.getLong();
    syncs = from.getLong();
    appendLatencyMaxMs = from.getLong();
    delayedDelivered = from.getLong();
    delayedUndeliverable = from.getLong();
    expired = from.getLong();
    appendLatencyCounts = new long[from.getInt()];
    for (int i = 0; i < appendLatencyCounts.length; i++) {
      appendLatencyCounts[i] = from.getLong();
    }
    Map<String, Topic> read = new LinkedHashMap<>();
    for (int left = from.getInt(); left > 0; left--) {
      read.put(Wire.readText(from), new Topic(from.getLong(), from.getLong()));
    }
    topics = Collections.unmodifiableMap(read);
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

  /** Returns the number of delayed messages that the store has put into their queues. */
  public long delayedDelivered() {
    return delayedDelivered;
  }

  /**
   * Returns the number of delayed messages that the store has given up when they were due, because
   * they can never be put into a queue.
   */
  public long delayedUndeliverable() {
    return delayedUndeliverable;
  }

  /**
   * Returns the number of messages that consumers skipped, because their TTL ({@link
   * Message.Builder#expires}) had expired. Each group counts.
   */
  public long expired() {
    return expired;
  }

  /**
   * Returns the number of appends by duration, including the wait for the sync. The buckets are
   * RocketMQ's: up to 0, 10, 50, 100, 200, 500 ms, 1, 2, 3, 4, 5, 10 s, and longer.
   *
   * @return a copy of the numbers
   */
  public long[] appendLatencyCounts() {
    return appendLatencyCounts.clone();
  }

  /** Returns the statistics of each topic, unmodifiable. */
  public Map<String, Topic> topics() {
    return topics;
  }

  @Override
  public String toString() {
    return String.format(
        "StoreStats[messages=%s, bytes=%s, refused=%s, syncs=%s, topics=%s]",
        messages, bytes, refused, syncs, topics.size());
  }

  /** Statistics of one topic since the store was opened. */
  public static final class Topic {
    private final long messages;
    private final long bytes;

    private Topic(long messages, long bytes) {
      this.messages = messages;
      this.bytes = bytes;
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
      return "Topic[messages=" + messages + ", bytes=" + bytes + "]";
    }
  }
}
