// `make generated` writes this file from tools/bindings/table.py.
package io.cairnlog;

import java.nio.ByteBuffer;
import java.util.Objects;

/** The progress of a consumer group in one queue. */
public final class GroupProgress {
  private final int queueId;
  private final String topic;
  private final long committed;
  private final long minOffset;
  private final long maxOffset;
  private final long lag;

  GroupProgress(ByteBuffer from) {
    queueId = from.getInt();
    topic = Wire.readText(from);
    committed = from.getLong();
    minOffset = from.getLong();
    maxOffset = from.getLong();
    lag = from.getLong();
  }

  /** Returns the queue of the topic. */
  public int queueId() {
    return queueId;
  }

  /** Returns the topic. */
  public String topic() {
    return topic;
  }

  /** Returns the queue offset at which the group resumes. */
  public long committed() {
    return committed;
  }

  /** Returns the queue offset of the queue's first message. */
  public long minOffset() {
    return minOffset;
  }

  /** Returns the queue offset after the queue's last message. */
  public long maxOffset() {
    return maxOffset;
  }

  /**
   * Returns the number of messages that the group has not consumed. Messages that retention has
   * deleted do not count.
   */
  public long lag() {
    return lag;
  }

  @Override
  public boolean equals(Object other) {
    return other instanceof GroupProgress that
        && Objects.equals(queueId, that.queueId)
        && Objects.equals(topic, that.topic)
        && Objects.equals(committed, that.committed)
        && Objects.equals(minOffset, that.minOffset)
        && Objects.equals(maxOffset, that.maxOffset)
        && Objects.equals(lag, that.lag);
  }

  @Override
  public int hashCode() {
    return Objects.hash(queueId, topic, committed, minOffset, maxOffset, lag);
  }

  @Override
  public String toString() {
    return "GroupProgress[topic=" + topic
        + ", queueId=" + queueId
        + ", committed=" + committed
        + ", minOffset=" + minOffset
        + ", maxOffset=" + maxOffset
        + ", lag=" + lag
        + "]";
  }
}
