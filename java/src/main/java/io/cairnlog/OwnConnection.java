package io.cairnlog;

import java.sql.Connection;
import java.sql.SQLException;
import javax.sql.DataSource;

/**
 * A connection of an outbox. Each statement is a transaction that reads only committed rows, and
 * takes no locks that would disturb those of the program. A pool gets it back as it was.
 */
final class OwnConnection implements AutoCloseable {
  final Connection connection;
  private boolean hadTransactions;
  private Integer isolation;

  private OwnConnection(Connection connection) {
    this.connection = connection;
  }

  static OwnConnection from(DataSource database) throws SQLException {
    OwnConnection own = new OwnConnection(database.getConnection());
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
    try (Connection own = connection) {
      if (isolation != null) {
        own.setTransactionIsolation(isolation);
      }
      if (hadTransactions) {
        own.setAutoCommit(false);
      }
    }
  }
}
