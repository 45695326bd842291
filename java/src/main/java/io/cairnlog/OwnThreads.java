package io.cairnlog;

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

  static Thread newThread(Runnable work, String name) {
    ThreadGroup root = Thread.currentThread().getThreadGroup();
    while (root.getParent() != null) {
      root = root.getParent();
    }
    Thread thread =
        Thread.ofPlatform()
            .group(root)
            .name(name)
            .daemon()
            .priority(Thread.NORM_PRIORITY)
            .inheritInheritableThreadLocals(false)
            .unstarted(work);
    thread.setContextClassLoader(ClassLoader.getSystemClassLoader());
    return thread;
  }
}
