package io.cairnlog.spring;

import io.cairnlog.Message;
import io.cairnlog.OutboxMetrics;
import io.cairnlog.spring.CairnlogProperties.OutboxSettings;
import java.sql.Connection;
import java.sql.DatabaseMetaData;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Savepoint;
import java.sql.Statement;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ScheduledExecutorService;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import javax.sql.DataSource;
import org.apache.commons.logging.Log;
import org.apache.commons.logging.LogFactory;
import org.springframework.jdbc.datasource.ConnectionHolder;
import org.springframework.jdbc.datasource.SingleConnectionDataSource;
import org.springframework.scheduling.concurrent.CustomizableThreadFactory;

/**
 * The table of the {@link DefaultOutbox}. It takes jobs only where its relay will find them, and
 * otherwise leaves their transaction as it was.
 */
final class CheckedOutbox implements JobsAfterCommit.Taker, AutoCloseable {
  private static final Log LOG = LogFactory.getLog(CairnTemplate.class);
  private static final Pattern MARIADB = Pattern.compile("(\\d+)\\.(\\d+)\\.[\\d-]+MariaDB");

  /** PostgreSQL's state of a transaction in which a statement has failed. */
  private static final String ABORTED = "25P02";

  /** Another attempt with this data source would fail, too. */
  static final class Unsuitable extends Exception {
    private static final long serialVersionUID = 1;

    Unsuitable(String reason) {
      super(reason);
    }
  }

  /** The tables would be the first ones of their schema. */
  static final class TooEarly extends Exception {
    private static final long serialVersionUID = 1;
  }

  /** Where a connection finds the table. A tenant can have a copy of it, which no relay reads. */
  private record Place(String url, String catalog, String schema) {
    static Place of(Connection connection) throws SQLException {
      String url = connection.getMetaData().getURL();
      return new Place(url, connection.getCatalog(), connection.getSchema());
    }
  }

  private final TransactionalOutbox outbox;
  private final String table;
  private final Place place;

  /** The name by which the store knows the table. */
  private final String owner;

  /** Null in other databases. */
  private final SqliteRelay sqlite;

  /** Runs passes that a thread waits for, and in SQLite all passes. */
  private final ScheduledExecutorService thread;

  private final RowOrder order;
  private final AtomicBoolean hasWarned = new AtomicBoolean();

  static CheckedOutbox open(
      DurableAppends appends,
      DataSource source,
      OutboxSettings settings,
      TransactionRecorder recorder,
      Duration longestWait,
      boolean mayBeFirst)
      throws SQLException, Unsuitable, TooEarly {
    if (source.isWrapperFor(SingleConnectionDataSource.class)) {
      throw new Unsuitable("the data source has only one connection");
    }
    TransactionalOutbox outbox = new TransactionalOutbox(appends, source, settings.table());
    try {
      return new CheckedOutbox(outbox, settings, recorder, longestWait, mayBeFirst);
    } catch (SQLException | Unsuitable | TooEarly | RuntimeException failure) {
      outbox.close();
      throw failure;
    }
  }

  private CheckedOutbox(
      TransactionalOutbox outbox,
      OutboxSettings settings,
      TransactionRecorder recorder,
      Duration longestWait,
      boolean mayBeFirst)
      throws SQLException, Unsuitable, TooEarly {
    this.outbox = outbox;
    this.table = settings.table();
    boolean isSqlite;
    try (Connection connection = outbox.database().getConnection()) {
      isSqlite = connection.getMetaData().getDatabaseProductName().equals("SQLite");
      if (isSqlite) {
        checkSqlite(connection);
      } else {
        checkServer(connection.getMetaData());
      }
    }
    findTable(settings.createTables(), mayBeFirst);
    try (Connection connection = outbox.database().getConnection()) {
      this.place = Place.of(connection);
      this.owner = ownerIn(connection);
      if (!isSqlite) {
        checkRights(connection);
      }
    }
    CustomizableThreadFactory threads = new CustomizableThreadFactory("cairnlog-relay-");
    threads.setDaemon(true);
    this.thread = new ScheduledThreadPoolExecutor(1, threads);
    this.sqlite =
        isSqlite ? new SqliteRelay(outbox, place.url, recorder, thread, longestWait) : null;
    // In SQLite, each commit has already given its pass to the thread.
    Runnable pass = isSqlite ? () -> {} : outbox::relay;
    this.order =
        new RowOrder(
            () -> CompletableFuture.runAsync(pass, thread), longestWait, outbox.hasOneConnection());
    if (!isSqlite) {
      outbox.startRelay();
    }
  }

  private static void checkSqlite(Connection connection) throws SQLException, Unsuitable {
    String file = "SELECT file FROM pragma_database_list WHERE name = 'main'";
    if (valueOf(connection, file).isEmpty()) {
      throw new Unsuitable("the database is in memory, or temporary");
    }
    if (valueOf(connection, "PRAGMA busy_timeout").equals("0")) {
      throw new Unsuitable("without a busy_timeout, your statements would fail beside its relay");
    }
  }

