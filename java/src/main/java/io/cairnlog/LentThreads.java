package io.cairnlog;

import java.lang.invoke.MethodHandle;
import java.lang.invoke.MethodHandles;
import java.lang.invoke.MethodType;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Semaphore;
import java.util.concurrent.SynchronousQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.function.Supplier;

/**
 * Platform threads for virtual threads that wait in the engine. Otherwise each of them would block
 * the thread that carries it, and soon no virtual thread could run.
 */
final class LentThreads {
  /** {@code Thread.isVirtual}, which Java has from version 21 on; null before. */
  private static final MethodHandle IS_VIRTUAL = find();

  private LentThreads() {}

  /** The threads. Each ends after a second without work. */
  private static final class Pool {
    static final ExecutorService THREADS =
        new ThreadPoolExecutor(
            0, Integer.MAX_VALUE, 1, TimeUnit.SECONDS, new SynchronousQueue<>(), Pool::thread);

    private Pool() {}

    private static Thread thread(Runnable work) {
      Thread thread = new Thread(work, "cairnlog-wait");
      thread.setDaemon(true);
      return thread;
    }
  }

  private static MethodHandle find() {
    try {
      return MethodHandles.lookup()
          .findVirtual(Thread.class, "isVirtual", MethodType.methodType(boolean.class));
    } catch (ReflectiveOperationException older) {
      return null;
    }
  }

  /** Returns whether the current thread is virtual. */
  static boolean isVirtual() {
    if (IS_VIRTUAL == null) {
      return false;
    }
    try {
      return (boolean) IS_VIRTUAL.invokeExact(Thread.currentThread());
    } catch (Throwable impossible) {
      throw new IllegalStateException(impossible);
    }
  }

  /** Like {@link #call(Supplier)}, for a call without a result. */
  static void run(Runnable wait) {
    call(
        () -> {
          wait.run();
          return null;
        });
  }

  /** Like {@link #call(Supplier)}, but first waits for one of a limited number of threads. */
  static <T> T call(Supplier<T> wait, Semaphore threads) {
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
    if (!isVirtual()) {
      return wait.get();
    }
    Lent<T> lent = new Lent<>(wait);
    CompletableFuture<T> result = CompletableFuture.supplyAsync(lent, Pool.THREADS);
    boolean interrupted = false;
    try {
      // An interrupt is passed on, and the call still has its result, so that no message is lost.
      while (true) {
        try {
          return result.get();
        } catch (InterruptedException e) {
          interrupted = true;
          lent.interrupt();
        }
      }
    } catch (ExecutionException failed) {
      throw thrown(failed.getCause());
    } finally {
      if (interrupted) {
        Thread.currentThread().interrupt();
      }
    }
  }

  /** A call on a thread of the pool. The pool clears an interrupt before the next call. */
  private static final class Lent<T> implements Supplier<T> {
    private final Supplier<T> call;
    private Thread thread;
    private boolean interrupted;

    Lent(Supplier<T> call) {
      this.call = call;
    }

    @Override
    public T get() {
      runOn(Thread.currentThread());
      try {
        return call.get();
      } finally {
        runOn(null);
      }
    }

    private synchronized void runOn(Thread lent) {
      thread = lent;
      if (interrupted) {
        interrupt();
      }
    }

    synchronized void interrupt() {
      interrupted = true;
      if (thread != null) {
        thread.interrupt();
      }
    }
  }

  /** Returns the exception of a call that was made elsewhere, or throws its error. */
  static RuntimeException thrown(Throwable failure) {
    if (failure instanceof Error) {
      throw (Error) failure;
    }
    return (RuntimeException) failure;
  }
}
