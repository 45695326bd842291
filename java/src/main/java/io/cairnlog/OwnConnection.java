package io.cairnlog;

import java.sql.Connection;
import java.sql.SQLException;

/**
 * A connection of an outbox. Each statement is a transaction that reads only committed rows, and
 * takes no locks that would disturb those of the program. A pool gets it back as it was.
 */
final class OwnConnection implements AutoCloseable {
  /** Gives the connection back to its owner. */
  interface Release {
    void run() throws SQLException;
  }

  final Connection connection;
  private final Release release;
  private boolean hadTransactions;
  private Integer isolation;

  private OwnConnection(Connection connection, Release release) {
    this.release = release;
    this.connection = connection;
  }

  static OwnConnection of(Connection connection, Release release) throws SQLException {
    OwnConnection own = new OwnConnection(connection, release);
    try {
      own.prepare();
      return own;
    } catch (SQLException | RuntimeException failure) {
      try (own) {
        throw failure;
      }
    }
  }

  private void prepare() throws SQLException {
    hadTransactions = !connection.getAutoCommit();
    connection.setAutoCommit(true);
    int wanted = Connection.TRANSACTION_READ_COMMITTED;
    if (connection.getMetaData().supportsTransactionIsolationLevel(wanted)) {
      int found = connection.getTransactionIsolation();
      if (found != wanted) {
        isolation = found;
        connection.setTransactionIsolation(wanted);
      }
    }
  }

  @Override
  public void close() throws SQLException {
    try {
      if (isolation != null) {
        connection.setTransactionIsolation(isolation);
      }
      if (hadTransactions) {
        connection.setAutoCommit(false);
      }
    } finally {
      release.run();
    }
  }
}
