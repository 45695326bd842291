package io.cairnlog;

import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.lang.reflect.InvocationHandler;
import java.lang.reflect.Proxy;
import java.nio.file.Path;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.sql.Statement;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.logging.Logger;
import javax.sql.DataSource;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;
import org.junit.jupiter.api.io.TempDir;

/** The outbox with SQLite, or with the database that CAIRNLOG_JDBC_URL names. */
class OutboxTest extends StoreTestCase {
  private final AtomicInteger refusals = new AtomicInteger();
  private String url;
  private DataSource database;

  @BeforeEach
  void emptyTheDatabase(@TempDir Path folder) throws SQLException {
    String sqlite = "jdbc:sqlite:" + folder.resolve("db") + "?busy_timeout=" + LONG.toMillis();
    url = System.getenv().getOrDefault("CAIRNLOG_JDBC_URL", sqlite);
    database = sourceOf(this::connect);
    execute("DROP TABLE IF EXISTS cairnlog_outbox");
    execute("DROP TABLE IF EXISTS cairnlog_outbox_store");
  }

  private DataSource sourceOf(Callable<Connection> connect) {
    Class<?>[] kind = {DataSource.class};
    ClassLoader loader = getClass().getClassLoader();
    return (DataSource) Proxy.newProxyInstance(loader, kind, (self, method, no) -> connect.call());
  }

  private Connection connect() throws SQLException {
    if (refusals.getAndUpdate(left -> Math.max(left - 1, 0)) > 0) {
      throw new SQLException("the database is down");
    }
    Connection connection = DriverManager.getConnection(url);
    connection.setTransactionIsolation(Connection.TRANSACTION_SERIALIZABLE);
    connection.setAutoCommit(false);
    return connection;
  }

  private void execute(String sql) throws SQLException {
    try (Connection connection = connect();
        Statement statement = connection.createStatement()) {
      statement.execute(sql);
      connection.commit();
    }
  }

  private void createTables(CairnStore store) throws SQLException {
    try (Outbox outbox = Outbox.of(store, database)) {
      outbox.createTables();
    }
  }

  private CairnStore openJobs() {
    return CairnStore.open(directory, small().preset(Preset.JOBS).build());
  }

  @Test
  void aCheckRefusesAnIllegalJobAndStoresNothing() {
    try (CairnStore store = openJobs()) {
      Outbox.check(store, message("legal"));
      Message illegal = Message.of("orders.created", "7");
      CairnException refusal =
          assertThrows(CairnException.class, () -> Outbox.check(store, illegal));
      assertEquals(Status.TOPIC_ILLEGAL, refusal.status());
      assertEquals(0, store.maxOffset());
    }
  }

  @Test
  void aJobCommitsWithItsTransaction() throws SQLException {
    byte[] body = {0, -1, -128, 39};
    try (CairnStore store = openJobs();
        Outbox outbox = Outbox.of(store, database);
        Connection connection = connect()) {
      outbox.createTables();
      assertEquals(2, outbox.schema().size());
      outbox.append(connection, message("undone"));
      connection.rollback();
      assertThrows(CairnException.class, () -> outbox.append(connection, Message.of("a b", body)));
      Message later = Message.builder(TOPIC, body).delay(Duration.ofHours(1)).build();
      String id = outbox.append(connection, later);
      assertFalse(connection.isClosed());
      connection.commit();
      execute("INSERT INTO cairnlog_outbox (topic, body) VALUES ('a b', 'wrong')");
      assertEquals(2, outbox.metrics().waiting());
      assertEquals(1, outbox.relay());
      JobInfo job = store.job("g", id).orElseThrow();
      assertEquals(JobState.SCHEDULED, job.state());
      assertArrayEquals(body, job.message().body());
      assertEquals("OutboxMetrics[waiting=0, refused=1, oldestAge=PT0S]", "" + outbox.metrics());
      assertTrue(outbox.metrics().toPrometheus("shop").contains("state=\"refused\"} 1\n"));
      assertThrows(CairnException.class, () -> Outbox.of(store, database, "a b"));
    }
  }

  @Test
  void anAppendToTheTableOfAnotherStoreWarnsOnce(@TempDir Path elsewhere) throws SQLException {
    List<String> logged = new CopyOnWriteArrayList<>();
    Logger logger = Logger.getLogger("io.cairnlog.outbox");
    logger.setFilter(event -> logged.add(event.getMessage()));
    try (CairnStore owner = openJobs();
        CairnStore other = CairnStore.open(elsewhere, small().preset(Preset.JOBS).build());
        Outbox own = Outbox.of(owner, database);
        Outbox foreign = Outbox.of(other, database);
        Connection connection = connect()) {
      own.createTables();
      own.relay();
      own.append(connection, message("own"));
      foreign.append(connection, message("first"));
      foreign.append(connection, message("second"));
      connection.rollback();
      // The refusal of this row is logged after all warnings.
      execute("INSERT INTO cairnlog_outbox (topic, body) VALUES ('last row', 'wrong')");
      assertEquals(0, own.relay());
      eventually("no refusal", () -> logged.stream().anyMatch(line -> line.contains("last row")));
      assertEquals(1, logged.stream().filter(line -> line.contains("another store")).count());
    } finally {
      logger.setFilter(null);
    }
  }

