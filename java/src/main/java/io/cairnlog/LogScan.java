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
 * stay valid.
 *
 * <p>The whole log has more than consumers see. A delayed message appears when it is appended, and
 * again when it is due. The message of a transaction appears at its beginning, at each question to
 * the checker, and at its commit. The store's own messages appear, too.
 */
public final class LogScan implements Iterator<MessageView>, Iterable<MessageView> {
  private final ReadAhead ahead;

  LogScan(RecordSource source) {
    ahead = new ReadAhead(source);
  }

  /**
   * Returns the physical offset at which to resume after a restart: that of the next message, or
   * the end of the log if there is none yet.
   */
  public long offset() {
    return ahead.offset();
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
    return ahead.has();
  }

  /**
   * Returns the next message.
   *
   * @throws NoSuchElementException at the end of the log
   */
  @Override
  public MessageView next() {
    if (!hasNext()) {
      throw new NoSuchElementException("the readable end of the log is at " + offset());
    }
    return ahead.take();
  }

  /**
   * Returns the next message. Waits for it if there is none yet.
   *
   * @param limit the longest time to wait; zero does not wait
   * @return the message; empty if the time ran out
   * @throws CorruptionException if the next record is damaged
   */
  public Optional<MessageView> next(Duration limit) {
    return ahead.next(limit);
  }

  @Override
  public String toString() {
    return "LogScan[offset=" + offset() + "]";
  }
}
