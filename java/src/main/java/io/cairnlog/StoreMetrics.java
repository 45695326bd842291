package io.cairnlog;

import java.nio.ByteBuffer;
import java.util.Map;

/** The metrics of a store since it was opened. Times are in nanoseconds. */
public final class StoreMetrics {
  private final long messages;
  private final long bytes;
  private final long refused;
  private final long skippedBytes;
  private final boolean fenced;
  private final Map<String, Long> followerLagBytes;
  private final Histogram append;
  private final Histogram lockWait;
  private final Histogram sync;
  private final Histogram groupSize;
  private final Histogram dispatchLag;
  private final Histogram consumerLag;
  private final String text;

  StoreMetrics(byte[] metrics) {
    ByteBuffer from = Wire.reader(metrics);
    messages = from.getLong();
    bytes = from.getLong();
    refused = from.getLong();
    skippedBytes = from.getLong();
    fenced = Wire.readFlag(from);
    followerLagBytes = Wire.readMap(from, ByteBuffer::getLong);
    append = new Histogram(from);
    lockWait = new Histogram(from);
    sync = new Histogram(from);
    groupSize = new Histogram(from);
    dispatchLag = new Histogram(from);
    consumerLag = new Histogram(from);
    text = Wire.readText(from);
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

  /**
   * Returns the damaged bytes that the scans of this store or reader have skipped. Those of other
   * processes do not count.
   */
  public long skippedBytes() {
    return skippedBytes;
  }

  /** Returns the size of the log after the position of each follower, in bytes, by its name. */
  public Map<String, Long> followerLagBytes() {
    return followerLagBytes;
  }

  /** Returns whether the store refuses writes after a {@link CairnStore#failure failure}. */
  public boolean fenced() {
    return fenced;
  }

  /**
   * Returns the append latency of messages, including the wait for a sync. If a store waits for no
   * sync, one append in 16 is measured, and counts for those before it.
   */
  public Histogram append() {
    return append;
  }

  /** Returns the wait time of appends that had to wait for other appends. */
  public Histogram lockWait() {
    return lockWait;
  }

  /** Returns the latency of syncs of the log. */
  public Histogram sync() {
    return sync;
  }

  /** Returns the number of messages that each sync of the log made durable. */
  public Histogram groupSize() {
    return groupSize;
  }

  /** Returns the time from the append of a message until it is dispatched to its queue. */
  public Histogram dispatchLag() {
    return dispatchLag;
  }

  /** Returns the time from the append of a message until its delivery to a consumer of a group. */
  public Histogram consumerLag() {
    return consumerLag;
  }

  /**
   * Returns the metrics in the text format of Prometheus.
   *
   * @param store the label {@code store} of all metrics, because a program can have several stores
   */
  public String toPrometheus(String store) {
    String label = store.replace("\\", "\\\\").replace("\"", "\\\"").replace("\n", "\\n");
    return text.replace("{store=\"\"", "{store=\"" + label + "\"");
  }

  @Override
  public String toString() {
    return String.format(
        "StoreMetrics[messages=%s, bytes=%s, refused=%s, append=%s, sync=%s]",
        messages, bytes, refused, append, sync);
  }
}
