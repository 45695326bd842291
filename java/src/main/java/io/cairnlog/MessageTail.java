package io.cairnlog;

import java.time.Duration;
import java.util.Iterator;
import java.util.List;
import java.util.NoSuchElementException;
import java.util.Optional;
import java.util.stream.Stream;

/**
 * Reads a queue, or a whole topic, message by message. For one thread at a time, but any thread can
 * close it.
 *
 * <p>In a {@code for} loop it ends at the last message. Later loops continue with new messages.
 * {@link #next(Duration)} waits for new messages instead. If messages that it has not returned are
 * gone, it throws a {@link CairnException} with {@link Status#OFFSET_OUT_OF_RANGE}, unless {@link
 * StoreOptions.Builder#strictTail} is off. Messages that you have read stay valid.
 *
 * <p>Close it when you are done. Until then its files stay mapped, and deleted log files keep their
 * disk space.
 */
public final class MessageTail extends NativeHandle
    implements Iterator<MessageView>, Iterable<MessageView> {
  private final String topic;
  private final RecordSource source;
  private final ReadAhead ahead;

  MessageTail(long tail, ReadableStore store, String topic, int queueId, long from) {
    super(new State(tail, Native::tailRelease, "tail"));
    this.topic = topic;
    this.source = new RecordSource(store, this, topic, queueId, from);
    this.ahead = new ReadAhead(source);
  }

  /** Returns a cursor in place of this iterator, which has not been used. */
  MessageCursor toCursor() {
    return new MessageCursor(source, this);
  }

  /**
   * Returns the offset after the last message that was returned. It is a queue offset after {@link
   * ReadableStore#tail}, and a physical offset after {@link ReadableStore#follow(String)}.
   */
  public long offset() {
    return ahead.offset();
  }

  /**
   * Returns the same position as a short ASCII text, which you can save with your results. {@link
   * ReadableStore#follow(String, String, Filter)} resumes there after a restart.
   *
   * @throws CairnException {@link Status#INVALID_ARGUMENT} for the tail of a queue
   * @throws StoreClosedException if the tail or its store is closed
   */
  public String bookmark() {
    return source.bookmark(offset());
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
    return ahead.has();
  }

  /**
   * Returns the next message.
   *
   * @throws NoSuchElementException at the end of the queue
   */
  @Override
  public MessageView next() {
    if (!hasNext()) {
      throw new NoSuchElementException("the queue ends for now at " + offset());
    }
    return ahead.take();
  }

  /**
   * Returns the next message. Waits for it if there is none yet.
   *
   * @param limit the longest time to wait for an append; the wait for its sync has no limit
   * @return the message; empty if the time ran out
   * @throws CorruptionException if the queue points to something that is not its message
   */
  public Optional<MessageView> next(Duration limit) {
    return ahead.next(limit);
  }

  /**
   * Returns the next messages, and waits only for the first one.
   *
   * @param maxMessages how many messages to return at most
   * @param limit the longest time to wait; zero does not wait
   * @return a new list, which is empty if {@link #next(Duration)} would find no message
   * @throws CairnException as {@link #next(Duration)}, if there is no message before the failure
   */
  public List<MessageView> next(int maxMessages, Duration limit) {
    return ahead.next(maxMessages, limit);
  }

  /**
   * Returns the remaining messages as a sequential stream, which ends at the last message. It moves
   * this tail, and closing it closes the tail. An interrupt does not end it.
   */
  public Stream<MessageView> stream() {
    return stream(Duration.ZERO);
  }

  /**
   * Like {@link #stream()}, but waits for each message. The stream ends when none arrives in time,
   * or when its thread is interrupted.
   *
   * @param limit the longest time to wait for one message; zero does not wait
   */
  public Stream<MessageView> stream(Duration limit) {
    return MessageSpliterator.stream(ahead, limit).onClose(this::close);
  }

  /** Closes the tail. A thread that waits in it gets a {@link StoreClosedException}. */
  @Override
  public void close() {
    super.close();
    source.parked.wakeAll();
  }

  @Override
  public String toString() {
    String state = isClosed() ? "closed" : "open";
    return "MessageTail[topic=" + topic + ", offset=" + offset() + ", " + state + "]";
  }
}
