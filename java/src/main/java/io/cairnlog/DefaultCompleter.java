package io.cairnlog;

import java.util.ArrayDeque;
import java.util.Deque;
import java.util.Iterator;
import java.util.List;
import java.util.concurrent.Executor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;

/**
 * Completes futures on threads of cairnlog, so that a callback that waits holds up no later one.
 *
 * <p>Usually one thread completes all futures, in their order. A watcher looks at it in each tick.
 * If completions have waited for a whole tick, it adds a thread, and lets later groups overtake
 * them. Threads that stay in one callback do not count. So there are as many threads as callbacks
 * that wait, and at most one more for each processor.
 *
 * <p>A pool of the JDK cannot do this: it has either a fixed number of threads, which callbacks can
 * use up, or starts one for each group that finds the others busy.
 */
final class DefaultCompleter implements Completer {
  static final DefaultCompleter INSTANCE = new DefaultCompleter();

  private static final Executor POOL = OwnThreads.newPool("cairnlog-complete");
  private static final long TICK_NANOS = TimeUnit.MILLISECONDS.toNanos(10);

  /** At least 2, because a thread still counts in the tick in which its callback begins to wait. */
  private static final int MAX_ACTIVE = Math.max(2, Runtime.getRuntime().availableProcessors());

  /** The groups with completions that have not begun, the oldest first. */
  private final Deque<Iterator<Runnable>> waiting = new ArrayDeque<>();

  /** The groups that have waited at a tick, the newest first. They come after the others. */
  private final Deque<Iterator<Runnable>> overtaken = new ArrayDeque<>();

  private long tick;

  /** The number of threads that were started or have begun a completion in this tick. */
  private int active;

  /** Whether there was a moment in this tick at which no completion waited. */
  private boolean hasCaughtUp = true;

  private boolean hasWatcher;

  private DefaultCompleter() {}

  /** Runs a task on a thread of the pool, or here if the process can have no more threads. */
  static void startThread(Runnable task) {
    try {
      POOL.execute(task);
    } catch (OutOfMemoryError noThread) {
      task.run();
    }
  }

  @Override
  public void complete(List<Runnable> group) {
    Worker worker;
    boolean needsWatcher;
    synchronized (this) {
      worker = active == 0 && isEmpty() ? new Worker() : null;
      waiting.add(group.iterator());
      needsWatcher = !hasWatcher;
      hasWatcher = true;
    }
    if (worker != null) {
      startThread(worker);
    }
    if (needsWatcher) {
      startThread(this::watch);
    }
  }

  private boolean isEmpty() {
    return waiting.isEmpty() && overtaken.isEmpty();
  }

  private void watch() {
    for (boolean isNeeded = true; isNeeded; ) {
      LockSupport.parkNanos(TICK_NANOS);
      Thread.interrupted();
      Worker worker;
      synchronized (this) {
        worker = beginTick();
        isNeeded = hasWatcher = !isEmpty();
      }
      if (worker != null) {
        startThread(worker);
      }
    }
  }

  /** Returns a further worker if one is needed. */
  private @Nullable Worker beginTick() {
    boolean isBehind = !hasCaughtUp;
    boolean needsWorker = isBehind && active < MAX_ACTIVE;
    while (isBehind && !waiting.isEmpty()) {
      overtaken.addFirst(waiting.remove());
    }
    tick++;
    active = 0;
    hasCaughtUp = isEmpty();
    return needsWorker ? new Worker() : null;
  }

  /** Runs completions until none waits. Create it while you hold the lock. */
  private final class Worker implements Runnable {
    /** The last tick in which it counted as active. */
    private long activeIn = tick;

    Worker() {
      active++;
    }

    @Override
    public void run() {
      for (Runnable completion = take(); completion != null; completion = take()) {
        completion.run();
        // An interrupt that a callback has left is not meant for the next one.
        Thread.interrupted();
      }
    }

    private @Nullable Runnable take() {
      synchronized (DefaultCompleter.this) {
        if (activeIn != tick) {
          activeIn = tick;
          active++;
        }
        if (isEmpty()) {
          active--;
          return null;
        }
        Deque<Iterator<Runnable>> groups = waiting.isEmpty() ? overtaken : waiting;
        Runnable completion = groups.element().next();
        if (!groups.element().hasNext()) {
          groups.remove();
          hasCaughtUp |= isEmpty();
        }
        return completion;
      }
    }
  }
}
