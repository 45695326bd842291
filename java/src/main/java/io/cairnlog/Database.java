package io.cairnlog;

import java.lang.ref.WeakReference;
import java.lang.reflect.Proxy;
import java.sql.Connection;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.List;
import java.util.Locale;
import javax.sql.ConnectionPoolDataSource;
import javax.sql.DataSource;

/**
 * The data source of an outbox. It keeps the outbox from committing or closing a connection of the
 * program.
 *
 * <p>A connection is <em>shared</em> if the data source returns it again while it is open. The
 * outbox uses such a connection only between the program's transactions. A relay in the background
 * cannot wait for such a moment, so it refuses the connection.
 */
final class Database {
  private static final String SINGLE_CONNECTION =
      "org.springframework.jdbc.datasource.SingleConnectionDataSource";
  private static final String ADVICE = "give the outbox a pool, such as HikariCP";
  private static final List<String> DRIVERS =
      List.of("org.sqlite.", "org.postgresql.", "org.mariadb.", "com.mysql.");
  private static final int SQLITE_LOCKED = 6;

  private final DataSource source;
  private volatile WeakReference<Connection> ofLastAppend = new WeakReference<>(null);
  private volatile WeakReference<Connection> ofRelay = new WeakReference<>(null);
  private volatile boolean isCompared;
  private volatile boolean hasShared;
  private volatile boolean sharesWithRelay;

  Database(DataSource source) {
    this.source = source;
    // The pool of a driver lends connections of the driver's own class.
    this.isCompared = source instanceof ConnectionPoolDataSource;
  }

  /** Gets a connection for a call of the program. */
  OwnConnection connect() throws SQLException {
    Connection connection = source.getConnection();
    boolean isShared = isShared(connection);
    if (isShared && hasTransaction(connection)) {
      release(connection, true);
      throw refusal(
          "the outbox would commit your open transaction, because its data source returns the"
              + " connection of that transaction: make this call after your commit or rollback, or "
              + ADVICE);
    }
    return OwnConnection.of(connection, () -> release(connection, isShared));
  }

  /** Gets a connection for a relay in the background. */
  OwnConnection connectInBackground() throws SQLException {
    checkRelay();
    Connection connection = source.getConnection();
    ofRelay = new WeakReference<>(connection);
    boolean isShared = isShared(connection);
    // Otherwise the data source may keep one connection for each thread.
    if (isShared && (isOfLastAppend(connection) || hasTransaction(connection))) {
      sharesWithRelay = true;
      release(connection, true);
      checkRelay();
    }
    return OwnConnection.of(connection, () -> release(connection, isShared));
  }

  /** Returns the name of the database's product, and leaves all transactions alone. */
  String productName() throws SQLException {
    Connection connection = source.getConnection();
    boolean isShared = isShared(connection);
    try {
      return connection.getMetaData().getDatabaseProductName();
    } finally {
      release(connection, isShared);
    }
  }

  /** Takes a connection on which the program appends. */
  void noteAppend(Connection connection) {
    if (ofLastAppend.get() != connection) {
      ofLastAppend = new WeakReference<>(connection);
    }
    if (hasShared && ofRelay.get() == connection) {
      sharesWithRelay = true;
    }
  }

  /** Fails before a start if a relay would have no connection of its own. */
  void checkStart() {
    sharesWithRelay |= isSingleConnectionOfSpring();
    checkRelay();
  }

  /** Fails if a relay is known to have no connection of its own. */
  void checkRelay() {
    if (sharesWithRelay) {
      throw refusal(
          "a relay in the background would commit your transactions, because its data source has"
              + " only your connection: "
              + ADVICE
              + ". Or do not start the relay, and call relay() after your commits");
    }
  }

  private static CairnException refusal(String reason) {
    return new CairnException.Failure(Status.INVALID_ARGUMENT, reason).toException();
  }

  private boolean isSingleConnectionOfSpring() {
    try {
      ClassLoader loader = source.getClass().getClassLoader();
      return source.isWrapperFor(Class.forName(SINGLE_CONNECTION, false, loader));
    } catch (ClassNotFoundException | SQLException | RuntimeException noSuchSource) {
      return false;
    }
  }

  /** Closes the connection if this fails, unless it may be one of the program. */
  private boolean isShared(Connection connection) throws SQLException {
    try {
      return mustCompare(connection) && isReturnedAgain(connection);
    } catch (SQLException | RuntimeException failure) {
      try {
        release(connection, hasShared || isOfLastAppend(connection));
      } catch (SQLException second) {
        failure.addSuppressed(second);
      }
      throw failure;
    }
  }

  /** A pool could wait for its only connection. So a proxy is compared only for a reason. */
  private boolean mustCompare(Connection connection) throws SQLException {
    if (isOfDriver(connection)) {
      return !isCompared || hasShared;
    }
    // The handles of pools have classes of their own.
    return Proxy.isProxyClass(connection.getClass())
        && (isOfLastAppend(connection) || hasTransaction(connection));
  }

  private boolean isReturnedAgain(Connection first) throws SQLException {
    Connection second;
    try {
      second = source.getConnection();
    } catch (SQLException noSecond) {
      isCompared = true;
      return false;
    }
    boolean isSame = physical(first) == physical(second);
    hasShared |= isSame;
    isCompared = true;
    if (second != first) {
      release(second, isSame);
    }
    return isSame;
  }

  private boolean isOfLastAppend(Connection connection) {
    Connection last = ofLastAppend.get();
    try {
      return last != null && !last.isClosed() && physical(last) == physical(connection);
    } catch (SQLException closedMeanwhile) {
      return false;
    }
  }

  /** A proxy that shares a connection ignores {@code close}, or only counts it. */
  private static void release(Connection connection, boolean isShared) throws SQLException {
    if (!isShared || !isOfDriver(connection)) {
      connection.close();
    }
  }

  private static boolean isOfDriver(Connection connection) {
    return DRIVERS.stream().anyMatch(connection.getClass().getName()::startsWith);
  }

  /** The metadata of a driver names the driver's connection, also behind a proxy of Spring. */
  private static Connection physical(Connection connection) throws SQLException {
    return connection.getMetaData().getConnection().unwrap(Connection.class);
  }

  /** Whether a commit would end a transaction that has begun its work. JDBC has no such call. */
  private static boolean hasTransaction(Connection connection) throws SQLException {
    if (connection.getAutoCommit()) {
      return false;
    }
    String product = connection.getMetaData().getDatabaseProductName().toLowerCase(Locale.ROOT);
    switch (product) {
      case "sqlite":
        return refusesCheckpoint(connection);
      case "postgresql":
        return isTrue(connection, "SELECT pg_current_xact_id_if_assigned() IS NOT NULL");
      case "mariadb":
      case "mysql":
        return isTrue(connection, "SELECT @@in_transaction");
      default:
        return false;
    }
  }

  /** SQLite refuses it to a connection whose transaction has a lock, in each journal mode. */
  private static boolean refusesCheckpoint(Connection connection) throws SQLException {
    try {
      isTrue(connection, "PRAGMA wal_checkpoint(PASSIVE)");
      return false;
    } catch (SQLException failure) {
      if (failure.getErrorCode() != SQLITE_LOCKED) {
        throw failure;
      }
      return true;
    }
  }

  private static boolean isTrue(Connection connection, String query) throws SQLException {
    try (Statement statement = connection.createStatement();
        ResultSet rows = statement.executeQuery(query)) {
      return rows.next() && rows.getBoolean(1);
    }
  }
}
