package io.cairnlog;

import java.util.Objects;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;

/**
 * Calls the {@link TransactionChecker} of a store on a daemon thread. The thread ends when the
 * engine has no more questions.
 *
 * <p>An engine thread passes each question to this thread and waits for the answer. So no engine
 * thread is ever attached to the virtual machine. This thread does not refer to the store, because
 * the store could then never be garbage collected.
 */
final class Checks extends Thread {
  /** Instead of an answer: the store asks again, and this check does not count. */
  private static final int STOPPED = -1;

  private static final Set<Checks> RUNNING = ConcurrentHashMap.newKeySet();

  private final long checker;
  private final TransactionChecker application;

  private Checks(long checker, TransactionChecker application) {
    super("cairnlog-check-transactions");
    this.checker = checker;
    this.application = application;
    setDaemon(true);
  }

  /** Sets the checker of a store and starts the thread that calls it. */
  static void start(CairnStore store, TransactionChecker application) {
    Objects.requireNonNull(application, "checker");
    long checker = store.call(Native::storeSetTransactionChecker);
    try {
      new Checks(checker, application).start();
    } catch (Throwable failure) {
      // The thread cannot start. After the release, the engine takes every answer as "unknown".
      Native.checkerRelease(checker);
      throw failure;
    }
  }

  /** Throws if this thread runs a checker. Closing a store would then wait for itself. */
  static void refuseToWait() {
    if (Thread.currentThread() instanceof Checks) {
      throw new CairnException.Failure(
              Status.INVALID_ARGUMENT,
              "a store cannot be closed by a transaction's checker: it would wait for itself")
          .toException();
    }
  }

  /**
   * Ends each checker that has called {@link System#exit}. Its thread waits for the shutdown hooks
   * and never returns, so a hook that closes a store would wait for its answer for ever.
   */
  static void releaseExiting() {
    for (Checks checks : RUNNING) {
      if (Listeners.isExiting(checks) && RUNNING.remove(checks)) {
        Native.checkerRelease(checks.checker);
      }
    }
  }

  @Override
  public void run() {
    RUNNING.add(this);
    try {
      byte[] asked;
      while ((asked = Native.checkerNext(checker)) != null) {
        Native.checkerAnswer(checker, answer(asked));
        // Clear an interrupt that the checker left. It would end each wait of the next check.
        Thread.interrupted();
      }
    } catch (Throwable failure) {
      Diagnostics.report("open transactions are not asked about any more", failure);
    } finally {
      RUNNING.remove(this);
      Native.checkerRelease(checker);
    }
  }

  /** Returns the ordinal of the answer, or {@link #STOPPED}. */
  private int answer(byte[] asked) {
    TransactionCheck check = null;
    try {
      check = new TransactionCheck(Wire.reader(asked));
      return Objects.requireNonNull(application.check(check), "the checker's answer").ordinal();
    } catch (Throwable failure) {
      if (Stops.isStop(failure)) {
        Diagnostics.warn("the checker was stopped that was asked about " + check, failure);
        return STOPPED;
      }
      Diagnostics.report("the checker failed that was asked about " + check, failure);
      return TransactionAnswer.UNKNOWN.ordinal();
    }
  }
}
