package io.cairnlog.spring;

import io.cairnlog.CairnException;
import io.cairnlog.Message;
import io.cairnlog.Outbox;
import io.cairnlog.OutboxMetrics;
import io.cairnlog.Status;
import io.cairnlog.spring.CairnlogProperties.OutboxSettings;
import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.Optional;
import javax.sql.DataSource;
import org.springframework.beans.BeanWrapper;
import org.springframework.beans.PropertyAccessorFactory;
import org.springframework.jdbc.UncategorizedSQLException;
import org.springframework.jdbc.datasource.ConnectionHolder;
import org.springframework.jdbc.datasource.SingleConnectionDataSource;
import org.springframework.jdbc.datasource.TransactionAwareDataSourceProxy;
import org.springframework.jdbc.datasource.lookup.AbstractRoutingDataSource;
import org.springframework.jdbc.support.SQLExceptionSubclassTranslator;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.util.Assert;

/** Inserts jobs with the connection of Spring's current transaction, and runs the relay. */
final class TransactionalOutbox implements JobOutbox, AutoCloseable {
  private final DurableAppends appends;
  private final DataSource database;
  private final String table;
  private final Outbox outbox;
  private final TransactionConnections connections;

  /** Spring keeps synchronizations in a set, so a transaction wakes the relay once. */
  private final TransactionSynchronization wakesRelay =
      new TransactionSynchronization() {
        @Override
        public void afterCompletion(int status) {
          outbox.wake();
        }
      };

  /** The URL of the database that the relay reads, if the data source routes. Otherwise null. */
  private String relayedUrl;

  /** This does not connect yet. */
  TransactionalOutbox(DurableAppends appends, DataSource given, String table) {
    this.appends = appends;
    // Transaction managers bind their connections to the target.
    this.database =
        given instanceof TransactionAwareDataSourceProxy proxy
            ? proxy.getTargetDataSource()
            : given;
    this.connections = new TransactionConnections(database);
    this.table = table;
    this.outbox = Outbox.of(appends.store(), database, table);
  }

  /** Opens the outbox of an application that has asked for it, and starts its relay. */
  static TransactionalOutbox open(
      DurableAppends appends, DataSource given, OutboxSettings settings) {
    TransactionalOutbox opened = new TransactionalOutbox(appends, given, settings.table());
    try {
      if (opened.database.isWrapperFor(SingleConnectionDataSource.class)) {
        throw new SQLException(
            "its relay would commit your transactions, because the data source has only one"
                + " connection: give the outbox a pool, such as HikariCP");
      }
      if (settings.createTables()) {
        opened.createTables();
      }
      opened.checkTable();
      if (opened.database.isWrapperFor(AbstractRoutingDataSource.class)) {
        opened.relayedUrl = opened.url();
      }
      opened.startRelay();
      return opened;
    } catch (SQLException | CairnException failure) {
      opened.close();
      throw new IllegalStateException(
          "the outbox in the table " + opened.table + " cannot be used: " + failure.getMessage(),
          failure);
    }
  }

  DataSource database() {
    return database;
  }

  /** Knows only pools that name their size as HikariCP does. */
  boolean hasOneConnection() {
    BeanWrapper pool = PropertyAccessorFactory.forBeanPropertyAccess(database);
    String size = "maximumPoolSize";
    return pool.isReadableProperty(size) && Integer.valueOf(1).equals(pool.getPropertyValue(size));
  }

  boolean hasRow(String id) throws SQLException {
    try (Connection connection = database.getConnection();
        PreparedStatement query =
            connection.prepareStatement("SELECT 1 FROM " + table + " WHERE id = ?")) {
      query.setString(1, id);
      try (ResultSet rows = query.executeQuery()) {
        return rows.next();
      }
    }
  }

  void createTables() throws SQLException {
    outbox.createTables();
  }

  void startRelay() {
    outbox.start();
  }

  /** Returns empty if the transaction has ended, or does not include the database. */
  Optional<ConnectionHolder> currentConnection() throws SQLException {
    return connections.current();
  }

  private String url() throws SQLException {
    try (Connection connection = database.getConnection()) {
      return connection.getMetaData().getURL();
    }
  }

  /** Fails if the table is missing, or belongs to another store. */
  void checkTable() throws SQLException {
    try {
      outbox.relay();
    } catch (CairnException failure) {
      // The relay logs other failures, such as a full disk, and tries again.
      if (failure.status() == Status.INVALID_ARGUMENT) {
        throw failure;
      }
    }
  }

