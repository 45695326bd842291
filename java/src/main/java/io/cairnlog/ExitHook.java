package io.cairnlog;

import java.util.HashSet;
import java.util.Set;

/**
 * The shutdown hook. It waits for listeners, and lets exit.rs close all consumers after the last
 * hook. Stores and consumers stay open until then, because other hooks may need them.
 */
final class ExitHook {
  /** The handles of all consumers that are not released. */
  private static final Set<Long> CONSUMERS = new HashSet<>();

  /** It exists only with a consumer, because it keeps the class loader. */
  private static Thread hook;

  private ExitHook() {}

  /** Adds the handle of a new consumer. {@link #release} must follow. */
  static synchronized void add(long consumer) {
    CONSUMERS.add(consumer);
    if (hook == null) {
      hook = OwnThreads.newThread(ExitHook::run, "cairnlog-exit");
      try {
        Runtime.getRuntime().addShutdownHook(hook);
      } catch (IllegalStateException ending) {
        // The virtual machine is already ending, so nothing waits for this consumer.
      }
    }
  }

  /** Releases the handle of a consumer. */
  static void release(long consumer) {
    remove(consumer);
    Native.consumerRelease(consumer);
  }

  private static synchronized void remove(long consumer) {
    CONSUMERS.remove(consumer);
    if (CONSUMERS.isEmpty() && hook != null) {
      try {
        Runtime.getRuntime().removeShutdownHook(hook);
      } catch (IllegalStateException ending) {
        // The hook is running.
      }
      hook = null;
    }
  }

  private static void run() {
    synchronized (ExitHook.class) {
      CONSUMERS.forEach(Native::consumerCloseAtExit);
    }
    Listeners.atExit();
  }
}
