package io.cairnlog;

import java.lang.ref.Reference;
import java.lang.ref.WeakReference;
import java.lang.reflect.Proxy;
import java.sql.Connection;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.Collection;
import java.util.Collections;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.WeakHashMap;
import java.util.concurrent.ConcurrentLinkedQueue;
import javax.sql.DataSource;

/**
 * The data source of an outbox. It keeps the outbox from ending a transaction of the program.
 *
 * <p>An open transaction alone does not show whose it is, because a data source can begin one. It
 * is the program's if the program has appended on the same physical connection, or if Spring shares
 * that connection.
 */
final class Database {
  /** Inserts a row, and returns its id. */
  interface Insert {
    String run() throws SQLException;
  }

  private static final String SINGLE_CONNECTION =
      "org.springframework.jdbc.datasource.SingleConnectionDataSource";
  private static final String SPRING_TRANSACTIONS =
      "org.springframework.transaction.support.TransactionSynchronizationManager";
  private static final List<String> DRIVERS =
      List.of("org.sqlite.", "org.postgresql.", "org.mariadb.", "com.mysql.");

  /** For each physical connection, the handle with which the program has last appended on it. */
  private static final Map<Connection, Reference<Connection>> HANDLES =
      Collections.synchronizedMap(new WeakHashMap<>());
  /** The physical connections of running appends. Their transactions may not have begun yet. */
  private static final Collection<Connection> APPENDING = new ConcurrentLinkedQueue<>();

  private final DataSource source;
  private final boolean isSingle;
  private volatile boolean isUsed;
  /** The physical connection that the relay in the background has, or can take at any time. */
  private volatile Connection ofRelay;
  /** Whether that relay has got a connection on which the program appends. */
  private volatile boolean stopsRelay;
  /** Whether that relay has got a connection without auto-commit, and so has turned it on. */
  private volatile boolean relaySetsAutoCommit;

  Database(DataSource source) {
    this.source = source;
    Class<?> single = classFor(source, SINGLE_CONNECTION);
    this.isSingle = single != null && single.isInstance(source);
  }

  /** Gets a connection for a call of the program, or for a relay in the background. */
  OwnConnection connect(boolean isBackground) throws SQLException {
    if (isBackground && stopsRelay) {
      throw refusal();
    }
    Connection connection = source.getConnection();
    if (isBackground) {
      ofRelay = physical(connection);
      if (!isAutoCommit(connection)) {
        relaySetsAutoCommit = true;
      }
    }
    boolean isBusy = isBusy(connection, isBackground);
    OwnConnection.Release release =
        () -> {
          if (isBackground && !isSingle) {
            ofRelay = null;
          }
          release(connection, isBusy || (isBackground && stopsRelay));
        };
    if (isBusy) {
      release.run();
      throw refusal();
    }
    isUsed = true;
    return OwnConnection.of(connection, release);
  }

  /** Returns the name of the database's product, and leaves all transactions alone. */
  String productName() throws SQLException {
    Connection connection = source.getConnection();
    try {
      return connection.getMetaData().getDatabaseProductName();
    } finally {
      release(connection, isBusy(connection, false));
    }
  }

  /** Records an append, and runs it. Fails if a started relay has its connection. */
  String append(Connection connection, boolean hasRelay, Insert insert) throws SQLException {
    if (isAutoCommit(connection) && !relaySetsAutoCommit && !stopsRelay) {
      // The program wants no transaction, so the relay can end none.
      return insert.run();
    }
    Connection physical = physical(connection);
    // This comes before the check, so that a relay that connects meanwhile sees the append.
    APPENDING.add(physical);
    try {
      HANDLES.put(physical, new WeakReference<>(connection));
      if (hasRelay && (stopsRelay || physical == ofRelay)) {
        stopsRelay = true;
        throw refusal();
      }
      return insert.run();
    } finally {
      APPENDING.remove(physical);
    }
  }