  /** Its transaction has the write lock of SQLite. */
  private Connection connectAndWrite() throws SQLException {
    Connection connection = connect();
    try (Statement statement = connection.createStatement()) {
      statement.execute("INSERT INTO cairnlog_outbox (topic, body) VALUES ('set-up', 'row')");
    }
    return connection;
  }

  @Test
  void aDataSourceMayBeginAWriteTransaction() throws SQLException {
    AtomicInteger calls = new AtomicInteger();
    Callable<Connection> connect =
        () -> {
          assertEquals(1, calls.incrementAndGet());
          return connectAndWrite();
        };
    try (CairnStore store = openJobs();
        Outbox outbox = Outbox.of(store, sourceOf(connect))) {
      createTables(store);
      assertEquals(1, outbox.relay());
    }
  }

  @Test
  void aDataSourceMayKeepAConnectionWithItsOwnTransaction() throws SQLException {
    try (CairnStore store = openJobs()) {
      createTables(store);
      try (Connection kept = connectAndWrite();
          Outbox outbox = Outbox.of(store, sourceOf(() -> kept))) {
        assertEquals(1, outbox.relay());
      }
    }
  }

  @Test
  void theConnectionOfTheProgramIsUsedOnlyBetweenItsTransactions() throws SQLException {
    try (CairnStore store = openJobs();
        Connection connection = connect();
        Outbox outbox = Outbox.of(store, sourceOf(() -> connection))) {
      createTables(store);
      outbox.append(connection, message("undone"));
      assertEquals(2, outbox.schema().size());
      List<Executable> calls = List.of(outbox::relay, outbox::metrics, outbox::createTables);
      for (Executable call : calls) {
        String refusal = assertThrows(CairnException.class, call).getMessage();
        assertTrue(refusal.contains("your open transaction"), refusal);
      }
      connection.rollback();
      outbox.append(connection, message("committed"));
      connection.commit();
      assertEquals(1, outbox.relay());
    }
  }

  @Test
  void aRelayInTheBackgroundRefusesTheConnectionOfTheProgram() throws SQLException {
    try (CairnStore store = openJobs();
        Connection connection = connect()) {
      try (Outbox outbox = Outbox.of(store, sourceOf(() -> connection))) {
        createTables(store);
        outbox.append(connection, message("undone"));
        outbox.start();
        eventually("no refusal", () -> refusesAppend(outbox, connection));
      }
      connection.rollback();
      try (Outbox own = Outbox.of(store, database)) {
        assertEquals(0, own.relay());
      }
      assertFalse(store.topics().contains(TOPIC));
    }
  }

  @Test
  void aRelayInTheBackgroundSharesAConnectionOnlyIfTheProgramWantsAutoCommit() throws Exception {
    assertFalse(refusesAppendDuringAPass(true));
    assertTrue(refusesAppendDuringAPass(false));
  }

  private boolean refusesAppendDuringAPass(boolean isAutoCommit) throws Exception {
    CompletableFuture<Void> isInPass = new CompletableFuture<>();
    CompletableFuture<Void> mayContinue = new CompletableFuture<>();
    try (CairnStore store = openJobs();
        Connection connection = connect()) {
      createTables(store);
      connection.setAutoCommit(isAutoCommit);
      InvocationHandler pausing =
          (self, method, arguments) -> {
            if (method.getName().equals("prepareStatement") && isInPass.complete(null)) {
              mayContinue.join();
            }
            return method.getName().equals("close") ? null : method.invoke(connection, arguments);
          };
      Class<?>[] kind = {Connection.class};
      Object shared = Proxy.newProxyInstance(getClass().getClassLoader(), kind, pausing);
      try (Outbox outbox = Outbox.of(store, sourceOf(() -> (Connection) shared)).start()) {
        try {
          isInPass.get(LONG.toMillis(), TimeUnit.MILLISECONDS);
          return refusesAppend(outbox, connection);
        } finally {
          mayContinue.complete(null);
        }
      }
    }
  }

  private boolean refusesAppend(Outbox outbox, Connection connection) {
    try {
      outbox.append(connection, message("undone"));
      return false;
    } catch (CairnException refusal) {
      return refusal.getMessage().contains("do not start the relay");
    } catch (SQLException failure) {
      throw new AssertionError(failure);
    }
  }

  @Test
  void theRelayOutlastsFailuresAndEndsWithALastPass() throws SQLException {
    ConsumerOptions options = ConsumerOptions.builder("g").subscribe(TOPIC).build();
    try (CairnStore store = openJobs();
        Consumer consumer = store.groups().consumer(options);
        Connection connection = connect()) {
      Outbox outbox = Outbox.of(store, database);
      outbox.createTables();
      refusals.set(3);
      outbox.start().append(connection, message("first"));
      connection.commit();
      assertEquals("first", consumer.poll(1, Duration.ofMinutes(1)).get(0).message().text());
      String last = outbox.append(connection, message("last"));
      connection.commit();
      long begin = System.nanoTime();
      outbox.close();
      // Closing waits only so long for the last pass.
      if (System.nanoTime() - begin < Duration.ofSeconds(5).toNanos()) {
        assertEquals(JobState.READY, store.job("other", last).orElseThrow().state());
      }
      assertThrows(CairnException.class, () -> outbox.append(connection, message("closed")));
    }
  }
}
