package io.cairnlog.spring;

import io.cairnlog.Message;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.function.Supplier;
import org.apache.commons.logging.Log;
import org.apache.commons.logging.LogFactory;
import org.springframework.core.PriorityOrdered;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.util.function.SingletonSupplier;

/** Keeps a job that goes directly to the store behind the committed rows of its topic. */
final class RowOrder {
  private static final Log LOG = LogFactory.getLog(CairnTemplate.class);

  /** Threads that wait can hold all connections of the pool, while the relay needs one. */
  private static final Duration PAUSE_AFTER_TIMEOUT = Duration.ofMinutes(1);

  /** Returns a future that completes when the rows that are committed now are in the store. */
  private final Supplier<CompletableFuture<Void>> pass;

  private final Duration longestWait;
  private final boolean hasOneConnection;

  /** For each topic, the pass for the last rows of this process. It begins when a job needs it. */
  private final Map<String, Supplier<CompletableFuture<Void>>> passes = new ConcurrentHashMap<>();

  private volatile long pauseEndNanos = System.nanoTime();

  RowOrder(Supplier<CompletableFuture<Void>> pass, Duration longestWait, boolean hasOneConnection) {
    this.pass = pass;
    this.longestWait = longestWait;
    this.hasOneConnection = hasOneConnection;
  }

  /** Notes rows of the current transaction. */
  void add(List<Message> rows) {
    TransactionSynchronizationManager.registerSynchronization(new NotesCommit(rows));
  }

  void awaitRowsBefore(List<Message> jobs) {
    if (hasOneConnection && !TransactionSynchronizationManager.getResourceMap().isEmpty()) {
      // The relay would wait for the connection of this thread.
      return;
    }
    for (Message job : jobs) {
      Supplier<CompletableFuture<Void>> needed = passes.get(job.topic());
      if (needed != null && System.nanoTime() - pauseEndNanos >= 0) {
        await(needed);
        passes.remove(job.topic(), needed);
      }
    }
  }

  private void await(Supplier<CompletableFuture<Void>> needed) {
    try {
      needed
          .get()
          .copy()
          .orTimeout(longestWait.toMillis(), TimeUnit.MILLISECONDS)
          .exceptionally(this::pause)
          .join();
    } catch (RejectedExecutionException closed) {
      LOG.debug("the rows wait for another relay", closed);
    }
  }

  private Void pause(Throwable failure) {
    pauseEndNanos = System.nanoTime() + PAUSE_AFTER_TIMEOUT.toNanos();
    LOG.warn("the relay is late, so for a minute jobs can pass those in the outbox: " + failure);
    return null;
  }

  /** It comes before the application's callbacks, which can append. */
  private final class NotesCommit implements TransactionSynchronization, PriorityOrdered {
    private final List<Message> rows;

    NotesCommit(List<Message> rows) {
      this.rows = rows;
    }

    @Override
    public int getOrder() {
      return HIGHEST_PRECEDENCE;
    }

    @Override
    public void afterCommit() {
      Supplier<CompletableFuture<Void>> shared = SingletonSupplier.of(pass);
      rows.forEach(row -> passes.put(row.topic(), shared));
    }
  }
}
