package io.cairnlog.spring;

import io.cairnlog.OutboxMetrics;
import java.sql.Connection;
import java.sql.SQLException;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.ScheduledExecutorService;
import java.util.concurrent.TimeUnit;
import org.apache.commons.logging.Log;
import org.apache.commons.logging.LogFactory;
import org.springframework.core.PriorityOrdered;
import org.springframework.jdbc.datasource.ConnectionHolder;
import org.springframework.jdbc.datasource.LazyConnectionDataSourceProxy;
import org.springframework.transaction.TransactionExecution;
import org.springframework.transaction.TransactionExecutionListener;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/**
 * The relay of the {@link DefaultOutbox} in SQLite. There, a transaction that has read cannot write
 * once another connection has written. So the outbox writes only where the application does:
 *
 * <ul>
 *   <li>A pass directly follows the commit of its rows. New transactions wait for this <i>turn</i>.
 *   <li>A job's transaction waits until its row is deleted, which another process can be doing.
 *   <li>A transaction that has written nothing gets rows only if no other one is open.
 *   <li>Other rows are left to their process, until they are old.
 * </ul>
 */
final class SqliteRelay implements TransactionExecutionListener, AutoCloseable {
  private static final Log LOG = LogFactory.getLog(CairnTemplate.class);

  /** Younger rows are left to their process. */
  private static final Duration SHORTEST_WAIT = Duration.ofSeconds(3);

  private static final Duration POLL = Duration.ofMillis(2);
  private static final Duration LONGEST_STOP = Duration.ofSeconds(5);

  /** Older rows are relayed even if a transaction is open. */
  private static final Duration LONGEST_WAIT = Duration.ofMinutes(1);

  private static final String CHANGES = "SELECT total_changes()";
  private static final String ROW_ID = "CAIRN_OUTBOX_ID";
  private static final String UNKNOWN = "";

  private final TransactionalOutbox outbox;
  private final String url;
  private final TransactionRecorder recorder;

  /** Whether the application may choose the database of a transaction after its beginning. */
  private final boolean connectsLate;

  /** The relay cannot write during a transaction then, and may wait for the caller's connection. */
  private final boolean hasOneConnection;

  private final ScheduledExecutorService thread;
  private final Duration longestTurn;

  /** The open transactions, with the {@link #CHANGES} of their connection at their beginning. */
  private final Map<TransactionExecution, String> open = new ConcurrentHashMap<>();

  private final Set<CompletableFuture<Void>> turns = ConcurrentHashMap.newKeySet();
  private boolean isFailing;

  SqliteRelay(
      TransactionalOutbox outbox,
      String url,
      TransactionRecorder recorder,
      ScheduledExecutorService thread,
      Duration longestTurn)
      throws SQLException {
    this.outbox = outbox;
    this.url = url;
    this.recorder = recorder;
    this.connectsLate = outbox.database().isWrapperFor(LazyConnectionDataSourceProxy.class);
    this.hasOneConnection = outbox.hasOneConnection();
    this.thread = thread;
    this.longestTurn = longestTurn;
    thread.scheduleWithFixedDelay(this::relayOldRows, 1, 1, TimeUnit.SECONDS);
    recorder.addObserver(this);
  }

  /** It is open before it looks at the turns, and a turn begins before it looks at the open. */
  @Override
  public void beforeBegin(TransactionExecution transaction) {
    if (!transaction.isNewTransaction()) {
      return;
    }
    if (!transaction.isReadOnly() && RecordedTransaction.innermost().isEmpty()) {
      JobRunner.current().flatMap(job -> job.property(ROW_ID)).ifPresent(this::awaitDeletion);
    }
    open.put(transaction, UNKNOWN);
    if (!hasOneConnection) {
      List.copyOf(turns).forEach(CompletableFuture::join);
    }
  }

  private void awaitDeletion(String id) {
    long endNanos = System.nanoTime() + longestTurn.toNanos();
    try {
      while (outbox.hasRow(id) && System.nanoTime() - endNanos < 0) {
        Thread.sleep(POLL.toMillis());
      }
    } catch (SQLException unknown) {
      LOG.debug("the row of this job counts as deleted", unknown);
    } catch (InterruptedException interrupted) {
      Thread.currentThread().interrupt();
    }
  }

  @Override
  public void afterBegin(TransactionExecution transaction, Throwable failure) {
    if (failure != null) {
      open.remove(transaction);
    } else if (transaction.isNewTransaction()) {
      // The outbox can have opened during its beginning.
      open.putIfAbsent(transaction, UNKNOWN);
      noteChanges(transaction);
    }
  }

