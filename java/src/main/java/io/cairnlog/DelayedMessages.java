package io.cairnlog;

import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;

/**
 * The scheduled messages: those with a delivery time or a delay level.
 *
 * <p>It keeps its log files mapped until you close it or it is garbage collected.
 */
public final class DelayedMessages implements AutoCloseable {
  private final MessageBatch messages;
  private final long count;
  private final List<DelayedMessage> first;

  /** Takes over the batch, and reads the data that delays.rs writes after its messages. */
  DelayedMessages(byte[] given) {
    ByteBuffer described = Wire.reader(given);
    messages = MessageBatch.take(described);
    count = described.getLong();
    List<DelayedMessage> delays = new ArrayList<>(messages.size());
    for (MessageView message : messages) {
      delays.add(new DelayedMessage(message, described));
    }
    first = Collections.unmodifiableList(delays);
  }

  /** Returns how many messages match, also those after the limit. */
  public long count() {
    return count;
  }

  /** Returns the messages that are delivered first, sorted by time, unmodifiable. */
  public List<DelayedMessage> first() {
    return first;
  }

  /** Frees the messages. */
  @Override
  public void close() {
    messages.close();
  }

  @Override
  public String toString() {
    return String.format("DelayedMessages[count=%s, first=%s]", count, first);
  }
}
