package io.cairnlog.spring;

import io.cairnlog.CairnException;
import io.cairnlog.CairnStore;
import io.cairnlog.ConsumeStatus;
import io.cairnlog.ConsumerOptions;
import io.cairnlog.DelayedMessages;
import io.cairnlog.JobInfo;
import io.cairnlog.JobSet;
import io.cairnlog.MessageListener;
import io.cairnlog.Status;
import io.cairnlog.Testing;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeSet;
import org.slf4j.MDC;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.util.Assert;

/**
 * Works jobs off in a test, or removes them. This bean exists with {@code
 * cairnlog.test.enabled=true}, which gives each application context a temporary store, and with the
 * outbox a temporary table.
 */
public class CairnTesting {
  private static final Duration DISPATCH_LIMIT = Duration.ofMinutes(1);

  private final CairnStore store;
  private final ListenerLifecycle lifecycle;

  /** Null without an outbox. */
  private final TransactionalOutbox outbox;

  /** The physical offsets of the dead letters that {@link #drain} has returned. */
  private final Set<Long> reported = new HashSet<>();

  CairnTesting(CairnStore store, ListenerLifecycle lifecycle, TransactionalOutbox outbox) {
    this.store = store;
    this.lifecycle = lifecycle;
    this.outbox = outbox;
  }

  /**
   * Returns when all committed jobs are finished or dead, also those that they append.
   *
   * <p>It waits for running jobs as a shutdown does, and runs the others on this thread, also with
   * {@code cairnlog.listener.enabled=false}. When no job is ready, the next delayed job or retry
   * becomes due. Series keep their times, and rates and timeouts do not apply. It leaves out
   * listeners that are paused, broadcasting, or turned off by their id.
   *
   * @return the jobs that have become dead letters since the last call, with their errors
   * @throws IllegalStateException in a transaction, or after 10,000 attempts
   */
  public synchronized List<JobInfo> drain() {
    refuseCluster();
    Assert.state(
        !TransactionSynchronizationManager.isActualTransactionActive(),
        "drain cannot run in a transaction, because its jobs exist only after the commit: remove"
            + " @Transactional from the test, or call TestTransaction.flagForCommit() and end()");
    boolean wasRunning = lifecycle.isRunning();
    Map<String, String> mdc = MDC.getCopyOfContextMap();
    lifecycle.stop();
    try {
      MDC.clear();
      relay();
      Testing.drain(store, listeners());
      return newDeadLetters();
    } finally {
      if (mdc != null) {
        MDC.setContextMap(mdc);
      }
      if (wasRunning) {
        lifecycle.start();
      }
    }
  }

  /**
   * Removes all jobs without running them, so that the next test of this context finds none. Call
   * it before or after each test. It also works in the transaction of a test.
   *
   * <p>It waits for running jobs as a shutdown does. Then it removes the ready and the scheduled
   * jobs of all topics, retries, dead letters, series, and the committed rows of the outbox. It
   * frees all unique keys and debounce keys, and ends all pauses. The listeners then start again,
   * and so do the series of {@link CairnRecurring}.
   *
   * <p>Topics keep their queues and priorities. Reads that belong to no group, such as {@link
   * CairnStore#scan()}, still return the old messages.
   */
  public synchronized void reset() {
    refuseCluster();
    boolean wasRunning = lifecycle.isRunning();
    lifecycle.stop();
    try {
      if (outbox != null) {
        outbox.empty();
      }
      store.transactions().open().forEach(store.transactions()::rollback);
      topics().forEach(this::purge);
      groups().forEach(store::resume);
      reported.clear();
    } finally {
      if (wasRunning) {
        lifecycle.start();
      }
    }
  }

  /** Without listeners, a drain only checks the kind of store. */
  private void refuseCluster() {
    Testing.drain(store, Map.of());
  }

  /** A topic whose jobs are all scheduled has had no message yet. */
  private Set<String> topics() {
    Set<String> topics = new TreeSet<>();
    store.waitDispatched(store.maxOffset(), DISPATCH_LIMIT);
    try (DelayedMessages scheduled = store.delays(Integer.MAX_VALUE)) {
      scheduled.first().forEach(job -> topics.add(job.topic()));
    }
    // A job can have become due meanwhile.
    store.waitDispatched(store.maxOffset(), DISPATCH_LIMIT);
    topics.addAll(store.topics());
    lifecycle.definitions().forEach(listener -> topics.add(listener.topic()));
    return topics;
  }

  private void purge(String topic) {
    try {
      store.purgeTopic(topic);
    } catch (CairnException failure) {
      // The store's own topics have only jobs of other topics, such as their retries.
      if (failure.status() != Status.TOPIC_ILLEGAL) {
        throw failure;
      }
    }
  }

  private Set<String> groups() {
    Set<String> groups = new TreeSet<>(store.groups().names());
    lifecycle.definitions().forEach(listener -> groups.add(listener.group()));
    return groups;
  }

  private Map<ConsumerOptions, MessageListener> listeners() {
    Map<ConsumerOptions, MessageListener> listeners = new LinkedHashMap<>();
    for (ListenerDefinition listener : lifecycle.definitions()) {
      boolean isPaused = store.groups().backlog(listener.group(), listener.topic()).paused();
      if (listener.isEnabledById() && !listener.isBroadcasting() && !isPaused) {
        listeners.put(listener.options(), withRelay(lifecycle.newRunner(listener)));
      }
    }
    return listeners;
  }

  private MessageListener withRelay(JobRunner runner) {
    return jobs -> {
      ConsumeStatus status = runner.consume(jobs);
      relay();
      return status;
    };
  }

  private void relay() {
    try {
      if (outbox != null) {
        outbox.relay();
      }
    } catch (RuntimeException failure) {
      // An exception would count as a failed attempt of the last job.
      throw new AssertionError("the rows of the outbox cannot be relayed", failure);
    }
  }

  private List<JobInfo> newDeadLetters() {
    List<JobInfo> found = new ArrayList<>();
    for (ListenerDefinition listener : lifecycle.definitions()) {
      for (JobInfo job : store.jobs(listener.group(), listener.topic(), JobSet.DEAD)) {
        if (reported.add(job.message().physicalOffset())) {
          found.add(job);
        }
      }
    }
    return found;
  }
}
