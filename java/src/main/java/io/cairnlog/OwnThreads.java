package io.cairnlog;

import java.security.AccessController;
import java.security.PrivilegedAction;
import java.util.concurrent.Executor;
import java.util.concurrent.SynchronousQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;

/**
 * Makes the daemon threads that work for all stores. They inherit nothing from the thread that
 * happens to start them, because that would keep the class loader of its program in memory.
 */
final class OwnThreads {
  private static final long MAX_IDLE_MS = 500;

  private OwnThreads() {}

  /** Returns a pool that begins each task at once. Its threads end when they are idle. */
  static Executor newPool(String name) {
    return new ThreadPoolExecutor(
        0,
        Integer.MAX_VALUE,
        MAX_IDLE_MS,
        TimeUnit.MILLISECONDS,
        new SynchronousQueue<>(),
        work -> newThread(work, name));
  }

  @SuppressWarnings("removal")
  static Thread newThread(Runnable work, String name) {
    if (Runtime.version().feature() >= 24) {
      return newDetached(work, name);
    }
    // Otherwise the thread would keep the protection domains of all classes on this stack.
    return AccessController.doPrivileged((PrivilegedAction<Thread>) () -> newDetached(work, name));
  }

  private static Thread newDetached(Runnable work, String name) {
    try {
      ThreadGroup root = Thread.currentThread().getThreadGroup();
      while (root.getParent() != null) {
        root = root.getParent();
      }
      Thread thread = newDaemon(root, work, name);
      thread.setContextClassLoader(ClassLoader.getSystemClassLoader());
      return thread;
    } catch (SecurityException forbidden) {
      // A security manager can keep the thread from leaving the program's group.
      return newDaemon(null, work, name);
    }
  }

  private static Thread newDaemon(@Nullable ThreadGroup group, Runnable work, String name) {
    boolean inheritsThreadLocals = false;
    Thread thread = new Thread(group, work, name, 0, inheritsThreadLocals);
    thread.setDaemon(true);
    thread.setPriority(Thread.NORM_PRIORITY);
    return thread;
  }
}
