package io.cairnlog.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_REQUIRED;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_REQUIRES_NEW;

import com.zaxxer.hikari.HikariDataSource;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import javax.sql.DataSource;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.context.annotation.Bean;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DriverManagerDataSource;
import org.springframework.jdbc.support.JdbcTransactionManager;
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
