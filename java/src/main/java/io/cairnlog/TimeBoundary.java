package io.cairnlog;

/** Which message {@link ReadableStore#offsetAtTime} finds. */
public enum TimeBoundary {
  /**
   * The first one stored in the millisecond of the time, or later. If there is none, the end of the
   * queue.
   */
  LOWER,
  /**
   * The last one stored in the millisecond of the time, or earlier. If there is none, the first
   * message.
   */
  UPPER
}
