package io.cairnlog;

import java.sql.Connection;
import java.sql.SQLException;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;

/** Relays the rows of an outbox, until it is stopped or its store is closed. */
final class RelayThread {
  private static final long SHORTEST_PAUSE_MS = 5;
  /** The same failure is logged again after so many passes. */
  private static final int QUIET_FAILURES = 60;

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
  private final RelayStop stop;
  private final Runnable atClose = this::stop;

  RelayThread(CairnStore store, Database database, Tables tables) {
    this.store = store;
    this.database = database;
    this.tables = tables;
    this.stop = new RelayStop(store);
    thread.setDaemon(true);
  }

  void start() {
    thread.start();
    if (store.isCluster()) {
      // The relay must delete the rows that wait for a sync before the cluster is closed.
      store.beforeClose.add(atClose);
    }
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
    long waitMs = stop.request();
    noteCommit();
    try {
      TimeUnit.MILLISECONDS.timedJoin(thread, waitMs);
    } catch (InterruptedException interrupted) {
      Thread.currentThread().interrupt();
    }
    stop.abandon();
    store.beforeClose.remove(atClose);
  }

  private void run() {
    int failures = 0;
    try {
      while (!store.isClosed() && stop.beginPass()) {
        long pauseMs;
        // The program may need the connection during a pause, because a pool can have only one.
        try (OwnConnection own = database.connect(true)) {
          OutboxTable table = tables.of(own.connection);
          appended.drainPermits();
          committed.drainPermits();
          table.relay(store, own.connection, stop);
          failures = 0;
          pauseMs = table.pauseMs();
        } catch (SQLException | RuntimeException | OutOfMemoryError failure) {
          if (!store.isClosed() && !stop.isOver() && failures++ % QUIET_FAILURES == 0) {
            Diagnostics.report("the rows of the outbox wait, because its relay fails", failure);
          }
          for (int left = Math.min(failures, 20); left > 0 && !stop.isRequested(); left--) {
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

  private void pause(long ms) throws InterruptedException {
    if (!stop.isRequested() && ms > SHORTEST_PAUSE_MS) {
      appended.tryAcquire(ms - SHORTEST_PAUSE_MS, TimeUnit.MILLISECONDS);
    }
    if (!stop.isRequested()) {
      committed.tryAcquire(SHORTEST_PAUSE_MS, TimeUnit.MILLISECONDS);
    }
  }
}
