package io.cairnlog.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_REQUIRED;

import io.cairnlog.CairnStore;
import io.cairnlog.JobInfo;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import javax.sql.DataSource;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.context.annotation.Bean;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.transaction.annotation.Transactional;

/** The property cairnlog.test.enabled, and {@link CairnTesting}. */
class TestSupportTest extends DatabaseCase {
  private static final String TEST = "cairnlog.test.enabled=true";
  private static final List<Class<?>> BEANS = List.of(Jdbc.class, Mails.class, Orders.class);

  static class Mails {
    final List<String> sent = new CopyOnWriteArrayList<>();

    @CairnListener(topic = "mails", retries = "1", retryDelays = "1d")
    void send(String text) {
      sent.add(text);
      if (text.equals("failing")) {
        throw new IllegalStateException("no such address");
      }
    }
  }

  static class Orders {
    @Autowired CairnTemplate jobs;

    @Transactional
    @CairnListener(topic = "orders")
    void confirm(String text) {
      jobs.append("mails", text);
    }
  }

  private List<JobInfo> drain() {
    return bean(CairnTesting.class).drain();
  }

  @ParameterizedTest
  @ValueSource(strings = {"auto-commit=true", "auto-commit=false", "url=jdbc:h2:mem:shop"})
  void contextsOnOneDatabaseHaveTheirOwnJobs(String database) {
    startWith(BEANS, TEST, OUTBOX, database);
    Mails cached = bean(Mails.class);
    startWith(BEANS, TEST, OUTBOX, database);
    for (int number = 0; number < 40; number++) {
      in(PROPAGATION_REQUIRED, status -> jobs().append("orders", "ada"));
    }
    in(
        PROPAGATION_REQUIRED,
        status -> {
          append("rolled back");
          status.setRollbackOnly();
        });
    assertThat(drain()).isEmpty();
    assertThat(bean(Mails.class).sent).hasSize(40).containsOnly("ada");
    assertThat(cached.sent).isEmpty();

    append("without drain");
    await(() -> bean(Mails.class).sent.contains("without drain"));
  }

  @Test
  void drainRunsJobsInTheOrderOfTheirTimesAndReturnsNewDeadLetters() {
    startWith(BEANS, TEST, OUTBOX, "cairnlog.listener.enabled=false", "cairnlog.path=");
    jobs().append("mails", "reminder", job -> job.delay(Duration.ofDays(2)));
    jobs().append("orders", "failing");
    assertThat(drain())
        .singleElement()
        .satisfies(dead -> assertThat(dead.error().orElseThrow()).contains("no such address"));
    assertThat(bean(Mails.class).sent).containsExactly("failing", "failing", "reminder");
    assertThat(drain()).isEmpty();
    assertThat(store().workers("mails")).isEmpty();
  }

  @Test
  void drainLeavesOutListenersThatArePausedOrTurnedOff() {
    startWith(BEANS, TEST, "cairnlog.listeners.orders.enabled=false");
    bean(CairnListeners.class).pause("mails");
    jobs().append("mails", "reminder", job -> job.delay(Duration.ofDays(2)));
    jobs().append("orders", "ada");
    drain();
    assertThat(backlog("mails").scheduled()).isEqualTo(1);
    assertThat(backlog("orders").ready()).isEqualTo(1);
  }

  @Test
  void aContextLeavesNeitherFilesNorTables() {
    startWith(BEANS, NO_OUTBOX);
    JdbcTemplate database = new JdbcTemplate(bean(DataSource.class));
    String tables = "SELECT name FROM sqlite_master WHERE name LIKE 'cairnlog%'";
    startWith(BEANS, TEST, OUTBOX, "auto-commit=false", "cairnlog.outbox.create-tables=false");
    Path temporary = store().directory();
    assertThat(database.queryForList(tables)).isNotEmpty();
    context.close();
    assertThat(temporary).doesNotExist();
    assertThat(database.queryForList(tables)).isEmpty();
  }

  static class OwnStore {
    @Bean
    CairnStore own(@Value("${cairnlog.path}") String path) {
      return CairnStore.open(Path.of(path));
    }
  }

  @Test
  void mistakesAreRefused() {
    assertThatThrownBy(() -> start(OwnStore.class, TEST)).hasMessageContaining("your own bean");
    assertThatThrownBy(() -> start(Mails.class, "cairnlog.test.enabled=yes"))
        .hasMessageContaining("must be true or false");
    startWith(BEANS, TEST);
    assertThatThrownBy(() -> in(PROPAGATION_REQUIRED, status -> drain()))
        .hasMessageContaining("drain cannot run in a transaction");
  }
}
