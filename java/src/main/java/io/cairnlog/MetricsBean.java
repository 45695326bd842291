package io.cairnlog;

import java.lang.management.ManagementFactory;
import java.util.Map;
import java.util.function.Function;
import javax.management.JMException;
import javax.management.ObjectName;

/** Shows the metrics of a store in JMX. */
final class MetricsBean implements StoreMetricsMXBean {
  private final ReadableStore store;

  private MetricsBean(ReadableStore store) {
    this.store = store;
  }

  /** Registers the metrics of a store. The result ends that. */
  static Runnable register(ReadableStore store, String name) {
    try {
      ObjectName known = new ObjectName("io.cairnlog:type=Store,name=" + ObjectName.quote(name));
      ManagementFactory.getPlatformMBeanServer().registerMBean(new MetricsBean(store), known);
      return () -> unregister(known);
    } catch (JMException failed) {
      throw new IllegalArgumentException("JMX refuses the name " + name, failed);
    }
  }

  private static void unregister(ObjectName name) {
    try {
      ManagementFactory.getPlatformMBeanServer().unregisterMBean(name);
    } catch (JMException gone) {
      // The program has unregistered it already.
    }
  }

  private long number(Function<StoreMetrics, Long> value) {
    StoreMetrics metrics = store.metrics();
    return metrics == null ? 0 : value.apply(metrics);
  }

  private Distribution distribution(Function<StoreMetrics, Histogram> histogram) {
    StoreMetrics metrics = store.metrics();
    return metrics == null ? null : new Distribution(histogram.apply(metrics));
  }

  @Override
  public long getMessages() {
    return number(StoreMetrics::messages);
  }

  @Override
  public long getBytes() {
    return number(StoreMetrics::bytes);
  }

  @Override
  public long getRefused() {
    return number(StoreMetrics::refused);
  }

  @Override
  public long getSkippedBytes() {
    return number(StoreMetrics::skippedBytes);
  }

  @Override
  public Map<String, Long> getFollowerLagBytes() {
    StoreMetrics metrics = store.metrics();
    return metrics == null ? Map.of() : metrics.followerLagBytes();
  }

  @Override
  public boolean isFenced() {
    return number(metrics -> metrics.fenced() ? 1L : 0L) == 1;
  }

  @Override
  public Distribution getAppend() {
    return distribution(StoreMetrics::append);
  }

  @Override
  public Distribution getLockWait() {
    return distribution(StoreMetrics::lockWait);
  }

  @Override
  public Distribution getSync() {
    return distribution(StoreMetrics::sync);
  }

  @Override
  public Distribution getGroupSize() {
    return distribution(StoreMetrics::groupSize);
  }

  @Override
  public Distribution getDispatchLag() {
    return distribution(StoreMetrics::dispatchLag);
  }

  @Override
  public Distribution getConsumerLag() {
    return distribution(StoreMetrics::consumerLag);
  }
}
