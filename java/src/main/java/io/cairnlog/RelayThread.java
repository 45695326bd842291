package io.cairnlog;

import io.cairnlog.OutboxTable.Course;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;

/** Relays the rows of an outbox, until it is stopped or its store is closed. */
final class RelayThread {
  private static final long SHORTEST_PAUSE_MS = 5;
  private static final long LAST_PASS_MS = 5000;
  /** A broker syncs every 10 seconds. Without a wait for that, a job would be appended again. */
  private static final long LAST_PASS_ON_CLUSTER_MS = 30_000;
  /** The same failure is logged again after so many passes. */
  private static final int QUIET_FAILURES = 60;

  private static final Set<RelayThread> ON_CLUSTERS = ConcurrentHashMap.newKeySet();

  /** Gives the engine's outbox for a database. */
  interface Tables {
    OutboxTable of(Connection connection) throws SQLException;
  }

  private final CairnStore store;
  private final Database database;
  private final Tables tables;
  private final Thread thread = new Thread(this::run, "cairnlog-relay");
  private final Semaphore appended = new Semaphore(0);
  private final Semaphore committed = new Semaphore(0);
  private volatile boolean isStopping;
  private volatile long stoppedAtNanos;
  private volatile boolean isLate;

  RelayThread(CairnStore store, Database database, Tables tables) {
    this.store = store;
    this.database = database;
    this.tables = tables;
    thread.setDaemon(true);
  }

  void start() {
    thread.start();
    if (isOnCluster()) {
      ON_CLUSTERS.add(this);
    }
  }

  /** Lets the relays of a cluster delete the rows that wait for a sync, before it is closed. */
  static void stopAllOf(CairnStore closing) {
    ON_CLUSTERS.stream().filter(relay -> relay.store == closing).forEach(RelayThread::stop);
  }

  private boolean isOnCluster() {
    return store.directory().startsWith("rocketmq:");
  }

  void noteAppend() {
    raise(appended);
  }

  void noteCommit() {
    raise(committed);
    raise(appended);
  }

  private static void raise(Semaphore flag) {
    if (flag.availablePermits() == 0) {
      flag.release();
    }
  }

  /** Waits a limited time for a last pass. */
  void stop() {
    stoppedAtNanos = System.nanoTime();
    isStopping = true;
    noteCommit();
    try {
      thread.join(isOnCluster() ? LAST_PASS_ON_CLUSTER_MS : LAST_PASS_MS);
    } catch (InterruptedException interrupted) {
      Thread.currentThread().interrupt();
    }
    isLate = true;
    ON_CLUSTERS.remove(this);
  }

  private void run() {
    int failures = 0;
    try {
      for (boolean isLast = false; !isLast && !store.isClosed(); ) {
        isLast = isStopping;
        long pauseMs;
        // The program may need the connection during a pause, because a pool can have only one.
        try (OwnConnection own = database.connect(true)) {
          OutboxTable table = tables.of(own.connection);
          appended.drainPermits();
          committed.drainPermits();
          table.relay(store, own.connection, !isLast, this::course);
          failures = 0;
          pauseMs = table.pauseMs();
        } catch (SQLException | RuntimeException | OutOfMemoryError failure) {
          if (!store.isClosed() && !isLate && failures++ % QUIET_FAILURES == 0) {
            Diagnostics.report("the rows of the outbox wait, because its relay fails", failure);
          }
          for (int left = Math.min(failures, 20); left > 0 && !isStopping; left--) {
            Thread.sleep(50);
          }
          continue;
        }
        pause(pauseMs);
      }
    } catch (InterruptedException interrupted) {
      Diagnostics.warn("the relay of an outbox was interrupted, and has ended", interrupted);
    }
  }

  private Course course() {
    if (isLate) {
      return Course.END;
    }
    if (!isStopping) {
      return Course.CONTINUE;
    }
    long sinceStopMs = TimeUnit.NANOSECONDS.toMillis(System.nanoTime() - stoppedAtNanos);
    return sinceStopMs < LAST_PASS_MS ? Course.CONTINUE : Course.STOP_SENDING;
  }

  private void pause(long ms) throws InterruptedException {
    if (!isStopping && ms > SHORTEST_PAUSE_MS) {
      appended.tryAcquire(ms - SHORTEST_PAUSE_MS, TimeUnit.MILLISECONDS);
    }
    if (!isStopping) {
      committed.tryAcquire(SHORTEST_PAUSE_MS, TimeUnit.MILLISECONDS);
    }
  }
}
