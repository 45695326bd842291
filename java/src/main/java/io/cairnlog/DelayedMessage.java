package io.cairnlog;

import java.nio.ByteBuffer;
import java.time.Instant;
import java.util.Optional;

/** A scheduled message, and when and where it will be delivered. */
public final class DelayedMessage {
  private final Instant deliverAt;
  private final String topic;
  private final int queueId;
  private final String every;
  private final MessageView message;

  /** Reads the fields in the order in which delays.rs writes them. */
  DelayedMessage(MessageView message, ByteBuffer from) {
    this.message = message;
    deliverAt = Instant.ofEpochMilli(from.getLong());
    topic = Wire.readText(from);
    queueId = from.getInt();
    every = Wire.readOptionalText(from);
  }

  /** Returns when consumers get the message. */
  public Instant deliverAt() {
    return deliverAt;
  }

  /** Returns the topic to which the message will go. */
  public String topic() {
    return topic;
  }

  /** Returns the queue of the topic. */
  public int queueId() {
    return queueId;
  }

  /**
   * Returns the schedule of a recurring job from {@link CairnStore#every}. Empty for any other
   * message.
   */
  public Optional<String> every() {
    return Optional.ofNullable(every);
  }

  /** Returns the message as it is stored until delivery. Its own topic is one of RocketMQ's. */
  public MessageView message() {
    return message;
  }

  @Override
  public String toString() {
    return String.format(
        "DelayedMessage[topic=%s, queueId=%s, deliverAt=%s]", topic, queueId, deliverAt);
  }
}
