package io.cairnlog;

import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Comparator;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;

/** Works jobs off in the tests of a program, on the calling thread and without sleeping. */
public final class Testing {
  private static final int MAX_ATTEMPTS = 10_000;

  private Testing() {}

  /** What {@link #drain} has done. */
  public static final class Drained {
    private int attempts;
    private final List<Exception> errors = new ArrayList<>();

    private Drained() {}

    /** Returns the number of calls of the listener. */
    public int attempts() {
      return attempts;
    }

    /** Returns the exceptions of the listener, in their order. */
    public List<Exception> errors() {
      return Collections.unmodifiableList(errors);
    }

    @Override
    public String toString() {
      return "Drained[attempts=" + attempts + ", errors=" + errors + "]";
    }
  }

  /**
   * Calls a listener for each job of some topics, until all are finished or dead. When no job is
   * ready, the next scheduled job or retry becomes due, also if the listener has appended it.
   * Series keep their times; see {@link CairnStore#runSeriesNow}. Rates do not apply.
   *
   * <p>An exception of the listener means a retry. An error, such as a failed assertion, ends this
   * call.
   *
   * @param options the group and its topics. A new group begins with the first job
   * @throws IllegalStateException after 10,000 calls, because the jobs do not end
   * @throws CairnException {@link Status#UNSUPPORTED} on a cluster, before any job has run
   */
  public static Drained drain(CairnStore store, ConsumerOptions options, MessageListener listener) {
    return drain(store, Map.of(options, listener));
  }

  /**
   * Works off the jobs of several listeners, which can append jobs for each other. A scheduled job
   * becomes due only when none of them has a ready one. The other rules are those of {@link
   * #drain(CairnStore, ConsumerOptions, MessageListener)}.
   */
  public static Drained drain(CairnStore store, Map<ConsumerOptions, MessageListener> listeners) {
    if (store.isCluster()) {
      throw new CairnException.Failure(Status.UNSUPPORTED, "a cluster does not have drain")
          .toException();
    }
    Drained drained = new Drained();
    Map<Consumer, MessageListener> consumers = new LinkedHashMap<>();
    try {
      listeners.forEach(
          (options, listener) ->
              consumers.put(store.groups().consumer(options.forDraining()), listener));
      boolean hasWaiting = true;
      while (true) {
        if (attemptReady(store, consumers, drained)) {
          hasWaiting = true;
        } else if (hasWaiting) {
          hasWaiting = makeDue(store, listeners.keySet());
        } else {
          return drained;
        }
      }
    } finally {
      consumers.keySet().forEach(Consumer::close);
    }
  }

  /** Gives each listener one ready job. Returns false if there is none. */
  private static boolean attemptReady(
      CairnStore store, Map<Consumer, MessageListener> consumers, Drained drained) {
    int before = drained.attempts;
    consumers.forEach(
        (consumer, listener) -> {
          store.waitDispatched(store.maxOffset(), Duration.ofMinutes(1));
          List<Delivery> jobs = consumer.poll(1, Duration.ZERO);
          if (!jobs.isEmpty()) {
            attempt(consumer, jobs, listener, drained);
          }
        });
    return drained.attempts > before;
  }

  /** Ends the wait that would end first. Returns false if no job waits. */
  private static boolean makeDue(CairnStore store, Set<ConsumerOptions> groups) {
    TreeMap<JobInfo, String> groupByJob = new TreeMap<>(Comparator.comparing(JobInfo::due));
    for (ConsumerOptions options : groups) {
      for (String topic : options.topics()) {
        firstScheduled(store, options.group(), topic)
            .ifPresent(job -> groupByJob.putIfAbsent(job, options.group()));
      }
    }
    Map.Entry<JobInfo, String> next = groupByJob.firstEntry();
    if (next != null && store.runNow(next.getValue(), next.getKey().id())) {
      return true;
    }
    return groups.stream().anyMatch(options -> endOrderlyBackoff(store, options));
  }

  /** The backoff of an orderly queue has no time. */
  private static boolean endOrderlyBackoff(CairnStore store, ConsumerOptions options) {
    return options.topics().stream()
        .anyMatch(topic -> store.retryJobs(options.group(), topic, JobSet.SCHEDULED) > 0);
  }

  private static Optional<JobInfo> firstScheduled(CairnStore store, String group, String topic) {
    for (JobInfo job : store.jobs(group, topic, JobSet.SCHEDULED)) {
      if (job.schedule().isEmpty()) {
        return Optional.of(job);
      }
    }
    return Optional.empty();
  }

  private static void attempt(
      Consumer consumer, List<Delivery> jobs, MessageListener listener, Drained drained) {
    if (drained.attempts++ == MAX_ATTEMPTS) {
      throw new IllegalStateException(
          "group " + consumer.group() + " has jobs after " + MAX_ATTEMPTS + " attempts");
    }
    Delivery job = jobs.getFirst();
    ConsumeStatus status = ConsumeStatus.RETRY_LATER;
    try {
      status = listener.consume(jobs);
    } catch (Exception failure) {
      drained.errors.add(failure);
      job.noteException(failure);
    }
    if (status == ConsumeStatus.SUCCESS) {
      consumer.acknowledge(job);
    } else if (status == ConsumeStatus.GIVE_BACK) {
      consumer.giveBack(job);
    } else {
      consumer.retryLater(job);
    }
  }
}
