package io.cairnlog.spring;

import com.zaxxer.hikari.HikariDataSource;
import io.cairnlog.MessageView;
import jakarta.persistence.EntityManagerFactory;
import java.util.ArrayList;
import java.util.List;
import java.util.function.Consumer;
import java.util.function.Predicate;
import java.util.stream.Stream;
import javax.sql.DataSource;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.context.annotation.Bean;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.support.JdbcTransactionManager;
import org.springframework.orm.jpa.JpaTransactionManager;
import org.springframework.orm.jpa.LocalContainerEntityManagerFactoryBean;
import org.springframework.orm.jpa.vendor.HibernateJpaVendorAdapter;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionStatus;
import org.springframework.transaction.annotation.EnableTransactionManagement;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionTemplate;

/** Starts applications with a database and a transaction manager. */
abstract class DatabaseCase extends ApplicationCase {
  static final String OUTBOX = "cairnlog.outbox.enabled=true";
  static final String NO_OUTBOX = "cairnlog.outbox.enabled=false";

  static class Database {
    @Bean
    HikariDataSource dataSource(
        @Value("${url:${sqlite}}") String url,
        @Value("${auto-commit:true}") boolean autoCommit) {
      HikariDataSource pool = new HikariDataSource();
      pool.setJdbcUrl(url);
      pool.setAutoCommit(autoCommit);
      pool.setMinimumIdle(0);
      return pool;
    }
  }

  @EnableTransactionManagement
  static class Jdbc {
    @Bean
    PlatformTransactionManager manager(DataSource database) {
      return new JdbcTransactionManager(database);
    }
  }

  static class Jpa {
    @Bean
    LocalContainerEntityManagerFactoryBean entities(DataSource database) {
      LocalContainerEntityManagerFactoryBean factory = new LocalContainerEntityManagerFactoryBean();
      factory.setDataSource(database);
      factory.setPackagesToScan("none");
      factory.setJpaVendorAdapter(new HibernateJpaVendorAdapter());
      return factory;
    }

    @Bean
    PlatformTransactionManager manager(EntityManagerFactory entities) {
      return new JpaTransactionManager(entities);
    }
  }

  /** Returns the property for true, for false, or for null, which leaves it to the default. */
  static String outbox(Boolean isEnabled) {
    return isEnabled == null ? "outbox=default" : "cairnlog.outbox.enabled=" + isEnabled;
  }

  void startWith(List<Class<?>> beans, String... properties) {
    List<Class<?>> all = new ArrayList<>(beans);
    all.add(Database.class);
    String file = directory.resolve("shop.db") + "?journal_mode=WAL&busy_timeout=120000";
    Stream<String> url = Stream.of("sqlite=jdbc:sqlite:" + file);
    start(all, Stream.concat(url, Stream.of(properties)).toArray(String[]::new));
  }

  void in(int propagation, Consumer<TransactionStatus> work) {
    TransactionTemplate template = new TransactionTemplate(bean(PlatformTransactionManager.class));
    template.setPropagationBehavior(propagation);
    template.executeWithoutResult(work);
  }

  void append(String text) {
    jobs().append("mails", text);
  }

  long rows() {
    JdbcTemplate database = new JdbcTemplate(bean(DataSource.class));
    return database.queryForObject("SELECT COUNT(*) FROM cairnlog_outbox", Long.class);
  }

  List<String> stored() {
    return texts(message -> true);
  }

  /** Returns the stored jobs that have been rows. */
  List<String> throughOutbox() {
    return texts(message -> message.property("CAIRN_OUTBOX_ID").isPresent());
  }

  private List<String> texts(Predicate<MessageView> isWanted) {
    List<String> texts = new ArrayList<>();
    for (MessageView message : store().scan()) {
      if (message.topic().equals("mails") && isWanted.test(message)) {
        texts.add(message.text());
      }
    }
    return texts;
  }

  List<String> relayed() {
    if (bean(StoreProbe.class).hasOutbox()) {
      await(() -> rows() == 0);
    }
    return stored();
  }

  static void afterCommit(Runnable work) {
    TransactionSynchronizationManager.registerSynchronization(
        new TransactionSynchronization() {
          @Override
          public void afterCommit() {
            work.run();
          }
        });
  }
}
