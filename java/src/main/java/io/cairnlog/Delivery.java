package io.cairnlog;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.time.Duration;

/**
 * A message that a consumer got. It stays valid, and keeps its log file mapped, while you use it.
 */
public final class Delivery {
  private final Consumer consumer;
  private final MessageBatch batch;
  private final int index;
  private final String topic;
  private final int reconsumeTimes;

  Delivery(
      Consumer consumer, MessageBatch batch, int index, String topic, int reconsumeTimes) {
    this.consumer = consumer;
    this.batch = batch;
    this.index = index;
    this.topic = topic;
    this.reconsumeTimes = reconsumeTimes;
  }

  Consumer consumer() {
    return consumer;
  }

  MessageBatch batch() {
    return batch;
  }

  int index() {
    return index;
  }

  /** Returns the message. If it failed before, its own topic is the group's retry topic. */
  public MessageView message() {
    return batch.get(index);
  }

  /** Returns the topic to which the message was first appended. */
  public String topic() {
    return topic;
  }

  /**
   * Returns the id of the message, which is the same for each try. If your program must not do the
   * same work twice, note it, and skip messages whose id you have noted.
   */
  public String id() {
    return new String(batch.call(given -> Native.batchDeliveryId(given, index)), UTF_8);
  }

  /** Returns how often the message failed before. */
  public int reconsumeTimes() {
    return reconsumeTimes;
  }

  /**
   * Keeps the message in hand for this time from now on, in place of the time that is left of
   * {@link ConsumerOptions.Builder#consumeTimeout}. Call it again as often as you like. A message
   * without a time limit still has none.
   *
   * @param time at least zero
   * @return false if the consumer no longer has the message in hand
   * @throws CairnException {@link Status#INVALID_ARGUMENT} if {@code time} is negative
   */
  public boolean extend(Duration time) {
    return consumer.extend(this, time.toMillis());
  }

  /**
   * Notes why this try fails. Call it before you ask for a retry. An exception of a listener is
   * noted without this call.
   *
   * @param text the retry or the dead letter has its first 1024 bytes, as the property {@code
   *     CAIRN_ERROR}
   */
  public void noteError(String text) {
    byte[] bytes = text.getBytes(UTF_8);
    batch.call(
        given -> {
          Native.batchNoteError(given, index, bytes);
          return true;
        });
  }

  @Override
  public String toString() {
    return "Delivery[topic=" + topic + ", message=" + message() + "]";
  }
}
