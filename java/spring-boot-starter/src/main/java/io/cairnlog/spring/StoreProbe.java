package io.cairnlog.spring;

import io.cairnlog.Backlog;
import io.cairnlog.CairnException;
import io.cairnlog.CairnStore;
import io.cairnlog.OutboxMetrics;
import java.sql.SQLException;
import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;

/**
 * Reads the state of the store for the health check and the gauges. It does so on one other thread,
 * because a call waits without a limit if the leader of a shared store is stopped.
 */
final class StoreProbe {
  /**
   * The state at one time.
   *
   * @param error null if the store works
   * @param backlogs by the id of the listener; empty if the store has not answered
   * @param outbox null if there is none, or if the store has not answered
   */
  record Reading(String error, Map<String, Backlog> backlogs, OutboxMetrics outbox) {}

  private record Attempt(FutureTask<Reading> task, long startNanos) {}

  private final CairnStore store;
  private final ListenerLifecycle listeners;
  private final JobOutbox outbox;
  private final Duration timeout;
  private Attempt last;

  StoreProbe(CairnStore store, ListenerLifecycle listeners, JobOutbox outbox, Duration timeout) {
    this.store = store;
    this.listeners = listeners;
    this.outbox = outbox;
    this.timeout = timeout;
  }

  /** Returns a reading that is not older than the given age, or that is under way. */
  Reading read(Duration maxAge) {
    Attempt attempt = attempt(maxAge);
    try {
      long left = attempt.startNanos + timeout.toNanos() - System.nanoTime();
      return attempt.task.get(left, TimeUnit.NANOSECONDS);
    } catch (TimeoutException late) {
      String who = hasOutbox() ? "the store or the database of its outbox" : "the store";
      return failed(who + " has not answered for " + timeout.toMillis() + " ms");
    } catch (ExecutionException failure) {
      return failed(failure.getCause().toString());
    } catch (InterruptedException interrupted) {
      Thread.currentThread().interrupt();
      return failed(interrupted.toString());
    }
  }

  boolean hasOutbox() {
    return outbox != null && outbox.isExpected();
  }

  private static Reading failed(String error) {
    return new Reading(error, Map.of(), null);
  }

  private synchronized Attempt attempt(Duration maxAge) {
    long now = System.nanoTime();
    if (last == null || last.task.isDone() && now - last.startNanos >= maxAge.toNanos()) {
      Attempt next = new Attempt(new FutureTask<>(this::readNow), now);
      Thread thread = new Thread(next.task, "cairnlog-probe");
      thread.setDaemon(true);
      thread.start();
      last = next;
    }
    return last;
  }

  private Reading readNow() throws SQLException {
    Optional<CairnException> error = store.failure().or(store::dispatchError);
    Map<String, Backlog> backlogs = new HashMap<>();
    for (ListenerDefinition listener : listeners.definitions()) {
      backlogs.put(listener.id(), store.groups().backlog(listener.group(), listener.topic()));
    }
    OutboxMetrics rows = outbox == null ? null : outbox.metrics().orElse(null);
    return new Reading(error.map(CairnException::toString).orElse(null), backlogs, rows);
  }
}
