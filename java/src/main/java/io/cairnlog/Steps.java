package io.cairnlog;

import java.time.Duration;
import java.util.function.LongConsumer;

/**
 * Makes the calls of a scan or a tail: takes the engine's steps, and waits for what they say. For
 * one thread at a time.
 */
final class Steps {
  // The results of a step. Any other one is the handle of a wait. See waits.rs.
  static final long READ = 0;
  static final long PAUSE = 1;
  static final long TIMED_OUT = 2;
  static final long END = 3;

  /** In place of a time: the step takes only messages that are near, and never waits. */
  static final long FURTHER = -1;

  /** Takes a step of a call, which has some time left, and a state that only the engine knows. */
  interface Step {
    long take(long leftNanos, int state);
  }

  private final ReadableStore store;
  private final Parking.Parked parked;
  private final Step step;
  private final Runnable checkOpen;

  private boolean waits;
  private long deadline;
  private int state;

  /** {@code checkOpen} runs between the slices of a wait. */
  Steps(ReadableStore store, Parking.Parked parked, Step step, Runnable checkOpen) {
    this.store = store;
    this.parked = parked;
    this.step = step;
    this.checkOpen = checkOpen;
  }

  /** Returns {@link #READ}, {@link #TIMED_OUT} or {@link #END}. An interrupt ends the time. */
  long run(Duration limit) {
    waits = Waiting.waits(limit);
    deadline = waits ? System.nanoTime() + Waiting.nanos(limit) : 0;
    state = 0;
    if (Waiting.parks(limit)) {
      Long result = Parking.until(store, parked, limit, this::resultOrWait);
      return result == null ? TIMED_OUT : result;
    }
    long result = advance();
    while (isWait(result)) {
      block(result, true);
      result = advance();
    }
    return result;
  }

  private @Nullable Long resultOrWait(LongConsumer wait) {
    long result = advance();
    if (!isWait(result)) {
      return result;
    }
    wait.accept(result);
    return null;
  }

  /** Takes steps until the call is over, or has a wait that may end early. */
  private long advance() {
    boolean isVirtual = Thread.currentThread().isVirtual();
    while (true) {
      long result = step.take(leftNanos(), state);
      if (result == PAUSE) {
        if (isVirtual) {
          // Other virtual threads need the carrier.
          Thread.yield();
        }
        if (isInterrupted()) {
          return TIMED_OUT;
        }
        continue;
      }
      if (!isWait(result)) {
        return result;
      }
      int next = Native.waitCallState(result);
      state = Math.abs(next);
      if (next > 0) {
        return result;
      } else if (isVirtual) {
        try (Wait wait = new Wait(result)) {
          wait.finish();
        }
      } else {
        block(result, false);
      }
    }
  }

  /** Waits in slices, and releases the handle. */
  private void block(long wait, boolean mayEndEarly) {
    try {
      while (!(mayEndEarly && isInterrupted()) && !Native.waitBlock(wait, Waiting.MAX_SLICE_MS)) {
        checkOpen.run();
      }
    } finally {
      Native.waitRelease(wait);
    }
  }

  private long leftNanos() {
    if (!waits) {
      return 0;
    }
    return isInterrupted() ? 1 : Math.max(deadline - System.nanoTime(), 1);
  }

  private boolean isInterrupted() {
    return waits && Thread.currentThread().isInterrupted();
  }

  private static boolean isWait(long result) {
    return result < READ || result > END;
  }
}