  /** An older MariaDB could create the table, but its relay could delete no row. */
  private static void checkServer(DatabaseMetaData server) throws SQLException, Unsuitable {
    String name = server.getDatabaseProductName();
    String version = server.getDatabaseProductVersion();
    Matcher mariadb = MARIADB.matcher(version);
    boolean isSupported =
        mariadb.find()
            ? Integer.parseInt(mariadb.group(1)) * 100 + Integer.parseInt(mariadb.group(2)) >= 1006
            : name.equals("PostgreSQL") && server.getDatabaseMajorVersion() >= 13;
    if (!isSupported) {
      throw new Unsuitable("it does not support " + name + " " + version);
    }
  }

  /** A user who may create no table can still have this one. */
  private void findTable(boolean creates, boolean mayBeFirst) throws SQLException, TooEarly {
    try {
      outbox.checkTable();
    } catch (SQLException missing) {
      if (!creates) {
        throw missing;
      }
      if (!mayBeFirst && isSchemaEmpty()) {
        throw new TooEarly();
      }
      outbox.createTables();
      outbox.checkTable();
    }
  }

  private boolean isSchemaEmpty() throws SQLException {
    try (Connection connection = outbox.database().getConnection()) {
      Place here = Place.of(connection);
      DatabaseMetaData database = connection.getMetaData();
      String[] types = {"TABLE"};
      try (ResultSet tables = database.getTables(here.catalog, here.schema, "%", types)) {
        return !tables.next();
      }
    }
  }

  /** A pass over an empty table does not show whether the relay may change rows. */
  private void checkRights(Connection connection) throws SQLException {
    try (Statement statement = connection.createStatement()) {
      statement.executeUpdate("DELETE FROM " + table + " WHERE 1 = 0");
      statement.executeUpdate("UPDATE " + table + " SET error = NULL WHERE 1 = 0");
    }
  }

  private String ownerIn(Connection connection) throws SQLException {
    return valueOf(connection, "SELECT outbox FROM " + table + "_store");
  }

  static String valueOf(Connection connection, String query) throws SQLException {
    try (Statement statement = connection.createStatement();
        ResultSet rows = statement.executeQuery(query)) {
      if (!rows.next()) {
        throw new SQLException("this query has found no row: " + query);
      }
      return rows.getString(1);
    }
  }

  @Override
  public boolean take(List<Message> jobs) {
    Savepoint before = null;
    Connection connection = null;
    try {
      Optional<ConnectionHolder> holder = outbox.currentConnection();
      if (holder.isEmpty() || isOfOuterTransaction(holder.get())) {
        return false;
      }
      connection = holder.get().getConnection();
      if (connection.getAutoCommit() || sqlite != null && !sqlite.admitsRows(connection)) {
        return false;
      }
      // In PostgreSQL, a statement that fails would end the transaction.
      before = connection.setSavepoint();
      boolean isRelayed = Place.of(connection).equals(place) && ownerIn(connection).equals(owner);
      if (isRelayed) {
        for (Message job : jobs) {
          outbox.insert(holder.get(), job);
        }
      }
      connection.releaseSavepoint(before);
      if (isRelayed) {
        order.add(jobs);
      }
      return isRelayed;
    } catch (SQLException | RuntimeException failure) {
      if (before != null) {
        undo(connection, before, failure);
      } else if (failure instanceof RuntimeException ofTheApplication) {
        throw ofTheApplication;
      } else if (ABORTED.equals(((SQLException) failure).getSQLState())) {
        // Its commit will report a success, but roll back.
        LOG.error("a failed statement has ended a transaction, so its jobs are dropped: " + jobs);
        return true;
      }
      if (!hasWarned.getAndSet(true)) {
        LOG.warn("the outbox has refused jobs, so they are appended after their commit", failure);
      }
      return false;
    }
  }

  private static boolean isOfOuterTransaction(ConnectionHolder holder) {
    return RecordedTransaction.ownerOf(holder).filter(RecordedTransaction::isSuspended).isPresent();
  }

  /** Fails if the database has rolled the whole transaction back. Its jobs must then not run. */
  private static void undo(Connection connection, Savepoint before, Exception cause) {
    try {
      connection.rollback(before);
    } catch (SQLException failure) {
      failure.addSuppressed(cause);
      throw TransactionalOutbox.translated(failure);
    }
  }

  RowOrder order() {
    return order;
  }

  Optional<OutboxMetrics> metrics() throws SQLException {
    return outbox.metrics();
  }

  @Override
  public void close() {
    if (sqlite != null) {
      sqlite.close();
    }
    thread.shutdown();
    outbox.close();
  }
}
