package io.cairnlog;

import java.time.Duration;
import java.util.Iterator;
import java.util.NoSuchElementException;
import java.util.Optional;

/**
 * Reads the log message by message. For one thread at a time. It need not be closed.
 *
 * <p>In a {@code for} loop it ends at the last message of the log. Later loops continue with new
 * messages. {@link #next(Duration)} waits for new messages instead. Messages that you have read
 * stay valid, and keep their log files mapped while you use them.
 */
public final class LogScan implements Iterator<MessageView>, Iterable<MessageView> {
  private static final int MAX_MESSAGES = 256;
  private static final int MAX_BYTES = 1 << 20;

  private final ReadableStore store;
  private MessageBatch batch;
  private int index;
  private long nextOffset;

  LogScan(ReadableStore store, long from) {
    this.store = store;
    this.nextOffset = from;
  }

  /**
   * Returns the physical offset at which to resume after a restart: that of the next message, or
   * the end of the log if there is none yet.
   */
  public long offset() {
    return batch != null && index < batch.size() ? batch.get(index).physicalOffset() : nextOffset;
  }

  /** Returns this object at its present position, for use in a {@code for} loop. */
  @Override
  public Iterator<MessageView> iterator() {
    return this;
  }

  /**
   * Returns whether there is another message already.
   *
   * @return false at the end of the log
   * @throws CorruptionException if the next record is damaged
   */
  @Override
  public boolean hasNext() {
    if (batch != null && index < batch.size()) {
      return true;
    }
    batch = null;
    MessageBatch read = store.readLog(nextOffset, MAX_MESSAGES, MAX_BYTES);
    nextOffset = read.nextOffset();
    if (read.isEmpty()) {
      read.close();
      return false;
    }
    batch = read;
    index = 0;
    return true;
  }

  /**
   * Returns the next message.
   *
   * @throws NoSuchElementException at the end of the log
   */
  @Override
  public MessageView next() {
    if (!hasNext()) {
      throw new NoSuchElementException("the readable end of the log is at " + nextOffset);
    }
    return batch.get(index++);
  }

  /**
   * Returns the next message. Waits for it if there is none yet.
   *
   * @param limit the longest time to wait; zero does not wait
   * @return the message; empty if the time ran out
   * @throws CorruptionException if the next record is damaged
   */
  public Optional<MessageView> next(Duration limit) {
    MessageView found =
        Waiting.inSlices(
            limit,
            milliseconds -> {
              boolean there = hasNext() || store.isReadable(nextOffset, milliseconds) && hasNext();
              return there ? next() : null;
            });
    return Optional.ofNullable(found);
  }

  @Override
  public String toString() {
    return "LogScan[offset=" + offset() + "]";
  }
}
