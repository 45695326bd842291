package io.cairnlog;

import java.time.Duration;
import java.util.Iterator;
import java.util.List;
import java.util.NoSuchElementException;
import java.util.Optional;
import java.util.stream.Stream;

/**
 * Reads the log message by message. For one thread at a time. It need not be closed, unless it has
 * a {@linkplain ScanOptions#name name}.
 *
 * <p>In a {@code for} loop it ends at the last message of the log. Later loops continue with new
 * messages. {@link #next(Duration)} waits for new messages instead. Messages that you have read
 * stay valid.
 *
 * <p>A delayed message appears when it is due, and that of a transaction at its commit. Retries,
 * dead letters and the store's own records appear only if you name their topic.
 */
public final class LogScan implements Iterator<MessageView>, Iterable<MessageView>, AutoCloseable {
  private final RecordSource source;
  private final ReadAhead ahead;

  LogScan(RecordSource source) {
    this.source = source;
    this.ahead = new ReadAhead(source);
  }

  /**
   * Returns the physical offset of the next message, or the end of the log if there is none yet. A
   * new scan with the same options that begins there returns the rest, also in reverse.
   */
  public long offset() {
    return ahead.offset();
  }

  /**
   * Returns the position after the messages that the scan has returned or filtered out, as a short
   * ASCII text that you can save anywhere. A scan that {@linkplain ScanOptions#bookmark begins
   * there} fails if the log before it is no longer the same, as after a restore or a power failure.
   * With {@link ScanOptions#untilTime}, it is before the first later message.
   *
   * @throws CairnException {@link Status#INVALID_ARGUMENT} if the scan is a reverse one
   * @throws StoreClosedException if the scan or its store is closed
   */
  public String bookmark() {
    return source.bookmark(offset());
  }

  /**
   * Saves the position of a scan with a {@linkplain ScanOptions#name name}, and syncs it. The next
   * scan with that name begins after the messages that this one has returned or filtered out. The
   * iterator of a {@link #stream()} takes a message from the scan already in {@code hasNext}.
   *
   * @throws CairnException {@link Status#INVALID_ARGUMENT} if the scan has no name
   * @throws CorruptionException if a repair has cut the log since the scan began, or its file was
   *     deleted
   * @throws StoreClosedException if the scan or its store is closed
   */
  public void commit() {
    source.commit(offset());
  }

  /**
   * Returns the damaged ranges that {@link OnDamage#SKIP} has left out so far, in the order in
   * which the scan has met them. The list is an unmodifiable copy.
   */
  public List<SkippedRange> skipped() {
    return source.skipped();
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
   * @return the message; empty if the time ran out, or the scan has passed its {@link
   *     ScanOptions#until} or {@link ScanOptions#untilTime}
   * @throws CorruptionException if the next record is damaged
   * @throws CairnException {@link Status#INVALID_ARGUMENT} if a reverse scan would wait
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
   * Returns the remaining messages as a sequential stream, which ends at the last message of the
   * log. It moves this scan, and need not be closed. An interrupt does not end it.
   */
  public Stream<MessageView> stream() {
    return stream(Duration.ZERO);
  }

  /**
   * Like {@link #stream()}, but waits for each message. The stream ends when none arrives in time,
   * at the scan's {@link ScanOptions#until} or {@link ScanOptions#untilTime}, or when its thread is
   * interrupted.
   *
   * @param limit the longest time to wait for one message; zero does not wait
   * @throws CairnException {@link Status#INVALID_ARGUMENT} if a reverse scan would wait
   */
  public Stream<MessageView> stream(Duration limit) {
    source.checkMayWait(limit);
    return MessageSpliterator.stream(ahead, limit);
  }

  /** Ends a scan with options, and releases its name without a commit. */
  @Override
  public void close() {
    source.close();
  }

  @Override
  public String toString() {
    return "LogScan[offset=" + offset() + "]";
  }
}
