package io.cairnlog;

import java.time.Duration;

/**
 * Waits in slices of at most 100 ms. Between two slices, a thread notices that the object was
 * closed or that it was interrupted. So no thread stays in the engine for longer than a slice.
 */
final class Waiting {
  static final long MAX_SLICE_MS = 100;
  private static final long NANOS_PER_MS = 1_000_000;
  /**
   * The longest limit, about 146 years. {@link System#nanoTime} cannot measure longer ones, so they
   * are shortened.
   */
  private static final Duration LONGEST = Duration.ofNanos(Long.MAX_VALUE / 2);

  private Waiting() {}

  /** One slice of a wait. The wait ends when the result is not null. */
  interface Slice<T> {
    T forMilliseconds(long milliseconds);
  }

  /** Whether a wait of this thread uses {@link Parking} in place of slices. */
  static boolean parks(Duration limit) {
    return waits(limit) && Thread.currentThread().isVirtual();
  }

  /**
   * Runs slices until one has a result. Returns null after the time ran out or after an interrupt.
   */
  static <T> T inSlices(Duration limit, Slice<T> slice) {
    long start = System.nanoTime();
    long limitNanos = nanos(limit);
    while (true) {
      long left = Math.max(limitNanos - (System.nanoTime() - start), 0);
      // Round up, so that the last slice does not end too early.
      long leftMs = left / NANOS_PER_MS + (left % NANOS_PER_MS == 0 ? 0 : 1);
      // An interrupted thread calls the slice once, without waiting.
      boolean interrupted = Thread.currentThread().isInterrupted();
      long waitMs = interrupted ? 0 : Math.min(leftMs, MAX_SLICE_MS);
      T result =
          waitMs == 0
              ? slice.forMilliseconds(0)
              : LentThreads.call(() -> slice.forMilliseconds(waitMs));
      if (result != null || interrupted || leftMs == 0) {
        return result;
      }
    }
  }

  static boolean waits(Duration limit) {
    return !limit.isZero() && !limit.isNegative();
  }

  static long nanos(Duration limit) {
    if (limit.isNegative()) {
      return 0;
    }
    return (limit.compareTo(LONGEST) < 0 ? limit : LONGEST).toNanos();
  }
}
