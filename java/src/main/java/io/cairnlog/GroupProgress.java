package io.cairnlog;

import java.nio.ByteBuffer;

/** The progress of a consumer group in one queue. */
public final class GroupProgress {
  private final String topic;
  private final int queueId;
  private final long committed;
  private final long minOffset;
  private final long maxOffset;
  private final long lag;

  /** Reads the fields in the order in which groups.rs writes them. */
  GroupProgress(ByteBuffer from) {
    topic = Wire.readText(from);
    queueId = from.getInt();
    committed = from.getLong();
    minOffset = from.getLong();
    maxOffset = from.getLong();
    lag = from.getLong();
  }

  /** Returns the topic. */
  public String topic() {
    return topic;
  }

  /** Returns the queue of the topic. */
  public int queueId() {
    return queueId;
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
   * Returns how many messages the group has not consumed. Messages that retention has deleted do
   * not count.
   */
  public long lag() {
    return lag;
  }

  @Override
  public String toString() {
    return String.format(
        "GroupProgress[topic=%s, queueId=%s, committed=%s, minOffset=%s, maxOffset=%s, lag=%s]",
        topic, queueId, committed, minOffset, maxOffset, lag);
  }
}