  @Override
  public void append(Message job) {
    try {
      Optional<ConnectionHolder> holder = connections.current();
      if (holder.isPresent()) {
        insert(holder.get(), job);
      } else {
        JobsAfterCommit jobs = JobsAfterCommit.ofTransaction(appends);
        jobs.add(job);
        jobs.refuseCommit(
            "a job of the topic " + job.topic() + " cannot go into the outbox, because the manager"
                + " of this transaction does not use the application's primary DataSource");
      }
    } catch (SQLException failure) {
      throw translated(failure);
    }
  }

  void insert(ConnectionHolder holder, Message job) throws SQLException {
    Connection connection = holder.getConnection();
    Assert.state(
        relayedUrl == null || relayedUrl.equals(connection.getMetaData().getURL()),
        "the outbox is in the default database, but this transaction is routed to another one");
    String id = outbox.append(connection, job);
    TransactionSynchronizationManager.registerSynchronization(wakesRelay);
    if (RecordedTransaction.ownerOf(holder).isEmpty()) {
      TransactionSynchronizationManager.registerSynchronization(
          new UnrecordedRow(holder, id, job));
    }
  }

  /** Relays the committed rows on this thread. */
  void relay() {
    try {
      outbox.relay();
    } catch (SQLException failure) {
      throw translated(failure);
    }
  }

  /** Relays the committed rows, and deletes those that are refused or wait for their topic. */
  void empty() {
    try {
      // This also waits for a pass in the background, which could append a deleted row later.
      outbox.relay();
      OutboxMetrics left = outbox.metrics();
      if (left.waiting() + left.refused() > 0) {
        deleteRows();
      }
    } catch (SQLException failure) {
      throw translated(failure);
    }
  }

  private void deleteRows() throws SQLException {
    try (Connection connection = database.getConnection();
        Statement statement = connection.createStatement()) {
      statement.executeUpdate("DELETE FROM " + table);
      if (!connection.getAutoCommit()) {
        connection.commit();
      }
    }
  }

  static RuntimeException translated(SQLException failure) {
    String task = "appending a job to the outbox";
    RuntimeException known = new SQLExceptionSubclassTranslator().translate(task, null, failure);
    return known != null ? known : new UncategorizedSQLException(task, null, failure);
  }

  @Override
  public boolean isExpected() {
    return true;
  }

  @Override
  public Optional<OutboxMetrics> metrics() throws SQLException {
    return Optional.of(outbox.metrics());
  }

  @Override
  public void close() {
    outbox.close();
  }

  /**
   * A row in a transaction whose manager is no bean, so that it may have ended before the insert.
   * If Spring reports a success without a commit of the row, this moves the job to the store.
   */
  private final class UnrecordedRow implements TransactionSynchronization {
    private final Connection connection;
    private final String id;
    private final Message job;
    private final boolean isAfterEndInJpa;
    private boolean hasSucceeded;

    UnrecordedRow(ConnectionHolder holder, String id, Message job) {
      this.connection = holder.getConnection();
      // Only the managers of JPA do not synchronize their connection.
      this.isAfterEndInJpa =
          !holder.isSynchronizedWithTransaction() && JpaTransaction.haveAllEnded();
      this.id = id;
      this.job = job;
    }

    /** It is first, so that no exception of another synchronization skips {@link #afterCommit}. */
    @Override
    public int getOrder() {
      return HIGHEST_PRECEDENCE;
    }

    @Override
    public void afterCommit() {
      hasSucceeded = true;
    }

    @Override
    public void afterCompletion(int status) {
      boolean isFromAfterCommit = status == STATUS_COMMITTED && !hasSucceeded;
      boolean isFromJoinedMethod = status == STATUS_UNKNOWN && hasSucceeded;
      if (!isFromAfterCommit && !isFromJoinedMethod && !isAfterEndInJpa) {
        return;
      }
      try (PreparedStatement delete =
          connection.prepareStatement("DELETE FROM " + table + " WHERE id = '" + id + "'")) {
        // With auto-commit, the relay can already have read the row.
        if (!connection.getAutoCommit() && delete.executeUpdate() == 1) {
          appends.append(job);
        }
      } catch (SQLException failure) {
        throw translated(failure);
      }
    }
  }
}
