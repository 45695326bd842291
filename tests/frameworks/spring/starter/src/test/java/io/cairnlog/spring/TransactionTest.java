package io.cairnlog.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_NESTED;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_NOT_SUPPORTED;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_REQUIRED;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_REQUIRES_NEW;

import com.zaxxer.hikari.HikariDataSource;
import io.cairnlog.CairnException;
import io.cairnlog.Message;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.function.Consumer;
import javax.sql.DataSource;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.NullSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Primary;
import org.springframework.jdbc.datasource.DriverManagerDataSource;
import org.springframework.jdbc.datasource.lookup.AbstractRoutingDataSource;
import org.springframework.jdbc.support.JdbcTransactionManager;
import org.springframework.transaction.IllegalTransactionStateException;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionStatus;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionTemplate;

/** A job is appended if and only if its transaction commits, with and without the outbox. */
class TransactionTest extends DatabaseCase {
  static class Tenants {
    volatile String current;

    @Bean
    @Primary
    DataSource routing(HikariDataSource pool) {
      AbstractRoutingDataSource routing =
          new AbstractRoutingDataSource() {
            @Override
            protected Object determineCurrentLookupKey() {
              return Thread.currentThread().getName().equals(current) ? "tenant" : null;
            }
          };
      routing.setDefaultTargetDataSource(pool);
      routing.setTargetDataSources(
          Map.of("tenant", new DriverManagerDataSource("jdbc:sqlite::memory:")));
      return routing;
    }
  }

  @Test
  void theOutboxRefusesATransactionThatIsRoutedToAnotherDatabase() {
    startWith(List.of(Jdbc.class, Tenants.class), OUTBOX);
    in(PROPAGATION_REQUIRED, status -> append("default"));
    await(() -> stored().contains("default"));
    bean(Tenants.class).current = Thread.currentThread().getName();
    assertThatThrownBy(() -> in(PROPAGATION_REQUIRED, status -> append("tenant")))
        .hasMessageContaining("routed to another one");
  }

  @Test
  void theRelayGivesItsConnectionBackAfterEachPass() {
    startWith(List.of(Jdbc.class), OUTBOX);
    in(PROPAGATION_REQUIRED, status -> append("first"));
    await(() -> stored().contains("first"));
    // New jobs keep the relay from a quiet time.
    await(
        () -> {
          boolean isFree =
              bean(HikariDataSource.class).getHikariPoolMXBean().getActiveConnections() == 0;
          in(PROPAGATION_REQUIRED, status -> append("more"));
          return isFree;
        });
  }

  @ParameterizedTest(name = "outbox {0}, JPA {1}, auto-commit {2}")
  @CsvSource({
    "false, false, true",
    "true, false, true",
    "true, false, false",
    "false, true, true",
    "true, true, true",
    "true, true, false",
    ", false, true",
    ", true, false"
  })
  void onlyCommittedJobsAreAppended(Boolean outbox, boolean jpa, boolean autoCommit) {
    startWith(List.of(jpa ? Jpa.class : Jdbc.class), outbox(outbox), "auto-commit=" + autoCommit);
    in(
        PROPAGATION_REQUIRED,
        outer -> {
          append("first");
          in(PROPAGATION_REQUIRED, joined -> append("second"));
          jobs().append("later", "7", job -> job.delay(Duration.ofDays(1)).uniqueKey("key"));
          assertThat(stored()).isEmpty();
          if (Boolean.TRUE.equals(outbox)) {
            assertThat(rows()).isEqualTo(3);
          }
          assertThatThrownBy(() -> jobs().append("a.b", "7")).isInstanceOf(CairnException.class);
        });
    assertThat(relayed()).containsExactly("first", "second");
    assertThat(backlog("later").scheduled()).isEqualTo(1);

    in(
        PROPAGATION_REQUIRED,
        outer -> {
          in(PROPAGATION_REQUIRES_NEW, inner -> append("new"));
          append("rolled back");
          in(PROPAGATION_NOT_SUPPORTED, none -> append("outside"));
          outer.setRollbackOnly();
        });

    TransactionTemplate readOnly = new TransactionTemplate(bean(PlatformTransactionManager.class));
    readOnly.setReadOnly(true);
    readOnly.executeWithoutResult(
        status -> {
          append("read");
          assertThat(stored()).doesNotContain("read");
        });
    assertThat(stored()).contains("read");

    in(PROPAGATION_REQUIRED, status -> afterCommit(() -> append("late")));
    assertThat(relayed())
        .containsExactlyInAnyOrder("first", "second", "new", "outside", "read", "late");
  }

