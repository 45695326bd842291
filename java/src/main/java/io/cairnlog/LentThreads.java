package io.cairnlog;

import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.Executor;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.Semaphore;
import java.util.function.Supplier;

/**
 * Platform threads for virtual threads that wait in the engine. Otherwise each of them would block
 * the thread that carries it, and soon no virtual thread could run.
 */
final class LentThreads {
  private static final Executor POOL = OwnThreads.newPool("cairnlog-wait");

  /** The call that a thread of the pool is making. */
  private static final ThreadLocal<Lent<?>> CURRENT = new ThreadLocal<>();

  private LentThreads() {}

  /** Like {@link #call(Supplier)}, for a call without a result. */
  static void run(Runnable wait) {
    call(withoutResult(wait));
  }

  /** Like {@link #call(Supplier, Semaphore)}, for a call without a result. */
  static void run(Runnable wait, Semaphore threads) {
    call(withoutResult(wait), threads);
  }

  private static Supplier<Void> withoutResult(Runnable wait) {
    return () -> {
      wait.run();
      return null;
    };
  }

  /** Like {@link #call(Supplier)}, but first waits for one of a limited number of threads. */
  static <T> T call(Supplier<T> wait, Semaphore threads) {
    if (!Thread.currentThread().isVirtual()) {
      return wait.get();
    }
    try {
      threads.acquire();
    } catch (InterruptedException e) {
      // The call of an interrupted thread does not wait for long.
      Thread.currentThread().interrupt();
      return call(wait);
    }
    try {
      return call(wait);
    } finally {
      threads.release();
    }
  }

  /** Makes a call that waits, on a platform thread if the current one is virtual. */
  static <T> T call(Supplier<T> wait) {
    return Thread.currentThread().isVirtual() ? new Lent<>(wait).result() : wait.get();
  }

  /** Runs a callback of the present call on the thread of the program that has made the call. */
  static <T> T callBack(Supplier<T> callback) {
    Lent<?> lent = CURRENT.get();
    return lent == null
        ? callback.get()
        : join(CompletableFuture.supplyAsync(callback, lent.forCaller::add));
  }

  /** Waits for the result of a call on another thread. An interrupt does not end the wait. */
  static <T> T join(CompletableFuture<T> result) {
    try {
      return result.join();
    } catch (CompletionException failed) {
      Throwable failure = failed.getCause();
      if (failure instanceof Error error) {
        throw error;
      }
      if (failure instanceof CairnException) {
        // The stack of the other thread does not show which call of the program has failed.
        failure.fillInStackTrace();
      }
      throw (RuntimeException) failure;
    }
  }

  /** A call on a thread of the pool. The pool clears an interrupt before the next call. */
  private static final class Lent<T> {
    private static final Runnable END = () -> {};

    /** The callbacks that the virtual thread must run, and then {@link #END}. */
    private final BlockingQueue<Runnable> forCaller = new LinkedBlockingQueue<>();

    private final Supplier<T> call;
    private Thread thread;
    private boolean interrupted;

    Lent(Supplier<T> call) {
      this.call = call;
    }

    /** Passes an interrupt on, and still waits for the result, so that no message is lost. */
    T result() {
      interrupted = Thread.currentThread().isInterrupted();
      CompletableFuture<T> result = CompletableFuture.supplyAsync(this::make, POOL);
      for (Runnable task = nextTask(); task != END; task = nextTask()) {
        task.run();
      }
      return join(result);
    }

    private Runnable nextTask() {
      boolean wasInterrupted = false;
      try {
        while (true) {
          try {
            return forCaller.take();
          } catch (InterruptedException e) {
            wasInterrupted = true;
            interrupt();
          }
        }
      } finally {
        if (wasInterrupted) {
          Thread.currentThread().interrupt();
        }
      }
    }

    private T make() {
      try {
        CURRENT.set(this);
        runOn(Thread.currentThread());
        return call.get();
      } finally {
        runOn(null);
        CURRENT.remove();
        forCaller.add(END);
      }
    }

    private synchronized void runOn(Thread lent) {
      thread = lent;
      if (interrupted) {
        interrupt();
      }
    }

    private synchronized void interrupt() {
      interrupted = true;
      if (thread != null) {
        thread.interrupt();
      }
    }
  }
}
