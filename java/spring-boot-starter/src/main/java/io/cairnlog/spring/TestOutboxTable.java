package io.cairnlog.spring;

import io.cairnlog.spring.CairnlogProperties.OutboxSettings;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.UUID;
import javax.sql.DataSource;
import org.springframework.jdbc.datasource.SingleConnectionDataSource;

/**
 * The outbox's table for one test context. A table belongs to one store, but contexts can share a
 * database.
 */
final class TestOutboxTable implements AutoCloseable {
  private final DataSource database;
  private final String name;
  private final boolean hasNoRelay;

  TestOutboxTable(DataSource database, OutboxSettings configured) throws SQLException {
    this.database = database;
    String schema = configured.table().substring(0, configured.table().indexOf('.') + 1);
    this.name = schema + "cairnlog_test_" + UUID.randomUUID().toString().replace("-", "");
    this.hasNoRelay = database.isWrapperFor(SingleConnectionDataSource.class) || isOnH2();
  }

  private boolean isOnH2() throws SQLException {
    try (Connection connection = database.getConnection()) {
      return connection.getMetaData().getDatabaseProductName().equals("H2");
    }
  }

  /**
   * The relay has no SQL for H2, and needs a connection of its own. Without a relay, jobs wait for
   * their commit in memory.
   */
  OutboxSettings settings() {
    return new OutboxSettings(!hasNoRelay, name, true);
  }

  @Override
  public void close() throws SQLException {
    if (hasNoRelay) {
      return;
    }
    try (Connection connection = database.getConnection();
        Statement statement = connection.createStatement()) {
      statement.execute("DROP TABLE IF EXISTS " + name);
      statement.execute("DROP TABLE IF EXISTS " + name + "_store");
      if (!connection.getAutoCommit()) {
        connection.commit();
      }
    }
  }
}
