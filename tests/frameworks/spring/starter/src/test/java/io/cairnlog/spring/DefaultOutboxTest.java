package io.cairnlog.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.junit.jupiter.api.Assertions.assertTimeoutPreemptively;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_REQUIRED;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_REQUIRES_NEW;

import com.zaxxer.hikari.HikariDataSource;
import jakarta.persistence.EntityManager;
import jakarta.persistence.EntityManagerFactory;
import java.io.IOException;
import java.net.URL;
import java.net.URLClassLoader;
import java.nio.file.Files;
import java.nio.file.Path;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import javax.sql.DataSource;
import org.aopalliance.intercept.MethodInterceptor;
import org.aopalliance.intercept.MethodInvocation;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.aop.framework.ProxyFactory;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Primary;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DelegatingDataSource;
import org.springframework.jdbc.datasource.DriverManagerDataSource;
import org.springframework.jdbc.support.JdbcTransactionManager;
import org.springframework.orm.jpa.EntityManagerHolder;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionTemplate;

/** Without its property, the outbox is used wherever it can be, and makes nothing fail. */
class DefaultOutboxTest extends DatabaseCase {
  private static final List<Class<?>> BEANS = List.of(Jdbc.class);

  private JdbcTemplate database() {
    return new JdbcTemplate(bean(DataSource.class));
  }

  private void order(String job) {
    in(
        PROPAGATION_REQUIRED,
        status -> {
          database().execute("CREATE TABLE IF NOT EXISTS orders (name VARCHAR(100))");
          database().update("INSERT INTO orders VALUES (?)", job);
          append(job);
        });
  }

  private long orders() {
    return database().queryForObject("SELECT COUNT(*) FROM orders", Long.class);
  }

  private void assertAppendsAfterTheCommit() {
    order("direct");
    assertThat(orders()).isPositive();
    assertThat(stored()).containsExactly("direct");
    assertThat(throughOutbox()).isEmpty();
  }

  @Test
  void aJobWaitsInTheTableIfTheStoreIsGoneAtItsCommit() {
    startWith(BEANS);
    in(
        PROPAGATION_REQUIRED,
        status -> {
          append("saved");
          afterCommit(store()::close);
        });
    context.close();
    startWith(BEANS, "cairnlog.outbox.create-tables=false");
    assertThat(relayed()).containsExactly("saved");
    assertThat(throughOutbox()).containsExactly("saved");
  }

  @Test
  void theRowOfAnotherProgramIsRelayed() {
    startWith(BEANS);
    database().update("INSERT INTO cairnlog_outbox (topic, body) VALUES ('mails', 'foreign')");
    assertThat(relayed()).containsExactly("foreign");
  }

  @ParameterizedTest
  @ValueSource(
      strings = {
        "url=jdbc:h2:mem:default",
        "url=jdbc:sqlite::memory:",
        "url=${sqlite}&busy_timeout=0",
        "cairnlog.outbox.create-tables=false",
        "cairnlog.outbox.table=no-name",
        "cairnlog.test.enabled=true"
      })
  void whereItCannotBeUsedJobsFollowTheirCommit(String property) {
    startWith(BEANS, property);
    assertAppendsAfterTheCommit();
  }

  @Test
  void aSingleConnectionGetsNoRelay() {
    start(List.of(SharedConnectionTest.OneConnection.class, Jdbc.class));
    assertAppendsAfterTheCommit();
  }

  @Test
  void theTableOfAnotherStoreGetsNoJob() {
    startWith(BEANS);
    startWith(BEANS, "cairnlog.path=" + directory.resolve("other"));
    assertAppendsAfterTheCommit();
  }

  @ParameterizedTest
  @ValueSource(
      strings = {
        "DROP TABLE cairnlog_outbox",
        "UPDATE cairnlog_outbox_store SET outbox = '7'",
        "CREATE TRIGGER refuse BEFORE INSERT ON cairnlog_outbox WHEN NEW.body = X'32'"
            + " BEGIN SELECT RAISE(ABORT, 'no'); END"
      })
  void aTableThatChangesLosesNoJobAndDoublesNone(String change) {
    startWith(BEANS);
    database().execute(change);
    in(
        PROPAGATION_REQUIRED,
        status -> {
          order("1");
          order("2");
        });
    assertThat(orders()).isEqualTo(2);
    assertThat(stored()).containsExactly("1", "2");
    assertThat(throughOutbox()).isEmpty();
  }

