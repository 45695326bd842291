package io.cairnlog;

import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Comparator;
import java.util.List;
import java.util.Optional;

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
   */
  public static Drained drain(CairnStore store, ConsumerOptions options, MessageListener listener) {
    Drained drained = new Drained();
    try (Consumer consumer = store.groups().consumer(options.forDraining())) {
      boolean hasWaiting = true;
      while (true) {
        store.waitDispatched(store.maxOffset(), Duration.ofMinutes(1));
        List<Delivery> jobs = consumer.poll(1, Duration.ZERO);
        if (!jobs.isEmpty()) {
          attempt(consumer, jobs, listener, drained);
          hasWaiting = true;
        } else if (hasWaiting) {
          hasWaiting = makeDue(store, options);
        } else {
          return drained;
        }
      }
    }
  }

  /** Ends the wait that would end first. Returns false if no job waits. */
  private static boolean makeDue(CairnStore store, ConsumerOptions options) {
    Optional<JobInfo> next =
        options.topics().stream()
            .flatMap(topic -> firstScheduled(store, options.group(), topic).stream())
            .min(Comparator.comparing(JobInfo::due));
    if (next.isPresent() && store.runNow(options.group(), next.get().id())) {
      return true;
    }
    // The backoff of an orderly queue has no time.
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
    Delivery job = jobs.get(0);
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
