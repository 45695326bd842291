package io.cairnlog;

import java.util.Map;

/** The metrics of a store in JMX, from {@link ReadableStore#registerMetrics}. */
public interface StoreMetricsMXBean {
  /** Returns {@link StoreMetrics#messages()}. */
  long getMessages();

  /** Returns {@link StoreMetrics#bytes()}. */
  long getBytes();

  /** Returns {@link StoreMetrics#refused()}. */
  long getRefused();

  /** Returns {@link StoreMetrics#skippedBytes()}. */
  default long getSkippedBytes() {
    return 0;
  }

  /** Returns {@link StoreMetrics#followerLagBytes()}. */
  default Map<String, Long> getFollowerLagBytes() {
    return Map.of();
  }

  /** Returns {@link StoreMetrics#fenced()}. */
  default boolean isFenced() {
    return false;
  }

  /** Returns {@link StoreMetrics#append()}. */
  @Nullable Distribution getAppend();

  /** Returns {@link StoreMetrics#lockWait()}. */
  @Nullable Distribution getLockWait();

  /** Returns {@link StoreMetrics#sync()}. */
  @Nullable Distribution getSync();

  /** Returns {@link StoreMetrics#groupSize()}. */
  @Nullable Distribution getGroupSize();

  /** Returns {@link StoreMetrics#dispatchLag()}. */
  @Nullable Distribution getDispatchLag();

  /** Returns {@link StoreMetrics#consumerLag()}. */
  @Nullable Distribution getConsumerLag();

  /** How measured values are distributed. Times are in nanoseconds. */
  final class Distribution {
    private final Histogram histogram;

    Distribution(Histogram histogram) {
      this.histogram = histogram;
    }

    /** Returns the number of measured values. */
    public long getCount() {
      return histogram.count();
    }

    /** Returns the median (p50). */
    public long getP50() {
      return histogram.quantile(0.5);
    }

    /** Returns the 99th percentile (p99). */
    public long getP99() {
      return histogram.quantile(0.99);
    }

    /** Returns the highest value. */
    public long getMax() {
      return histogram.max();
    }

    @Override
    public String toString() {
      return histogram.toString();
    }
  }
}
