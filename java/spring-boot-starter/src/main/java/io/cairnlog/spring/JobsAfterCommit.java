package io.cairnlog.spring;

import io.cairnlog.CairnException;
import io.cairnlog.Message;
import io.cairnlog.Outbox;
import java.util.ArrayList;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import org.apache.commons.logging.Log;
import org.apache.commons.logging.LogFactory;
import org.springframework.transaction.IllegalTransactionStateException;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** Keeps the jobs of one transaction in memory, and appends them after its commit. */
final class JobsAfterCommit implements TransactionSynchronization {
  private static final Log LOG = LogFactory.getLog(JobsAfterCommit.class);
  private static final String NOT_DURABLE =
      "the jobs of a transaction are appended, but may not be durable yet";

  /** Stores jobs in their transaction. */
  interface Taker {
    /** Returns false if it has stored none of them. */
    boolean take(List<Message> jobs);
  }

  private final DurableAppends appends;
  private final List<Message> jobs = new ArrayList<>();

  /** The number of jobs at each savepoint. A savepoint from before the first job is missing. */
  private final Map<Object, Integer> savepoints = new IdentityHashMap<>();

  /** The jobs from after the end of the transaction, which its outcome does not affect. */
  private final List<Message> lateJobs = new ArrayList<>();

  /** Whether the transaction had ended before the first job. */
  private final boolean hadEnded;

  private String refusal;

  private JobsAfterCommit(DurableAppends appends) {
    this.appends = appends;
    this.hadEnded =
        RecordedTransaction.innermost().filter(RecordedTransaction::hasEnded).isPresent();
  }

  /** Spring suspends synchronizations with their transaction, so each has its own jobs. */
  static JobsAfterCommit ofTransaction(DurableAppends appends) {
    for (TransactionSynchronization one : TransactionSynchronizationManager.getSynchronizations()) {
      if (one instanceof JobsAfterCommit found && found.appends == appends) {
        return found;
      }
    }
    JobsAfterCommit created = new JobsAfterCommit(appends);
    TransactionSynchronizationManager.registerSynchronization(created);
    return created;
  }

  /** Refuses an illegal job now, while the transaction can still roll back. */
  void add(Message job) {
    Outbox.check(appends.store(), job);
    if (RecordedTransaction.current().filter(RecordedTransaction::hasEnded).isPresent()) {
      lateJobs.add(job);
    } else {
      jobs.add(job);
    }
  }

  /**
   * Like {@link #add}, but offers the job to a taker. That happens as late as possible, so that the
   * transaction holds no lock of the taker while the application works.
   */
  void addUnlessTaken(Message job, Taker taker) {
    Optional<RecordedTransaction> open =
        RecordedTransaction.current().filter(RecordedTransaction::takesLastStep);
    if (open.isPresent()) {
      add(job);
      open.get().addLastStep(this, () -> offer(taker));
      return;
    }
    Outbox.check(appends.store(), job);
    if (!taker.take(List.of(job))) {
      add(job);
    }
  }

  private void offer(Taker taker) {
    List<Message> offered = List.copyOf(jobs);
    if (!offered.isEmpty() && taker.take(offered)) {
      // The taker can have flushed entities, whose listeners have added further jobs.
      jobs.subList(0, offered.size()).clear();
    }
  }

  /** Appends a job after those of the transaction, which has committed. */
  void appendNow(Message job) {
    add(job);
    appendAll();
  }

  /** Lets the commit fail, unless the transaction has already ended. */
  void refuseCommit(String reason) {
    refusal = reason;
  }

  @Override
  public void savepoint(Object savepoint) {
    savepoints.put(savepoint, jobs.size());
  }

  @Override
  public void savepointRollback(Object savepoint) {
    jobs.subList(Math.min(savepoints.getOrDefault(savepoint, 0), jobs.size()), jobs.size()).clear();
  }

  @Override
  public void beforeCommit(boolean readOnly) {
    if (refusal != null && !hadEnded) {
      throw new IllegalTransactionStateException(refusal);
    }
  }

  @Override
  public void afterCommit() {
    appendAll();
  }

  private void appendAll() {
    List<Message> due = new ArrayList<>(jobs);
    due.addAll(lateJobs);
    jobs.clear();
    lateJobs.clear();
    if (due.isEmpty()) {
      return;
    }
    appends.awaitRowsBefore(due);
    try {
      appends.store().appendAll(due);
    } catch (CairnException failure) {
      int appended = failure.appended().size();
      if (appended < due.size()) {
        sync(due.subList(0, appended));
        throw new JobsNotAppendedException(due.subList(appended, due.size()), failure);
      }
      LOG.warn(NOT_DURABLE, failure);
    }
    sync(due);
  }

  /** An exception would make the application repeat a transaction that has committed. */
  private void sync(List<Message> appended) {
    try {
      appends.sync(appended);
    } catch (CairnException failure) {
      LOG.warn(NOT_DURABLE, failure);
    }
  }

  @Override
  public void afterCompletion(int status) {
    // Spring reports no outcome for a method that has joined an ended transaction. If that method
    // fails, Spring sets a mark, but rolls nothing back.
    boolean isOfJoinedMethod = status == STATUS_UNKNOWN && hadEnded;
    if (status != STATUS_COMMITTED && !isOfJoinedMethod) {
      if (status == STATUS_UNKNOWN && !jobs.isEmpty()) {
        LOG.error("the outcome of a transaction is unknown, so its jobs are not appended: " + jobs);
      }
      jobs.clear();
    }
    // Jobs are also left if another synchronization has added them in afterCommit, or has thrown.
    appendAll();
  }
}
