package io.cairnlog;

import java.time.Duration;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.function.LongConsumer;

/**
 * Lets a thread sleep in Java until a {@link Wait} is over. Unlike {@link Waiting}, this needs no
 * platform thread for a virtual one, and does not wake it at intervals.
 */
final class Parking {
  private final Semaphore woken = new Semaphore(0);
  private final ReadableStore store;
  private final long deadline;

  /** The wait that the last look has begun. */
  private @Nullable Wait wait;

  private Parking(ReadableStore store, Duration limit) {
    this.store = store;
    this.deadline = System.nanoTime() + Waiting.nanos(limit);
  }

  /** Looks for a result without waiting. */
  interface Look<T> {
    /** Returns the result. If there is none, passes the handle of a wait and returns null. */
    @Nullable T orWaitFor(LongConsumer wait);
  }

  /** The threads that wait for an object. Closing it must wake them. */
  static final class Parked {
    private final Set<Parking> all = ConcurrentHashMap.newKeySet();

    void wakeAll() {
      all.forEach(Parking::wake);
    }
  }

  /**
   * Looks until there is a result. Returns null after the time ran out or after an interrupt.
   *
   * @param owner the threads of the tail or consumer, or else those of the store
   */
  static <T> @Nullable T until(ReadableStore store, Parked owner, Duration limit, Look<T> look) {
    Parking parking = new Parking(store, limit);
    store.parked.all.add(parking);
    owner.all.add(parking);
    try {
      return parking.until(look);
    } catch (InterruptedException interrupted) {
      Thread.currentThread().interrupt();
      return null;
    } finally {
      owner.all.remove(parking);
      store.parked.all.remove(parking);
    }
  }

  private <T> @Nullable T until(Look<T> look) throws InterruptedException {
    while (true) {
      woken.drainPermits();
      boolean isLast = leftNanos() <= 0 || Thread.currentThread().isInterrupted();
      try {
        T found = store.look(leftNanos(), () -> look.orWaitFor(this::begin));
        if (found != null || isLast) {
          return found;
        }
        sleep();
      } finally {
        if (wait != null) {
          wait.close();
          wait = null;
        }
      }
    }
  }

  private void begin(long handle) {
    wait = new Wait(handle);
  }

  private void sleep() throws InterruptedException {
    wait.onWake(this::wake);
    long nanos = wait.poll();
    if (nanos == Wait.OVER) {
      // Messages that a filter rejects can come without end, and others need the carrier.
      Thread.yield();
    } else if (woken.tryAcquire(Math.min(nanos, leftNanos()), TimeUnit.NANOSECONDS)) {
      // This throws the failure of a sync. A look would only find that the store is fenced.
      wait.poll();
    }
  }

  private void wake() {
    woken.release();
  }

  private long leftNanos() {
    return deadline - System.nanoTime();
  }
}
