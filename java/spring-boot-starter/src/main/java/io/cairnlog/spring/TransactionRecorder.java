package io.cairnlog.spring;

import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.core.PriorityOrdered;
import org.springframework.transaction.TransactionExecution;
import org.springframework.transaction.TransactionExecutionListener;
import org.springframework.transaction.support.AbstractPlatformTransactionManager;
import org.springframework.transaction.support.DefaultTransactionStatus;

/** Lets each transaction manager that is a bean report its {@link RecordedTransaction}s. */
final class TransactionRecorder
    implements BeanPostProcessor, PriorityOrdered, TransactionExecutionListener {
  /** They learn of each beginning and end. A manager that is in use can take no new listener. */
  private final List<TransactionExecutionListener> observers = new CopyOnWriteArrayList<>();

  void addObserver(TransactionExecutionListener observer) {
    observers.add(observer);
  }

  void removeObserver(TransactionExecutionListener observer) {
    observers.remove(observer);
  }

  /** Another post-processor can depend on a transaction manager. */
  @Override
  public int getOrder() {
    return HIGHEST_PRECEDENCE;
  }

  @Override
  public Object postProcessAfterInitialization(Object bean, String name) {
    if (bean instanceof AbstractPlatformTransactionManager manager) {
      // The application's collection can be immutable.
      List<TransactionExecutionListener> listeners =
          new ArrayList<>(manager.getTransactionExecutionListeners());
      listeners.removeIf(TransactionRecorder.class::isInstance);
      listeners.add(this);
      manager.setTransactionExecutionListeners(listeners);
    }
    return bean;
  }

  @Override
  public void beforeBegin(TransactionExecution transaction) {
    observers.forEach(observer -> observer.beforeBegin(transaction));
  }

  @Override
  public void afterBegin(TransactionExecution transaction, Throwable failure) {
    if (failure == null
        && transaction instanceof DefaultTransactionStatus status
        && status.isNewTransaction()) {
      RecordedTransaction.begin(status);
    }
    observers.forEach(observer -> observer.afterBegin(transaction, failure));
  }

  @Override
  public void beforeCommit(TransactionExecution transaction) {
    RecordedTransaction.runLastSteps(transaction);
  }

  @Override
  public void afterCommit(TransactionExecution transaction, Throwable failure) {
    RecordedTransaction.forget(transaction);
    observers.forEach(observer -> observer.afterCommit(transaction, failure));
  }

  @Override
  public void beforeRollback(TransactionExecution transaction) {
    RecordedTransaction.noteRollback(transaction);
  }

  @Override
  public void afterRollback(TransactionExecution transaction, Throwable failure) {
    RecordedTransaction.forget(transaction);
    observers.forEach(observer -> observer.afterRollback(transaction, failure));
  }
}
