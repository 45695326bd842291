package io.cairnlog.spring;

import io.cairnlog.CairnStore;
import io.cairnlog.ListenerState;
import io.cairnlog.PushConsumer;
import io.cairnlog.PushOptions;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.ThreadFactory;
import java.util.concurrent.TimeUnit;
import org.apache.commons.logging.Log;
import org.apache.commons.logging.LogFactory;

/** The consumer and the threads of a listener, from one start to its stop. */
final class RunningListener {
  private static final Log LOG = LogFactory.getLog(CairnListener.class);

  private final String id;
  private final JobRunner runner;
  private final List<Thread> threads = new ArrayList<>();
  private final PushConsumer consumer;

  RunningListener(
      CairnStore store, ListenerDefinition listener, JobRunner runner, ThreadFactory factory) {
    this.id = listener.id();
    this.runner = runner;
    ThreadFactory noting =
        work -> {
          Thread thread = factory.newThread(work);
          threads.add(thread);
          return thread;
        };
    PushOptions push =
        PushOptions.defaults()
            .threads(listener.threads())
            .interruptOnTimeout(true)
            .threadFactory(noting);
    this.consumer = store.groups().pushConsumer(listener.options(), push, runner);
  }

  ListenerState state() {
    return consumer.state();
  }

  /** Begins no further job, and returns at once. */
  void stop() {
    consumer.stop();
  }

  /** Waits for the threads to end, until a time of {@link System#nanoTime}. */
  void await(long deadlineNanos) {
    try {
      for (Thread thread : threads) {
        TimeUnit.NANOSECONDS.timedJoin(thread, deadlineNanos - System.nanoTime());
      }
    } catch (InterruptedException interrupted) {
      Thread.currentThread().interrupt();
    }
  }

  /** Interrupts the jobs that still run. They count no failed attempt. */
  void interrupt() {
    runner.abandon();
    long busy = state().busyThreads();
    if (busy > 0) {
      LOG.warn(
          "the shutdown interrupts %d jobs of the listener %s; they will be redelivered"
              .formatted(busy, id));
    }
    threads.forEach(Thread::interrupt);
  }

  /** Leaves the group. The store then no longer waits for jobs that ignore their interrupt. */
  void close() {
    consumer.close(Duration.ZERO);
  }
}
