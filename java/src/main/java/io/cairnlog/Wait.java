package io.cairnlog;

import java.util.concurrent.Semaphore;

/** A future of the engine, for which no thread waits there. See waits.rs. */
final class Wait extends NativeHandle {
  /** The result of {@link #poll} if the wait is over. */
  static final long OVER = 0;

  /** The token of the waker. 0 before {@link #onWake}. */
  private volatile long token;

  Wait(long wait) {
    super(new State(wait, Native::waitRelease, "wait"));
  }

  /** Sets what runs when it is time to poll again. It must not block. */
  void onWake(Runnable waker) {
    token = Completions.expect(waker);
  }

  /**
   * Returns how many nanoseconds the caller may sleep unless its waker runs, or {@link #OVER}.
   *
   * @throws CairnException if a sync that it waits for has failed
   */
  long poll() {
    return callOr(wait -> Native.waitPoll(wait, token), () -> Long.MAX_VALUE);
  }

  /** Sleeps until a sync has ended, also after an interrupt. */
  void finish() {
    Semaphore woken = new Semaphore(0);
    onWake(woken::release);
    while (poll() != OVER) {
      woken.acquireUninterruptibly();
    }
  }

  @Override
  public void close() {
    Completions.forget(token);
    super.close();
  }
}
