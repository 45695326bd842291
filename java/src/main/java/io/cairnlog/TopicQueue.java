package io.cairnlog;

/** A queue of a topic. */
public final class TopicQueue {
  private final String topic;
  private final int queueId;

  TopicQueue(String topic, int queueId) {
    this.topic = topic;
    this.queueId = queueId;
  }

  /** Returns the topic. */
  public String topic() {
    return topic;
  }

  /** Returns the queue of the topic. */
  public int queueId() {
    return queueId;
  }

  @Override
  public boolean equals(Object other) {
    return other instanceof TopicQueue that && that.topic.equals(topic) && that.queueId == queueId;
  }

  @Override
  public int hashCode() {
    return 31 * topic.hashCode() + queueId;
  }

  @Override
  public String toString() {
    return "TopicQueue[topic=" + topic + ", queueId=" + queueId + "]";
  }
}
