package io.cairnlog.spring;

import io.cairnlog.CairnException;
import io.cairnlog.Message;
import io.cairnlog.OutboxMetrics;
import io.cairnlog.spring.CairnlogProperties.OutboxSettings;
import java.nio.file.Files;
import java.sql.SQLException;
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.function.Supplier;
import javax.sql.DataSource;
import org.apache.commons.logging.Log;
import org.apache.commons.logging.LogFactory;
import org.springframework.beans.BeansException;
import org.springframework.context.SmartLifecycle;
import org.springframework.transaction.TransactionExecution;
import org.springframework.transaction.TransactionExecutionListener;

/**
 * The outbox of an application that has not asked for one. It must not make a start or a commit
 * fail. So jobs wait in memory, become rows just before their commit, and stay in memory if that is
 * not possible.
 *
 * <p>It needs the database only when all beans exist, because a migration can depend on the
 * template. If the database fails then, a thread tries again.
 *
 * <p>Flyway refuses its first migration in a schema that has tables. So if the application has
 * Flyway, an empty schema gets the tables only when the first transaction begins.
 */
final class DefaultOutbox implements JobOutbox, SmartLifecycle, AutoCloseable {
  private static final Log LOG = LogFactory.getLog(CairnTemplate.class);
  private static final String WITHOUT =
      "jobs are appended after their commit, where a crash can lose them, because ";
  private static final Duration FIRST_PAUSE = Duration.ofSeconds(1);
  private static final Duration LONGEST_PAUSE = Duration.ofMinutes(1);

  /** The data source after its migrations. It is null if the application has no primary one. */
  record Database(DataSource source) {}

  private final DurableAppends appends;
  private final Supplier<Database> database;
  private final OutboxSettings settings;
  private final TransactionRecorder recorder;
  private final OutboxWaits waits;

  /** Whether the tables may be the first ones of their schema. */
  private volatile boolean mayBeFirst;

  /** Counted down at the stop. Null while this is stopped. */
  private volatile CountDownLatch stop;

  private volatile boolean isExpected;

  /** Null while the outbox cannot be used. */
  private volatile CheckedOutbox outbox;

  DefaultOutbox(
      DurableAppends appends,
      Supplier<Database> database,
      OutboxSettings settings,
      TransactionRecorder recorder,
      OutboxWaits waits,
      boolean hasFlyway) {
    this.appends = appends;
    this.database = database;
    this.settings = settings;
    this.recorder = recorder;
    this.waits = waits;
    this.mayBeFirst = !hasFlyway;
  }

  @Override
  public void append(Message job) {
    CheckedOutbox open = outbox;
    JobsAfterCommit jobs = JobsAfterCommit.ofTransaction(appends);
    if (open == null) {
      jobs.add(job);
    } else {
      jobs.addUnlessTaken(job, open);
    }
  }

  @Override
  public boolean isExpected() {
    return isExpected;
  }

  @Override
  public Optional<OutboxMetrics> metrics() throws SQLException {
    CheckedOutbox open = outbox;
    return open == null ? Optional.empty() : open.metrics();
  }

  @Override
  public void start() {
    CountDownLatch ownStop = new CountDownLatch(1);
    stop = ownStop;
    // On a cluster, a relay needs further rights, and a table does not say to which one it belongs.
    if (Files.isDirectory(appends.store().directory())) {
      findSource().ifPresent(source -> startOpening(source, ownStop));
    }
  }

  private Optional<DataSource> findSource() {
    try {
      return Optional.ofNullable(database.get().source());
    } catch (BeansException lazyBeanFails) {
      LOG.warn(WITHOUT + "the database cannot be set up", lazyBeanFails);
      return Optional.empty();
    }
  }

  private void startOpening(DataSource source, CountDownLatch ownStop) {
    isExpected = true;
    CountDownLatch tried = new CountDownLatch(1);
    Thread opener = new Thread(() -> openUntil(ownStop, source, tried), "cairnlog-outbox");
    opener.setDaemon(true);
    opener.start();
    try {
      if (!tried.await(waits.forTables().toMillis(), TimeUnit.MILLISECONDS)) {
        LOG.warn(WITHOUT + "the outbox is not ready yet");
      }
    } catch (InterruptedException interrupted) {
      Thread.currentThread().interrupt();
    }
  }

  private void openUntil(CountDownLatch ownStop, DataSource source, CountDownLatch tried) {
    long pauseMs = FIRST_PAUSE.toMillis();
    try {
      while (!tryOpening(source, ownStop, tried.getCount() > 0)) {
        tried.countDown();
        if (ownStop.await(pauseMs, TimeUnit.MILLISECONDS)) {
          return;
        }
        pauseMs = Math.min(2 * pauseMs, LONGEST_PAUSE.toMillis());
      }
    } catch (InterruptedException interrupted) {
      Thread.currentThread().interrupt();
    } finally {
      tried.countDown();
    }
  }

  /** Returns false if a later attempt can have another result. */
  private boolean tryOpening(DataSource source, CountDownLatch ownStop, boolean isFirst) {
    String unusable = WITHOUT + "the outbox in the table " + settings.table() + " cannot be used: ";
    try {
      Duration wait = waits.forPass();
      use(CheckedOutbox.open(appends, source, settings, recorder, wait, mayBeFirst), ownStop);
      LOG.info("jobs commit with their transaction, in the table " + settings.table());
      return true;
    } catch (CheckedOutbox.TooEarly beforeFlyway) {
      recorder.addObserver(new OpensAtFirstTransaction(source, ownStop));
      return true;
    } catch (CheckedOutbox.Unsuitable | CairnException lasting) {
      isExpected = false;
      LOG.warn(unusable + lasting.getMessage());
      return true;
    } catch (SQLException | RuntimeException failure) {
      if (isFirst) {
        LOG.warn(unusable + failure.getMessage() + "; trying again in the background");
      }
      return false;
    }
  }

  private synchronized void use(CheckedOutbox opened, CountDownLatch ownStop) {
    if (stop == ownStop) {
      appends.follow(opened.order());
      outbox = opened;
    } else {
      opened.close();
    }
  }

  @Override
  public synchronized void stop() {
    if (stop != null) {
      stop.countDown();
      stop = null;
    }
    CheckedOutbox open = outbox;
    outbox = null;
    appends.follow(null);
    if (open != null) {
      open.close();
    }
  }

  @Override
  public boolean isRunning() {
    return stop != null;
  }

  /** It starts before, and stops after, all that can have a transaction. */
  @Override
  public int getPhase() {
    return Integer.MIN_VALUE;
  }

  /** A start that fails stops no bean. */
  @Override
  public void close() {
    stop();
  }

  /** Transactions that begin meanwhile wait, too. */
  private final class OpensAtFirstTransaction implements TransactionExecutionListener {
    private final DataSource source;
    private final CountDownLatch ownStop;
    private boolean hasTried;

    OpensAtFirstTransaction(DataSource source, CountDownLatch ownStop) {
      this.source = source;
      this.ownStop = ownStop;
    }

    @Override
    public synchronized void beforeBegin(TransactionExecution transaction) {
      if (!hasTried && stop == ownStop) {
        hasTried = true;
        mayBeFirst = true;
        startOpening(source, ownStop);
      }
      recorder.removeObserver(this);
    }
  }
}
