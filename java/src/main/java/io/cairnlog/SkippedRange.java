package io.cairnlog;

/** A damaged part of one log file, which a scan has left out. */
public final class SkippedRange {
  private final long beginOffset;
  private final long endOffset;

  SkippedRange(long beginOffset, long endOffset) {
    this.beginOffset = beginOffset;
    this.endOffset = endOffset;
  }

  /** Returns the physical offset of its first byte. */
  public long beginOffset() {
    return beginOffset;
  }

  /** Returns the physical offset after its last byte. */
  public long endOffset() {
    return endOffset;
  }

  @Override
  public boolean equals(Object other) {
    return other instanceof SkippedRange that
        && that.beginOffset == beginOffset
        && that.endOffset == endOffset;
  }

  @Override
  public int hashCode() {
    return 31 * Long.hashCode(beginOffset) + Long.hashCode(endOffset);
  }

  @Override
  public String toString() {
    return "SkippedRange[beginOffset=" + beginOffset + ", endOffset=" + endOffset + "]";
  }
}