  /** Whether the program is known to have a transaction on this connection. */
  private boolean isBusy(Connection connection, boolean isBackground) {
    Connection physical = physical(connection);
    Reference<Connection> noted = HANDLES.get(physical);
    Connection handle = noted == null ? null : noted.get();
    if (handle != null && isOpen(handle)) {
      boolean isBusy = APPENDING.contains(physical) || hasTransaction(connection);
      if (isBusy && isBackground) {
        stopsRelay = true;
      }
      return isBusy;
    }
    // Before its first use, a single connection can have a transaction from its set-up.
    boolean isShared = (isSingle && isUsed) || isProxyInTransactionOfSpring(connection);
    return isShared && hasTransaction(connection);
  }

  /** A proxy that shares a connection ignores {@code close}, or only counts it. */
  private void release(Connection connection, boolean isOfProgram) throws SQLException {
    boolean isOfDriver = DRIVERS.stream().anyMatch(connection.getClass().getName()::startsWith);
    if (!isOfDriver || !(isOfProgram || isSingle)) {
      connection.close();
    }
  }

  private static CairnException refusal() {
    String reason =
        "the outbox would commit your open transaction, because its data source returns your"
            + " connection: give the outbox a pool, such as HikariCP. Or do not start the relay,"
            + " and call the outbox after your commit";
    return new CairnException.Failure(Status.INVALID_ARGUMENT, reason).toException();
  }

  private static boolean isProxyInTransactionOfSpring(Connection connection) {
    boolean isProxy = Proxy.isProxyClass(connection.getClass());
    Class<?> manager = isProxy ? classFor(connection, SPRING_TRANSACTIONS) : null;
    try {
      return manager != null
          && (Boolean) manager.getMethod("isActualTransactionActive").invoke(null);
    } catch (ReflectiveOperationException otherVersion) {
      return false;
    }
  }

  /** Returns null if the class loader of an object has no such class. */
  private static Class<?> classFor(Object object, String name) {
    try {
      return Class.forName(name, false, object.getClass().getClassLoader());
    } catch (ClassNotFoundException missing) {
      return null;
    }
  }

  /** The metadata of a driver names the driver's connection, also behind a proxy of Spring. */
  private static Connection physical(Connection connection) {
    try {
      Connection inner = connection.getMetaData().getConnection().unwrap(Connection.class);
      return inner != null ? inner : connection;
    } catch (SQLException | RuntimeException closedOrOpaque) {
      return connection;
    }
  }

  private static boolean isOpen(Connection connection) {
    try {
      return !connection.isClosed();
    } catch (SQLException broken) {
      return false;
    }
  }

  private static boolean isAutoCommit(Connection connection) {
    try {
      return connection.getAutoCommit();
    } catch (SQLException broken) {
      return false;
    }
  }

  /** Whether a commit would end a transaction that has begun its work. JDBC has no such call. */
  private static boolean hasTransaction(Connection connection) {
    try {
      if (connection.getAutoCommit()) {
        return false;
      }
      return switch (connection.getMetaData().getDatabaseProductName().toLowerCase(Locale.ROOT)) {
        case "sqlite" -> {
          isTrue(connection, "PRAGMA wal_checkpoint(PASSIVE)");
          yield false;
        }
        case "postgresql" ->
            isTrue(connection, "SELECT pg_current_xact_id_if_assigned() IS NOT NULL");
        case "mariadb", "mysql" -> isTrue(connection, "SELECT @@in_transaction");
        default -> false;
      };
    } catch (SQLException refused) {
      // SQLite refuses a transaction that has a lock, and PostgreSQL one that has failed.
      return isOpen(connection);
    }
  }

  private static boolean isTrue(Connection connection, String query) throws SQLException {
    try (Statement statement = connection.createStatement();
        ResultSet rows = statement.executeQuery(query)) {
      return rows.next() && rows.getBoolean(1);
    }
  }
}