  @Test
  void aTransactionOfAnotherDatabaseCommits() {
    startWith(List.of(Jdbc.class, TransactionTest.Tenants.class));
    DataSource other = new DriverManagerDataSource("jdbc:sqlite::memory:");
    new TransactionTemplate(new JdbcTransactionManager(other))
        .executeWithoutResult(status -> append("foreign"));
    order("default");
    await(() -> stored().contains("default"));
    bean(TransactionTest.Tenants.class).current = Thread.currentThread().getName();
    order("tenant");
    assertThat(stored()).containsExactly("foreign", "default", "tenant");
    assertThat(throughOutbox()).containsExactly("default");
  }

  static class SecondManager {
    @Bean(defaultCandidate = false)
    JdbcTransactionManager second() {
      return new JdbcTransactionManager(new DriverManagerDataSource("jdbc:sqlite::memory:"));
    }
  }

  @Test
  void aJobOfAnotherDatabaseIsNoRowOfTheOuterTransaction() {
    startWith(List.of(Jdbc.class, SecondManager.class));
    database().execute("CREATE TABLE orders (name VARCHAR(100))");
    TransactionTemplate second =
        new TransactionTemplate(context.getBean("second", JdbcTransactionManager.class));
    in(
        PROPAGATION_REQUIRED,
        outer -> {
          second.executeWithoutResult(
              inner -> {
                database().update("INSERT INTO orders VALUES ('undone')");
                append("committed");
              });
          outer.setRollbackOnly();
        });
    assertThat(relayed()).containsExactly("committed");
  }

  @Test
  void aDirectJobFollowsTheRowsBeforeIt() {
    startWith(BEANS);
    List<String> sent = new ArrayList<>();
    for (int number = 0; number < 10; number++) {
      List<String> jobs = List.of("a" + number, "b" + number, "c" + number, "d" + number);
      order(jobs.get(0));
      append(jobs.get(1));
      in(
          PROPAGATION_REQUIRED,
          status -> {
            order(jobs.get(2));
            afterCommit(() -> append(jobs.get(3)));
          });
      sent.addAll(jobs);
    }
    assertThat(relayed()).isEqualTo(sent);
    assertThat(throughOutbox()).hasSize(20);
  }

  @Test
  void anEmptySchemaIsLeftToFlywayUntilTheFirstTransaction() throws IOException {
    Path classes = directory.resolve("classes");
    Path flyway = Files.createDirectories(classes.resolve("org/flywaydb/core"));
    Files.createFile(flyway.resolve("Flyway.class"));
    URL[] path = {classes.toUri().toURL()};
    try (URLClassLoader loader = new URLClassLoader(path, getClass().getClassLoader())) {
      initializers.add(application -> application.setClassLoader(loader));
      startWith(BEANS);
      assertThat(database().queryForList("SELECT name FROM sqlite_master")).isEmpty();
      order("first");
      assertThat(relayed()).containsExactly("first").isEqualTo(throughOutbox());
    }
  }

  /** Answers as PostgreSQL does after a statement has failed. */
  static class Aborting {
    @Bean
    @Primary
    DataSource aborting(HikariDataSource pool) {
      return new DelegatingDataSource(pool) {
        @Override
        public Connection getConnection() throws SQLException {
          ProxyFactory proxy = new ProxyFactory(pool.getConnection());
          proxy.addAdvice((MethodInterceptor) Aborting::answer);
          return (Connection) proxy.getProxy();
        }
      };
    }

    private static Object answer(MethodInvocation call) throws Throwable {
      if (call.getMethod().getName().equals("setSavepoint")) {
        throw new SQLException("the transaction is aborted", "25P02");
      }
      return call.proceed();
    }
  }

  @Test
  void aTransactionThatTheDatabaseHasAbortedHasNoJobs() {
    startWith(List.of(Jdbc.class, Aborting.class));
    in(PROPAGATION_REQUIRED, status -> append("undone"));
    assertThat(relayed()).isEmpty();
  }

  @Test
  void aDatabaseThatIsAwayAtTheStartIsUsedLater() throws IOException {
    Path folder = directory.resolve("later");
    startWith(BEANS, "url=jdbc:sqlite:" + folder.resolve("shop.db"));
    Files.createDirectory(folder);
    await(() -> bean(JobOutbox.class).metrics().isPresent());
    order("later");
    await(() -> throughOutbox().contains("later"));
  }

