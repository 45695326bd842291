package io.cairnlog;

import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import java.util.function.Predicate;

/** The open {@link PushConsumer}s, and the waits for running calls of their listeners. */
final class Listeners {
  private static final long LIMIT_NANOS = TimeUnit.SECONDS.toNanos(10);
  private static final long SLICE_MS = 20;
  private static final Set<PushConsumer> OPEN = ConcurrentHashMap.newKeySet();

  /** The threads that close a store. A listener that does so is not waited for. */
  private static final Map<Thread, CairnStore> CLOSERS = new ConcurrentHashMap<>();

  private Listeners() {}

  static void add(PushConsumer consumer) {
    OPEN.add(consumer);
  }

  static void remove(PushConsumer consumer) {
    OPEN.remove(consumer);
  }

  /** Waits up to 10 seconds for all listeners, and writes the offsets of their groups to disk. */
  static void atExit() {
    List<PushConsumer> consumers = OPEN.stream().filter(one -> one.store().hasExitHook()).toList();
    await(stop(consumers), LIMIT_NANOS);
    // An interrupted thread does not wait for the stalled leader of a shared store.
    Thread.currentThread().interrupt();
    for (PushConsumer consumer : consumers) {
      try {
        consumer.store().groups().persistOffsets();
      } catch (CairnException failure) {
        // If another hook closed the store, the offsets are on disk. If the write failed, some
        // messages are redelivered.
      }
    }
  }

  /** Waits up to 10 seconds for the listeners of a store that closes. */
  static void finish(CairnStore store) {
    CLOSERS.put(Thread.currentThread(), store);
    try {
      List<PushConsumer> consumers = OPEN.stream().filter(one -> one.store() == store).toList();
      await(stop(consumers), LIMIT_NANOS, thread -> CLOSERS.get(thread) == store);
    } finally {
      CLOSERS.remove(Thread.currentThread());
    }
  }

  private static List<Thread> stop(List<PushConsumer> consumers) {
    consumers.forEach(PushConsumer::stop);
    return consumers.stream().flatMap(one -> one.threads().stream()).toList();
  }

  /** Waits until threads have ended. An interrupt does not end the wait, and stays. */
  static void await(List<Thread> threads, long limitNanos) {
    await(threads, limitNanos, thread -> false);
  }

  private static void await(List<Thread> threads, long limitNanos, Predicate<Thread> isExempt) {
    long start = System.nanoTime();
    boolean interrupted = false;
    for (Thread thread : threads) {
      while (!isExempt.test(thread) && isAtWork(thread) && System.nanoTime() - start < limitNanos) {
        try {
          thread.join(SLICE_MS);
        } catch (InterruptedException e) {
          interrupted = true;
        }
      }
    }
    if (interrupted) {
      Thread.currentThread().interrupt();
    }
  }

  private static boolean isAtWork(Thread thread) {
    return thread.isAlive() && !isExiting(thread);
  }

  /**
   * Returns whether a thread has called {@link System#exit}. It waits for the shutdown hooks, so
   * these must not wait for it.
   */
  static boolean isExiting(Thread thread) {
    return Arrays.stream(thread.getStackTrace())
        .anyMatch(frame -> frame.getClassName().equals("java.lang.Shutdown"));
  }
}
