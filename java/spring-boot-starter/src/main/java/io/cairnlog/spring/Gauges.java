package io.cairnlog.spring;

import io.cairnlog.Backlog;
import io.cairnlog.ListenerState;
import io.cairnlog.OutboxMetrics;
import io.micrometer.core.instrument.Gauge;
import io.micrometer.core.instrument.MeterRegistry;
import io.micrometer.core.instrument.Tags;
import io.micrometer.core.instrument.TimeGauge;
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.TimeUnit;
import java.util.function.Supplier;

/** Registers the gauges. Their value is NaN while the store does not answer. */
final class Gauges {
  /** The gauges of one scrape share a reading. */
  private static final Duration MAX_AGE = Duration.ofSeconds(1);

  private final MeterRegistry registry;
  private final StoreProbe probe;

  Gauges(MeterRegistry registry, StoreProbe probe) {
    this.registry = registry;
    this.probe = probe;
  }

  void addListener(ListenerDefinition listener, ListenerLifecycle lifecycle) {
    Tags tags = Tags.of("topic", listener.topic(), "group", listener.group());
    Supplier<Optional<Backlog>> jobs =
        () -> Optional.ofNullable(probe.read(MAX_AGE).backlogs().get(listener.id()));
    count("cairnlog.jobs", tags.and("state", "ready"), () -> jobs.get().map(Backlog::ready));
    count("cairnlog.jobs", tags.and("state", "running"), () -> jobs.get().map(Backlog::running));
    count(
        "cairnlog.jobs", tags.and("state", "scheduled"), () -> jobs.get().map(Backlog::scheduled));
    count("cairnlog.jobs", tags.and("state", "dead"), () -> jobs.get().map(Backlog::dead));
    age("cairnlog.jobs.oldest.ready", tags, () -> jobs.get().map(Backlog::oldestReadyAge));
    if (listener.isEnabled()) {
      Supplier<Optional<ListenerState>> state = () -> lifecycle.stateOf(listener);
      count("cairnlog.listener.busy", tags, () -> state.get().map(ListenerState::busyThreads));
      age("cairnlog.listener.oldest.call", tags, () -> state.get().map(ListenerState::oldestCall));
    }
  }

  void addOutbox() {
    Supplier<Optional<OutboxMetrics>> rows =
        () -> Optional.ofNullable(probe.read(MAX_AGE).outbox());
    String name = "cairnlog.outbox.rows";
    count(name, Tags.of("state", "waiting"), () -> rows.get().map(OutboxMetrics::waiting));
    count(name, Tags.of("state", "refused"), () -> rows.get().map(OutboxMetrics::refused));
    age("cairnlog.outbox.oldest.row", Tags.empty(), () -> rows.get().map(OutboxMetrics::oldestAge));
  }

  private void count(String name, Tags tags, Supplier<Optional<Long>> value) {
    Gauge.builder(name, () -> value.get().map(Long::doubleValue).orElse(Double.NaN))
        .tags(tags)
        .register(registry);
  }

  private void age(String name, Tags tags, Supplier<Optional<Duration>> value) {
    Supplier<Number> ms = () -> value.get().map(age -> (double) age.toMillis()).orElse(Double.NaN);
    TimeGauge.builder(name, ms, TimeUnit.MILLISECONDS).tags(tags).register(registry);
  }
}
