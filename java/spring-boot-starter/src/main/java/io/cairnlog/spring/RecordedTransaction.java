package io.cairnlog.spring;

import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import org.springframework.core.PriorityOrdered;
import org.springframework.transaction.TransactionExecution;
import org.springframework.transaction.jta.JtaTransactionObject;
import org.springframework.transaction.support.DefaultTransactionStatus;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/**
 * A transaction that a manager has begun on this thread, until its last callback has returned.
 *
 * <p>In the callbacks after a commit or a rollback, Spring still reports an active transaction, and
 * lets a transactional method join it. No commit follows then. So the end is recorded here.
 */
final class RecordedTransaction implements TransactionSynchronization, PriorityOrdered {
  /** The outermost transaction is first. */
  private static final ThreadLocal<List<RecordedTransaction>> OF_THREAD =
      ThreadLocal.withInitial(ArrayList::new);

  private final DefaultTransactionStatus status;

  /** The holders of its connections. */
  private final List<Object> resources;

  /** Those that were open when it had begun. */
  private final List<JpaTransaction> jpa;

  /** What runs between the last callback of the application and the commit, by its owner. */
  private final Map<Object, Runnable> lastSteps = new LinkedHashMap<>();

  private boolean isCommitting;

  /** False in a listener of Hibernate, which runs inside a flush. */
  private boolean mayFlush;

  private boolean isRollingBack;
  private boolean isEndReported;

  private RecordedTransaction(DefaultTransactionStatus status, List<Object> resources) {
    this.status = status;
    this.resources = resources;
    List<JpaTransaction> local = isJta() ? List.of() : JpaTransaction.ofThread();
    this.jpa = local.stream().filter(JpaTransaction::isOpen).toList();
  }

  static void begin(DefaultTransactionStatus status) {
    List<Object> resources =
        TransactionSynchronizationManager.getResourceMap().values().stream()
            .filter(resource -> ownerOf(resource).isEmpty())
            .toList();
    RecordedTransaction transaction = new RecordedTransaction(status, resources);
    all().add(transaction);
    if (status.isNewSynchronization()) {
      TransactionSynchronizationManager.registerSynchronization(transaction);
    }
  }

  /** In its listeners, Hibernate reports a transaction that was marked for rollback as open. */
  static void noteRollback(TransactionExecution execution) {
    all().stream().filter(one -> one.status == execution).forEach(one -> one.isRollingBack = true);
  }

  static void runLastSteps(TransactionExecution execution) {
    for (RecordedTransaction one : List.copyOf(all())) {
      // JPA calls this also for a transaction that can only roll back.
      if (one.status == execution && !execution.isRollbackOnly()) {
        one.isCommitting = true;
        one.mayFlush = true;
        one.lastSteps.values().forEach(Runnable::run);
        one.mayFlush = false;
      }
    }
  }

  static void forget(TransactionExecution execution) {
    all().removeIf(transaction -> transaction.status == execution);
  }

  private static List<RecordedTransaction> all() {
    List<RecordedTransaction> all = OF_THREAD.get();
    // If another listener of the manager throws, nothing calls forget.
    all.removeIf(transaction -> transaction.status.isCompleted());
    return all;
  }

  static Optional<RecordedTransaction> innermost() {
    return all().stream().reduce((outer, inner) -> inner);
  }

  /** Returns the transaction that has bound a resource to this thread. */
  static Optional<RecordedTransaction> ownerOf(Object resource) {
    return all().stream().filter(one -> one.resources.contains(resource)).findFirst();
  }

  /** Returns whether the caller is an {@code afterCommit} callback, outside a new transaction. */
  static boolean isInAfterCommit() {
    return current().filter(one -> one.isEndReported).isPresent();
  }

  /** Returns the transaction whose outcome a synchronization gets if it is registered now. */
  static Optional<RecordedTransaction> current() {
    return innermost().filter(one -> !one.isSuspended());
  }

  /** A transaction of another manager suspends its callbacks, but leaves its connection bound. */
  boolean isSuspended() {
    return !TransactionSynchronizationManager.getSynchronizations().contains(this);
  }

  boolean hasEnded() {
    return isEndReported || isRollingBack || !jpa.stream().allMatch(JpaTransaction::isOpen);
  }

  /** JTA has given its connections back before such a step. */
  boolean takesLastStep() {
    return !isCommitting && !hasEnded() && !isJta();
  }

  void addLastStep(Object owner, Runnable step) {
    lastSteps.put(owner, step);
  }

  /** In a last step, writes the entities that the commit would write. */
  void flushEntities() {
    if (mayFlush && !jpa.isEmpty() && jpa.stream().allMatch(JpaTransaction::flushesItself)) {
      mayFlush = false;
      status.flush();
    }
  }

  TransactionExecution execution() {
    return status;
  }

  boolean isJta() {
    return status.getTransaction() instanceof JtaTransactionObject;
  }

  /** With this order, and as the first one registered, it runs before all other callbacks. */
  @Override
  public int getOrder() {
    return HIGHEST_PRECEDENCE;
  }

  @Override
  public void afterCommit() {
    isEndReported = true;
  }

  @Override
  public void afterCompletion(int outcome) {
    isEndReported = true;
  }
}
