package io.cairnlog.examples;

import static org.junit.jupiter.api.Assertions.assertEquals;

import io.cairnlog.CairnStore;
import io.cairnlog.JobState;
import io.cairnlog.Message;
import io.cairnlog.Outbox;
import io.cairnlog.Preset;
import io.cairnlog.StoreOptions;
import java.nio.file.Path;
import java.sql.Connection;
import java.sql.SQLException;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.sqlite.SQLiteDataSource;

/** A job that commits with the rows of a database, as a program would write it. */
class OrderTest {
  @Test
  void anOrderHasItsMail(@TempDir Path directory) throws SQLException {
    SQLiteDataSource dataSource = new SQLiteDataSource();
    dataSource.setUrl("jdbc:sqlite:" + directory.resolve("shop.db"));
    dataSource.setBusyTimeout(120_000);
    StoreOptions options = StoreOptions.builder().preset(Preset.JOBS).build();
    String id;
    try (CairnStore store = CairnStore.open(directory.resolve("jobs"), options)) {
      try (Outbox outbox = Outbox.of(store, dataSource)) {
        outbox.createTables();
        outbox.start();
        try (Connection connection = dataSource.getConnection()) {
          connection.setAutoCommit(false);
          // ... your own statements
          id = outbox.append(connection, Message.of("mails", "order 7"));
          connection.commit();
        }
      }
      // Closing waits 5 seconds for the relay. If that is too short, the next relay gets the row.
      try (Outbox next = Outbox.of(store, dataSource)) {
        next.relay();
      }
      assertEquals(JobState.READY, store.job("senders", id).orElseThrow().state());
    }
  }
}
