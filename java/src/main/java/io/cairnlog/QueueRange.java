package io.cairnlog;

/** The queue offsets at which a queue begins and ends. */
public final class QueueRange {
  private final long first;
  private final long next;

  QueueRange(long[] bounds) {
    first = bounds[0];
    next = bounds[1];
  }

  /** Returns the queue offset of the first message. */
  public long first() {
    return first;
  }

  /** Returns the queue offset after the last message. */
  public long next() {
    return next;
  }

  @Override
  public boolean equals(Object other) {
    return other instanceof QueueRange that && that.first == first && that.next == next;
  }

  @Override
  public int hashCode() {
    return 31 * Long.hashCode(first) + Long.hashCode(next);
  }

  @Override
  public String toString() {
    return "QueueRange[first=" + first + ", next=" + next + "]";
  }
}