  static class DatabaseThatNeedsTheTemplate {
    @Bean
    HikariDataSource dataSource(CairnTemplate jobs, @Value("${file}") String file) {
      HikariDataSource pool = new HikariDataSource();
      pool.setJdbcUrl("jdbc:sqlite:" + file);
      pool.setMaximumPoolSize(1);
      pool.setConnectionTimeout(LONG.multipliedBy(2).toMillis());
      return pool;
    }
  }

  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void theDatabaseMayDependOnTheTemplate(boolean isLazy) {
    start(
        List.of(DatabaseThatNeedsTheTemplate.class, Jdbc.class),
        "file=" + directory.resolve("shop.db"),
        "spring.main.lazy-initialization=" + isLazy);
    order("first");
    order("second");
    await(() -> throughOutbox().equals(List.of("first", "second")));
  }

  @Test
  void aRequestThatKeepsTheOnlyConnectionDoesNotWaitForTheRelay() {
    start(
        List.of(DatabaseThatNeedsTheTemplate.class, Jpa.class),
        "file=" + directory.resolve("shop.db"));
    assertTimeoutPreemptively(LONG, this::orderTwiceInOneSession);
    assertThat(relayed()).containsExactlyInAnyOrder("first", "second", "direct");
    assertThat(throughOutbox()).containsExactly("first", "second");
  }

  /** Does what {@code spring.jpa.open-in-view} does. */
  private void orderTwiceInOneSession() {
    EntityManagerFactory factory = bean(EntityManagerFactory.class);
    try (EntityManager session = factory.createEntityManager()) {
      TransactionSynchronizationManager.bindResource(factory, new EntityManagerHolder(session));
      order("first");
      order("second");
      append("direct");
      TransactionSynchronizationManager.unbindResource(factory);
    }
  }

  static class TwoDatabases {
    @Bean
    DataSource second() {
      return new DriverManagerDataSource("jdbc:sqlite::memory:");
    }
  }

  @Test
  void anApplicationWithoutAPrimaryDatabaseStarts() {
    startWith(List.of(TwoDatabases.class));
    new TransactionTemplate(new JdbcTransactionManager(bean(HikariDataSource.class)))
        .executeWithoutResult(status -> append("direct"));
    assertThat(stored()).containsExactly("direct");
  }

  @Test
  void inSqliteATransactionCanReadAndThenWrite() {
    startWith(BEANS);
    order("0");
    for (int number = 1; number < 20; number++) {
      in(
          PROPAGATION_REQUIRED,
          status -> {
            long count = orders();
            // Any relay has now seen the last row, and will delete it.
            await(() -> stored().size() == count);
            order(Long.toString(count));
          });
    }
    assertThat(relayed()).hasSize(20).isEqualTo(throughOutbox());
  }

  static class Worker {
    final BlockingQueue<Long> rowsSeen = new LinkedBlockingQueue<>();
    private final TransactionTemplate transactions;
    private final JdbcTemplate database;

    Worker(PlatformTransactionManager manager, DataSource source) {
      transactions = new TransactionTemplate(manager);
      database = new JdbcTemplate(source);
    }

    @CairnListener(topic = "mails")
    void send(String mail) {
      String count = "SELECT COUNT(*) FROM cairnlog_outbox";
      rowsSeen.add(transactions.execute(status -> database.queryForObject(count, Long.class)));
    }
  }

  /** A transaction that has seen the row could not write after its deletion. */
  @Test
  void inSqliteTheJobOfAnotherProcessBeginsAfterItsRowIsDeleted() throws Exception {
    startWith(List.of(Jdbc.class, Worker.class));
    Worker worker = bean(Worker.class);
    startWith(BEANS);
    for (int number = 0; number < 20; number++) {
      order(Integer.toString(number));
      assertThat(next(worker.rowsSeen)).isZero();
    }
    assertThat(throughOutbox()).hasSize(20);
  }

  @Test
  void inSqliteAJobDisturbsNoOtherTransaction() {
    startWith(BEANS);
    order("first");
    in(
        PROPAGATION_REQUIRED,
        outer -> {
          append("outer");
          in(PROPAGATION_REQUIRES_NEW, inner -> order("writes"));
        });
    in(
        PROPAGATION_REQUIRED,
        outer -> {
          orders();
          in(PROPAGATION_REQUIRES_NEW, inner -> append("only appends"));
          order("last");
        });
    assertThat(relayed()).containsExactly("first", "writes", "outer", "only appends", "last");
    assertThat(throughOutbox()).contains("first", "writes", "last").doesNotContain("only appends");
  }
}
