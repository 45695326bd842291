package io.cairnlog;

import java.nio.ByteBuffer;

/**
 * The distribution of measured values.
 *
 * <p>A value is known by its bucket, which is at most a quarter wide. So {@link #quantile} can be
 * up to a quarter too high, and {@link #sum} an eighth off.
 */
public final class Histogram {
  private final long sum;
  private final long max;
  private final long[] limits;
  private final long[] counts;

  Histogram(ByteBuffer from) {
    sum = from.getLong();
    max = from.getLong();
    limits = new long[from.getInt()];
    counts = new long[limits.length];
    for (int i = 0; i < limits.length; i++) {
      limits[i] = from.getLong();
      counts[i] = from.getLong();
    }
  }

  /** Returns the number of measured values. */
  public long count() {
    long all = 0;
    for (long count : counts) {
      all += count;
    }
    return all;
  }

  /** Returns the sum of the measured values. */
  public long sum() {
    return sum;
  }

  /** Returns the highest measured value. */
  public long max() {
    return max;
  }

  /**
   * Returns the value that a share of all values does not exceed.
   *
   * @param share for example 0.99 for the p99
   * @return 0 if nothing was measured
   */
  public long quantile(double share) {
    double wanted = Math.max(1, Math.ceil(count() * share));
    long counted = 0;
    for (int i = 0; i < limits.length; i++) {
      counted += counts[i];
      if (counted >= wanted) {
        return Math.min(limits[i], max);
      }
    }
    return max;
  }

  @Override
  public String toString() {
    return String.format(
        "Histogram[count=%s, median=%s, p99=%s, max=%s]",
        count(), quantile(0.5), quantile(0.99), max);
  }
}
