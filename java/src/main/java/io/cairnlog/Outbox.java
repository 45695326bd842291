package io.cairnlog;

import java.sql.Connection;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import java.util.concurrent.atomic.AtomicReference;
import javax.sql.DataSource;

/**
 * A table in your database, whose rows become jobs. So a job commits together with your own rows.
 *
 * <p>{@link #append} inserts a row inside your transaction. A relay appends the committed rows to
 * the store, and deletes them. A job is appended if and only if its transaction commits, and once,
 * if the database syncs its commits. On a cluster, a relay that dies can append a job again.
 *
 * <p>The database is SQLite, PostgreSQL or MariaDB. Any thread may call any method, and any number
 * of processes may run a relay.
 *
 * <p>A relay borrows a connection of the data source for each pass, and sets {@code READ COMMITTED}
 * itself.
 *
 * <p>If the data source shares one connection with you, as Spring's {@code
 * SingleConnectionDataSource} does, call {@link #relay} between your transactions, and start no
 * relay. The outbox fails with {@link Status#INVALID_ARGUMENT} if it would commit one of them.
 */
public final class Outbox implements AutoCloseable {
  private final CairnStore store;
  private final Database database;
  private final String tableName;
  private final AtomicReference<OutboxTable> table = new AtomicReference<>();
  private final AtomicReference<RelayThread> relay = new AtomicReference<>();
  private volatile boolean isClosed;

  private Outbox(CairnStore store, DataSource database, String tableName) {
    this.store = Objects.requireNonNull(store, "store");
    this.database = new Database(Objects.requireNonNull(database, "database"));
    this.tableName = tableName;
    // A wrong name fails here, although the kind of database is not known yet.
    new OutboxTable("sqlite", tableName).close();
  }

  /**
   * Returns the outbox in the table {@code cairnlog_outbox}. This does not connect yet.
   *
   * @param database gives the relay connections that belong to no transaction of yours
   */
  public static Outbox of(CairnStore store, DataSource database) {
    return of(store, database, "cairnlog_outbox");
  }

  /** Like {@link #of(CairnStore, DataSource)}, with another name of the table. */
  public static Outbox of(CairnStore store, DataSource database, String table) {
    return new Outbox(store, database, table);
  }

  private OutboxTable table(Connection connection) throws SQLException {
    OutboxTable known = table.get();
    return known != null ? known : table(connection.getMetaData().getDatabaseProductName());
  }

  private OutboxTable table(String dialect) {
    if (table.get() == null) {
      OutboxTable made = new OutboxTable(dialect, tableName);
      if (!table.compareAndSet(null, made) || isClosed) {
        made.close();
      }
    }
    return table.get();
  }

  /** Returns the statements that create the tables, for your migration. */
  public List<String> schema() throws SQLException {
    List<String> statements = new ArrayList<>();
    table(database.productName()).schema().forEach(statement -> statements.add(statement.sql));
    return statements;
  }

  /** Creates the tables if they are missing. */
  public void createTables() throws SQLException {
    try (OwnConnection own = database.connect(false)) {
      for (SqlStatement statement : table(own.connection).schema()) {
        try {
          statement.run(own.connection);
        } catch (SQLException first) {
          // PostgreSQL fails if another process creates the table at the same time.
          statement.run(own.connection);
        }
      }
    }
  }

  /**
   * Checks a job, and inserts it. Its delay and its TTL begin now. If the table belongs to another
   * store, the log has a warning. This never waits for a broker.
   *
   * @param connection that of your transaction. This neither commits nor closes it. In Spring, get
   *     it with {@code DataSourceUtils.getConnection}
   * @return the id that names the job, once it is relayed
   * @throws CairnException if {@link CairnStore#append} would refuse the message
   */
  public String append(Connection connection, Message message) throws SQLException {
    RelayThread thread = relay.get();
    OutboxTable known = table(connection);
    String id =
        database.append(connection, thread != null, () -> known.insert(store, connection, message));
    if (thread != null) {
      thread.noteAppend();
    } else {
      known.checkOwner(store, connection);
    }
    return id;
  }

  /**
   * Checks a job as {@link #append} does, but needs no database and stores nothing. If you append a
   * job to the store after a commit, call this before the commit. On a cluster, this also asks
   * the broker about the topic.
   *
   * @throws CairnException if {@link #append} would refuse the message
   */
  public static void check(CairnStore store, Message message) {
    OutboxTable.check(store, message);
  }

  /**
   * Starts the relay on a daemon thread, unless it runs. It logs failures, and tries again.
   *
   * @return this outbox
   */
  public Outbox start() {
    if (isClosed) {
      throw NativeHandle.closed("outbox");
    }
    RelayThread thread = new RelayThread(store, database, this::table);
    if (relay.compareAndSet(null, thread)) {
      thread.start();
    }
    return this;
  }

  /** Lets the relay look at the table now. Call this after a commit, to save a few milliseconds. */
  public void wake() {
    RelayThread thread = relay.get();
    if (thread != null) {
      thread.noteCommit();
    }
  }

  /**
   * Relays the committed rows on this thread, for scripts and tests.
   *
   * @return their number
   * @throws CairnException {@link Status#INVALID_ARGUMENT} if the table belongs to another store
   */
  public long relay() throws SQLException {
    try (OwnConnection own = database.connect(false)) {
      return table(own.connection).relay(store, own.connection);
    }
  }

  /** Counts the rows of the table. */
  public OutboxMetrics metrics() throws SQLException {
    try (OwnConnection own = database.connect(false)) {
      return table(own.connection).metrics(own.connection);
    }
  }

  /**
   * Stops the relay after a last pass of at most 5 seconds, or 30 on a cluster. Close this before
   * the store.
   */
  @Override
  public void close() {
    RelayThread thread = relay.getAndSet(null);
    if (thread != null) {
      thread.stop();
    }
    isClosed = true;
    OutboxTable own = table.get();
    if (own != null) {
      own.close();
    }
  }

  @Override
  public String toString() {
    return "Outbox[" + tableName + ", " + store.directory() + "]";
  }
}
