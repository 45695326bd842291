package io.cairnlog.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_REQUIRED;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_REQUIRES_NEW;

import jakarta.persistence.Entity;
import jakarta.persistence.EntityManager;
import jakarta.persistence.EntityManagerFactory;
import jakarta.persistence.Id;
import jakarta.persistence.PostPersist;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.function.Consumer;
import javax.sql.DataSource;
import org.hibernate.engine.spi.SessionFactoryImplementor;
import org.hibernate.event.service.spi.EventListenerRegistry;
import org.hibernate.event.spi.EventType;
import org.hibernate.event.spi.PostCommitInsertEventListener;
import org.hibernate.event.spi.PostInsertEvent;
import org.hibernate.persister.entity.EntityPersister;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.springframework.context.annotation.Bean;
import org.springframework.orm.jpa.JpaTransactionManager;
import org.springframework.orm.jpa.LocalContainerEntityManagerFactoryBean;
import org.springframework.orm.jpa.SharedEntityManagerCreator;
import org.springframework.orm.jpa.persistenceunit.PersistenceManagedTypes;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionStatus;
import org.springframework.transaction.support.TransactionTemplate;

/** Hibernate calls its listeners inside Spring's commit, before and after that of the database. */
class HibernateTest extends DatabaseCase {
  @Entity(name = "Purchase")
  static class Purchase {
    @Id String id = UUID.randomUUID().toString();
    transient Runnable onFlush;

    @PostPersist
    void flushed() {
      onFlush.run();
    }
  }

  static class Purchases extends Jpa {
    @Bean
    @Override
    LocalContainerEntityManagerFactoryBean entities(DataSource database) {
      LocalContainerEntityManagerFactoryBean factory = super.entities(database);
      factory.setManagedTypes(PersistenceManagedTypes.of(Purchase.class.getName()));
      factory.setJpaPropertyMap(Map.of("hibernate.hbm2ddl.auto", "create"));
      return factory;
    }
  }

  private class AfterTheEnd implements PostCommitInsertEventListener {
    @Override
    public void onPostInsert(PostInsertEvent event) {
      append("after commit");
    }

    @Override
    public void onPostInsertCommitFailed(PostInsertEvent event) {
      append("after rollback");
    }

    @Override
    public boolean requiresPostCommitHandling(EntityPersister persister) {
      return true;
    }
  }

  private EntityManager startShop(Boolean outbox, boolean autoCommit) {
    startWith(List.of(Purchases.class), outbox(outbox), "auto-commit=" + autoCommit);
    EntityManagerFactory factory = bean(EntityManagerFactory.class);
    EventListenerRegistry listeners =
        factory.unwrap(SessionFactoryImplementor.class).getEventEngine().getListenerRegistry();
    listeners.appendListeners(EventType.POST_COMMIT_INSERT, new AfterTheEnd());
    return SharedEntityManagerCreator.createSharedEntityManager(factory);
  }

  @ParameterizedTest(name = "outbox {0}, auto-commit {1}, manager is a bean {2}")
  @CsvSource({
    "false, false, true",
    "true, true, true",
    "true, false, true",
    "true, false, false",
    ", true, true"
  })
  void jobsFromBothSidesOfTheCommitAreAppended(Boolean outbox, boolean autoCommit, boolean isBean) {
    EntityManager entities = startShop(outbox, autoCommit);
    Purchase purchase = new Purchase();
    purchase.onFlush =
        () -> {
          append("flush");
          assertThat(stored()).isEmpty();
          if (!Boolean.FALSE.equals(outbox)) {
            assertThat(rows()).isEqualTo(1);
          }
        };
    PlatformTransactionManager manager =
        isBean
            ? bean(PlatformTransactionManager.class)
            : new JpaTransactionManager(bean(EntityManagerFactory.class));
    new TransactionTemplate(manager).executeWithoutResult(status -> entities.persist(purchase));
    assertThat(relayed()).containsExactlyInAnyOrder("flush", "after commit");
  }

  @ParameterizedTest(name = "outbox {0}, marked by a participant {1}")
  @CsvSource({"false, false", "false, true", "true, false", "true, true", ", false", ", true"})
  void aRollbackDropsOnlyTheJobsBeforeIt(Boolean outbox, boolean isMarked) {
    EntityManager entities = startShop(outbox, false);
    Purchase purchase = new Purchase();
    purchase.onFlush = () -> append("flush");
    in(
        PROPAGATION_REQUIRED,
        status -> {
          entities.persist(purchase);
          entities.flush();
          if (isMarked) {
            in(PROPAGATION_REQUIRED, TransactionStatus::setRollbackOnly);
          }
          append("body");
          status.setRollbackOnly();
        });
    assertThat(relayed()).containsExactly("after rollback");
  }

  @Test
  void byDefaultAnEntityThatIsNotFlushedYetCommitsWithItsJob() {
    EntityManager entities = startShop(null, true);
    Purchase purchase = new Purchase();
    purchase.onFlush = () -> {};
    Consumer<TransactionStatus> order =
        inner -> {
          entities.persist(purchase);
          append("body");
        };
    in(PROPAGATION_REQUIRED, outer -> in(PROPAGATION_REQUIRES_NEW, order));
    assertThat(relayed()).containsExactlyInAnyOrder("body", "after commit");
    assertThat(throughOutbox()).containsExactly("body");
  }
}
