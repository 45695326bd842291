package io.cairnlog;

import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Iterator;
import java.util.List;

/**
 * Messages that were read together.
 *
 * <p>A batch keeps its log files mapped until you close it or it is garbage collected. A buffer
 * from {@link MessageView#bodyBuffer()} keeps its own file mapped.
 */
public final class MessageBatch extends NativeHandle implements Iterable<MessageView> {
  private final List<MessageView> messages;
  private final ReadOutcome outcome;
  private final long nextOffset;
  private final long minOffset;
  private final long maxOffset;

  private MessageBatch(State state, ByteBuffer described) {
    super(state);
    outcome = ReadOutcome.fromCode(described.getInt());
    nextOffset = described.getLong();
    minOffset = described.getLong();
    maxOffset = described.getLong();
    int count = described.getInt();
    List<MessageView> read = new ArrayList<>(count);
    for (int index = 0; index < count; index++) {
      read.add(new MessageView(this, index, described));
    }
    messages = Collections.unmodifiableList(read);
  }

  /** Takes over a batch from reading.rs: its handle, the result of the read, and the messages. */
  static MessageBatch take(byte[] given) {
    return take(Wire.reader(given));
  }

  /** Takes over a batch. Does not read the data after its messages. */
  static MessageBatch take(ByteBuffer described) {
    return new MessageBatch(
        new State(described.getLong(), Native::batchRelease, "batch"), described);
  }

  /**
   * Returns what the read found. To find nothing is not an error.
   *
   * <p>Reading the log gives {@link ReadOutcome#FOUND} or {@link ReadOutcome#END_OF_LOG}, a search
   * by key {@link ReadOutcome#FOUND} or {@link ReadOutcome#NO_MATCHED_MESSAGE}.
   */
  public ReadOutcome outcome() {
    return outcome;
  }

  /** Returns the messages in the order of the queue or the log, unmodifiable. */
  public List<MessageView> messages() {
    return messages;
  }

  /** Returns the number of messages. */
  public int size() {
    return messages.size();
  }

  /** Returns whether the batch has no messages. */
  public boolean isEmpty() {
    return messages.isEmpty();
  }

  /**
   * Returns a message of the batch.
   *
   * @param index its index in the batch, from 0
   */
  public MessageView get(int index) {
    return messages.get(index);
  }

  /**
   * Returns where to continue reading: a queue offset, or a physical offset after reading the log.
   * -1 after a search by key.
   */
  public long nextOffset() {
    return nextOffset;
  }

  /**
   * Returns where the queue or the log began when it was read: a queue offset, or a physical offset
   * after reading the log. -1 after a search by key.
   */
  public long minOffset() {
    return minOffset;
  }

  /**
   * Returns where the queue or the log ended when it was read: a queue offset, or a physical offset
   * after reading the log. -1 after a search by key.
   */
  public long maxOffset() {
    return maxOffset;
  }

  /** Returns an iterator over the messages, for one thread. */
  @Override
  public Iterator<MessageView> iterator() {
    return messages.iterator();
  }

  byte[] copyBody(int index) {
    return call(batch -> Native.batchBody(batch, index));
  }

  byte[] copyContent(int index) {
    return call(batch -> Native.batchContent(batch, index));
  }

  ByteBuffer showBody(int index) {
    long pin = call(batch -> Native.batchPin(batch, index));
    State state = new State(pin, Native::pinRelease, "buffer");
    ByteBuffer root;
    try {
      root = Native.pinBuffer(pin);
    } catch (Throwable failure) {
      state.run();
      throw failure;
    }
    // Each view of a direct buffer refers to the buffer from which it was made. So the root is
    // garbage collected last, and the cleaner releases the pin only then.
    CLEANER.register(root, state);
    return root.asReadOnlyBuffer();
  }

  @Override
  public String toString() {
    return String.format(
        "MessageBatch[outcome=%s, size=%s, nextOffset=%s]", outcome, size(), nextOffset);
  }
}