  private void noteChanges(TransactionExecution transaction) {
    if (!transaction.isReadOnly() && !connectsLate) {
      try {
        Optional<ConnectionHolder> holder = outbox.currentConnection();
        if (holder.isPresent() && isInThisDatabase(holder.get().getConnection())) {
          open.replace(transaction, CheckedOutbox.valueOf(holder.get().getConnection(), CHANGES));
        }
      } catch (SQLException unknown) {
        LOG.debug("this transaction counts as one that writes", unknown);
      }
    }
  }

  @Override
  public void afterCommit(TransactionExecution transaction, Throwable failure) {
    open.remove(transaction);
  }

  @Override
  public void afterRollback(TransactionExecution transaction, Throwable failure) {
    open.remove(transaction);
  }

  private boolean isInThisDatabase(Connection connection) throws SQLException {
    return url.equals(connection.getMetaData().getURL());
  }

  /** Returns whether the current transaction may get rows. Its turn has then begun. */
  boolean admitsRows(Connection connection) throws SQLException {
    Optional<RecordedTransaction> transaction = RecordedTransaction.current();
    String changes = transaction.map(one -> open.get(one.execution())).orElse(null);
    if (changes == null || !isInThisDatabase(connection)) {
      return false;
    }
    CompletableFuture<Void> turn = beginTurn();
    if (countOpen() > 1 && !hasWritten(transaction.get(), connection, changes)) {
      turn.complete(null);
      return false;
    }
    TransactionSynchronizationManager.registerSynchronization(new PassAfterCommit(turn));
    return true;
  }

  private static boolean hasWritten(
      RecordedTransaction transaction, Connection connection, String changes) throws SQLException {
    transaction.flushEntities();
    return !CheckedOutbox.valueOf(connection, CHANGES).equals(changes);
  }

  private int countOpen() {
    // If another listener of the manager throws, this one does not learn of the end.
    open.keySet().removeIf(TransactionExecution::isCompleted);
    return open.size();
  }

  private CompletableFuture<Void> beginTurn() {
    CompletableFuture<Void> turn = new CompletableFuture<>();
    turns.add(turn);
    turn.thenRun(() -> turns.remove(turn));
    return turn.completeOnTimeout(null, longestTurn.toMillis(), TimeUnit.MILLISECONDS);
  }

  /** Relays the rows of a process that has died, of a trigger, or of a pass that has failed. */
  private void relayOldRows() {
    try {
      OutboxMetrics rows = outbox.metrics().orElseThrow();
      Duration age = rows.oldestAge();
      // The age is zero after the clock was set back.
      if (rows.waiting() > 0 && (age.isZero() || age.compareTo(SHORTEST_WAIT) > 0)) {
        CompletableFuture<Void> turn = beginTurn();
        if (countOpen() == 0 || age.compareTo(LONGEST_WAIT) > 0) {
          relay();
        }
        turn.complete(null);
      }
    } catch (SQLException | RuntimeException failure) {
      report(failure);
    }
  }

  private void relay() {
    try {
      outbox.relay();
      isFailing = false;
    } catch (RuntimeException failure) {
      report(failure);
    }
  }

  private void report(Exception failure) {
    if (!isFailing && !thread.isShutdown()) {
      LOG.error("the rows of the outbox wait, because its relay fails", failure);
    }
    isFailing = true;
  }

  @Override
  public void close() {
    recorder.removeObserver(this);
    thread.shutdown();
    try {
      thread.awaitTermination(LONGEST_STOP.toMillis(), TimeUnit.MILLISECONDS);
    } catch (InterruptedException interrupted) {
      Thread.currentThread().interrupt();
    }
  }

  /** It comes first, because a later callback can begin a transaction, and so wait for the turn. */
  private final class PassAfterCommit implements TransactionSynchronization, PriorityOrdered {
    private final CompletableFuture<Void> turn;
    private boolean hasBegun;

    PassAfterCommit(CompletableFuture<Void> turn) {
      this.turn = turn;
    }

    @Override
    public int getOrder() {
      return HIGHEST_PRECEDENCE;
    }

    @Override
    public void afterCommit() {
      try {
        CompletableFuture.runAsync(SqliteRelay.this::relay, thread)
            .thenRun(() -> turn.complete(null));
        hasBegun = true;
      } catch (RejectedExecutionException closed) {
        LOG.debug("the rows wait for another relay", closed);
      }
    }

    @Override
    public void afterCompletion(int status) {
      if (!hasBegun) {
        turn.complete(null);
      }
    }
  }
}
