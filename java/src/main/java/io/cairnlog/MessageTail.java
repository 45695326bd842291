package io.cairnlog;

import java.time.Duration;
import java.util.Iterator;
import java.util.NoSuchElementException;
import java.util.Optional;

/**
 * Reads a queue, or a whole topic, message by message. For one thread at a time, but any thread can
 * close it.
 *
 * <p>In a {@code for} loop it ends at the last message. Later loops continue with new messages.
 * {@link #next(Duration)} waits for new messages instead. Messages that retention has deleted are
 * skipped. Messages that you have read stay valid, and keep their log files mapped while you use
 * them.
 */
public final class MessageTail extends NativeHandle
    implements Iterator<MessageView>, Iterable<MessageView> {
  /** Keeps the store from being garbage collected, which would close it. */
  private final ReadableStore store;

  private final String topic;

  /** Whether this follows all queues of a topic. Then its offsets are physical offsets. */
  private final boolean ofTopic;

  private MessageBatch batch;
  private int index;
  private long nextOffset;

  MessageTail(long tail, ReadableStore store, String topic, int queueId, long from) {
    super(new State(tail, Native::tailRelease, "tail"));
    this.store = store;
    this.topic = topic;
    this.ofTopic = queueId == Message.ANY_QUEUE;
    this.nextOffset = from;
  }

  /**
   * Returns the offset at which to resume after a restart: the one after the last message that was
   * returned. It is a queue offset after {@link ReadableStore#tail}, and a physical offset after
   * {@link ReadableStore#follow(String)}.
   */
  public long offset() {
    if (batch == null) {
      return nextOffset;
    }
    MessageView next = batch.get(index);
    return ofTopic ? next.physicalOffset() : next.queueOffset();
  }

  /** Returns this object at its present position, for use in a {@code for} loop. */
  @Override
  public Iterator<MessageView> iterator() {
    return this;
  }

  /**
   * Returns whether there is another message already.
   *
   * @return false at the end of the queue
   * @throws CorruptionException if the queue points to something that is not its message
   */
  @Override
  public boolean hasNext() {
    return readAhead(0);
  }

  /**
   * Returns the next message.
   *
   * @throws NoSuchElementException at the end of the queue
   */
  @Override
  public MessageView next() {
    if (!hasNext()) {
      throw new NoSuchElementException("the queue ends for now at " + nextOffset);
    }
    return take();
  }

  /**
   * Returns the next message. Waits for it if there is none yet.
   *
   * @param limit the longest time to wait; zero does not wait
   * @return the message; empty if the time ran out
   * @throws CorruptionException if the queue points to something that is not its message
   */
  public Optional<MessageView> next(Duration limit) {
    return Optional.ofNullable(
        Waiting.inSlices(limit, milliseconds -> readAhead(milliseconds) ? take() : null));
  }

  private MessageView take() {
    MessageView message = batch.get(index++);
    if (index == batch.size()) {
      batch = null;
    }
    return message;
  }

  /** Reads the next messages if {@code batch} has none left. Returns false if there are none. */
  private boolean readAhead(long milliseconds) {
    return store.call(opened -> call(tail -> readMore(tail, milliseconds)));
  }

  private boolean readMore(long tail, long milliseconds) {
    if (batch != null) {
      return true;
    }
    MessageBatch read = MessageBatch.take(Native.tailNext(tail, milliseconds));
    nextOffset = read.nextOffset();
    if (read.isEmpty()) {
      read.close();
      return false;
    }
    batch = read;
    index = 0;
    return true;
  }

  @Override
  public String toString() {
    String state = isClosed() ? "closed" : "open";
    return "MessageTail[topic=" + topic + ", offset=" + offset() + ", " + state + "]";
  }
}
