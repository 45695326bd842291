package io.cairnlog.spring;

import io.cairnlog.Backlog;
import io.cairnlog.ListenerState;
import java.time.Duration;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Optional;

/** The health of the store and its listeners, without the types that differ in Boot 3 and 4. */
record HealthReport(String status, Map<String, Object> details) {
  static HealthReport of(StoreProbe probe, ListenerLifecycle lifecycle) {
    StoreProbe.Reading reading = probe.read(Duration.ZERO);
    boolean isWorking = lifecycle.isRunning();
    Map<String, Object> listeners = new LinkedHashMap<>();
    for (ListenerDefinition listener : lifecycle.definitions()) {
      Optional<ListenerState> state = lifecycle.stateOf(listener).filter(one -> !one.stopped());
      isWorking &= state.isPresent() || !listener.isEnabled();
      Backlog backlog = reading.backlogs().get(listener.id());
      listeners.put(listener.id(), describe(listener, state, backlog));
    }
    Map<String, Object> details = new LinkedHashMap<>(Map.of("listeners", listeners));
    if (reading.outbox() != null) {
      long waiting = reading.outbox().waiting();
      details.put("outbox", Map.of("waiting", waiting, "refused", reading.outbox().refused()));
    }
    if (reading.error() != null) {
      details.put("error", reading.error());
      return new HealthReport("DOWN", details);
    }
    return new HealthReport(isWorking ? "UP" : "OUT_OF_SERVICE", details);
  }

  private static String describe(
      ListenerDefinition listener, Optional<ListenerState> state, Backlog backlog) {
    if (state.isEmpty()) {
      return listener.isEnabled() ? "stopped" : "disabled";
    }
    return backlog != null && backlog.paused() ? "paused" : "running";
  }
}