  @ParameterizedTest
  @NullSource
  @ValueSource(booleans = {false, true})
  void aRollbackToASavepointDropsTheJobsAfterIt(Boolean outbox) {
    startWith(List.of(Jdbc.class), outbox(outbox));
    Consumer<TransactionStatus> failing =
        nested -> {
          in(PROPAGATION_NESTED, deeper -> append("dropped"));
          nested.setRollbackOnly();
        };
    in(
        PROPAGATION_REQUIRED,
        outer -> {
          in(PROPAGATION_NESTED, failing);
          append("before");
          in(PROPAGATION_NESTED, failing);
          in(PROPAGATION_NESTED, nested -> append("nested"));
        });
    assertThat(relayed()).containsExactly("before", "nested");
  }

  @Test
  void anInnerTransactionDoesNotCommitTheJobsOfTheOuterOne() {
    startWith(List.of(Jdbc.class), NO_OUTBOX);
    in(
        PROPAGATION_REQUIRED,
        outer -> {
          append("outer");
          in(PROPAGATION_REQUIRES_NEW, inner -> append("inner"));
          assertThat(stored()).containsExactly("inner");
        });
    assertThat(stored()).containsExactly("inner", "outer");
  }

  @Test
  void aCommitReportsTheJobsThatTheStoreRefuses() {
    startWith(List.of(Jdbc.class), NO_OUTBOX);
    Consumer<TransactionStatus> work =
        status -> {
          append("lost");
          store().close();
        };
    assertThatThrownBy(() -> in(PROPAGATION_REQUIRED, work))
        .hasMessageContaining("the transaction has committed")
        .isInstanceOfSatisfying(
            JobsNotAppendedException.class,
            failure -> assertThat(failure.jobs()).map(Message::topic).containsExactly("mails"));
  }

  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void aManagerThatIsNoBeanKeepsItsJobs(boolean autoCommit) {
    startWith(List.of(), OUTBOX, "auto-commit=" + autoCommit);
    TransactionTemplate own =
        new TransactionTemplate(new JdbcTransactionManager(bean(DataSource.class)));
    TransactionSynchronization joining =
        new TransactionSynchronization() {
          @Override
          public void afterCompletion(int outcome) {
            own.executeWithoutResult(joined -> append("joined"));
          }
        };
    own.executeWithoutResult(
        status -> {
          append("row");
          assertThat(rows()).isEqualTo(1);
          afterCommit(() -> append("late"));
          TransactionSynchronizationManager.registerSynchronization(joining);
        });
    assertThat(relayed()).containsExactlyInAnyOrder("row", "late", "joined");
  }

  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void theOutboxRefusesATransactionOfAnotherDatabase(boolean autoCommit) {
    startWith(List.of(Jdbc.class), OUTBOX, "auto-commit=" + autoCommit);
    DataSource other = new DriverManagerDataSource("jdbc:sqlite::memory:");
    TransactionTemplate foreign = new TransactionTemplate(new JdbcTransactionManager(other));
    assertThatThrownBy(() -> foreign.executeWithoutResult(status -> append("foreign")))
        .isInstanceOf(IllegalTransactionStateException.class)
        .hasMessageContaining("primary DataSource");
    // The query binds a connection of the primary database, which nothing commits.
    assertThatThrownBy(() -> foreign.executeWithoutResult(status -> append(rows() + " rows")))
        .hasMessageContaining("primary DataSource");
    assertThat(relayed()).isEmpty();
  }

  @Test
  void aMissingTableOrThatOfAnotherStoreStopsTheStart() {
    List<Class<?>> beans = List.of(Jdbc.class);
    assertThatThrownBy(() -> startWith(beans, OUTBOX, "cairnlog.outbox.create-tables=false"))
        .hasMessageContaining("no such table");
    startWith(beans, OUTBOX);
    in(PROPAGATION_REQUIRED, status -> append("first"));
    assertThat(relayed()).containsExactly("first");
    assertThatThrownBy(() -> startWith(beans, OUTBOX, "cairnlog.path=" + directory.resolve("new")))
        .hasMessageContaining("another store");
  }

  static class Steps {
    private final CairnTemplate jobs;

    Steps(CairnTemplate jobs) {
      this.jobs = jobs;
    }

    @Transactional
    @CairnListener(topic = "steps", threads = "1", retries = "0")
    void step(String text) {
      jobs.append("mails", text);
      if (text.equals("failing")) {
        throw new IllegalStateException();
      }
    }
  }

  @Test
  void aTransactionalListenerCommitsItsSuccessor() {
    startWith(List.of(Jdbc.class, Steps.class), OUTBOX);
    jobs().append("steps", "good");
    jobs().append("steps", "failing");
    awaitDeadLetter("steps");
    assertThat(relayed()).containsExactly("good");
  }
}
