package io.cairnlog.spring;

import jakarta.persistence.EntityManager;
import jakarta.persistence.EntityTransaction;
import jakarta.persistence.FlushModeType;
import java.util.ArrayList;
import java.util.List;
import org.springframework.orm.jpa.EntityManagerHolder;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.util.ClassUtils;

/**
 * The transaction of an entity manager. Hibernate calls listeners after its end and before Spring's
 * callbacks, so only JPA knows then that it has ended.
 */
final class JpaTransaction {
  private static final ClassLoader CLASSES = JpaTransaction.class.getClassLoader();
  private static final boolean HAS_JPA =
      ClassUtils.isPresent("jakarta.persistence.EntityTransaction", CLASSES)
          && ClassUtils.isPresent("org.springframework.orm.jpa.EntityManagerHolder", CLASSES);

  private final EntityManager entities;
  private final EntityTransaction transaction;

  private JpaTransaction(EntityManager entities) {
    this.entities = entities;
    this.transaction = entities.getTransaction();
  }

  /** Returns one for each entity manager of this thread, also if it is not open. */
  static List<JpaTransaction> ofThread() {
    List<JpaTransaction> all = new ArrayList<>();
    for (Object resource : TransactionSynchronizationManager.getResourceMap().values()) {
      if (HAS_JPA && resource instanceof EntityManagerHolder holder) {
        try {
          all.add(new JpaTransaction(holder.getEntityManager()));
        } catch (IllegalStateException usesJta) {
          // Such an entity manager has no transaction of its own.
        }
      }
    }
    return all;
  }

  /** Returns whether this thread has entity managers, and none has an open transaction. */
  static boolean haveAllEnded() {
    List<JpaTransaction> all = ofThread();
    return !all.isEmpty() && all.stream().noneMatch(JpaTransaction::isOpen);
  }

  /** Hibernate reports the mode {@code COMMIT} also if only the application may flush. */
  boolean flushesItself() {
    return entities.getFlushMode() == FlushModeType.AUTO;
  }

  boolean isOpen() {
    return transaction.isActive();
  }
}
