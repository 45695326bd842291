package io.cairnlog;

/**
 * The positions of the log, as physical offsets. {@link #durableOffset()} is never above {@link
 * #committedOffset()}, and that never above {@link #maxOffset()}.
 */
public final class StorePositions {
  private final long minOffset;
  private final long durableOffset;
  private final long committedOffset;
  private final long maxOffset;

  StorePositions(long[] positions) {
    minOffset = positions[0];
    durableOffset = positions[1];
    committedOffset = positions[2];
    maxOffset = positions[3];
  }

  /** Returns the physical offset at which the log begins. */
  public long minOffset() {
    return minOffset;
  }

  /**
   * Returns the physical offset before which everything is synced to the device, and survives a
   * power failure.
   */
  public long durableOffset() {
    return durableOffset;
  }

  /**
   * Returns the physical offset before which everything is in the page cache, and survives a crash
   * of the process.
   */
  public long committedOffset() {
    return committedOffset;
  }

  /** Returns the physical offset at which the log ends. */
  public long maxOffset() {
    return maxOffset;
  }

  @Override
  public String toString() {
    return String.format(
        "StorePositions[min=%s, durable=%s, committed=%s, max=%s]",
        minOffset, durableOffset, committedOffset, maxOffset);
  }
}
