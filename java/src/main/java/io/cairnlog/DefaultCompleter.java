package io.cairnlog;

import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Deque;
import java.util.Iterator;
import java.util.List;
import java.util.concurrent.Executor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;

/**
 * Completes the futures of one store on threads of cairnlog, so that a callback that waits holds up
 * no later one.
 *
 * <p>Groups begin in their order, and one worker runs all completions of a group. Usually there is
 * only that worker. A watcher looks at the workers in each tick. If groups are late and most
 * workers wait in a callback, it adds workers. Callbacks that compute briefly get no more of them,
 * so they stay in order.
 *
 * <p>A pool of the JDK cannot do this: it has either a fixed number of threads, which callbacks can
 * use up, or starts one for each group that finds the others busy.
 */
final class DefaultCompleter implements Completer {
  private static final Executor POOL = OwnThreads.newPool("cairnlog-complete");
  private static final long TICK_NANOS = TimeUnit.MILLISECONDS.toNanos(10);

  /** After so many ticks, at least one whole tick has passed. */
  private static final int LATE_TICKS = 2;

  /**
   * A callback that takes so many ticks also counts as waiting if its thread seems to run, as in a
   * read from a socket. A thread that only lacks a processor seldom stands so long.
   */
  private static final int SLOW_TICKS = 4;

  /**
   * After so many ticks in one callback, a new worker gets the rest of its group. The results of
   * several syncs can arrive as one group.
   */
  private static final int SPLIT_TICKS = 10;

  /** The groups that no worker has, the oldest first. */
  private final Deque<Group> waiting = new ArrayDeque<>();

  private final List<Worker> workers = new ArrayList<>();
  private long tick;
  private boolean hasWatcher;

  private static final class Group {
    final List<Runnable> completions;
    final long addedAt;

    Group(List<Runnable> completions, long addedAt) {
      this.completions = completions;
      this.addedAt = addedAt;
    }
  }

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
    List<Worker> added;
    boolean needsWatcher;
    synchronized (this) {
      waiting.add(new Group(group, tick));
      added = addWorkers(workers.isEmpty() ? 1 : 0);
      needsWatcher = !hasWatcher;
      hasWatcher = true;
    }
    added.forEach(DefaultCompleter::startThread);
    if (needsWatcher) {
      startThread(this::watch);
    }
  }

  private List<Worker> addWorkers(long count) {
    List<Worker> added = new ArrayList<>();
    while (added.size() < count) {
      added.add(new Worker());
    }
    workers.addAll(added);
    return added;
  }

  private void watch() {
    for (boolean isNeeded = true; isNeeded; ) {
      LockSupport.parkNanos(TICK_NANOS);
      Thread.interrupted();
      List<Worker> added;
      synchronized (this) {
        tick++;
        added = addWorkers(missingWorkers());
        for (Worker worker : List.copyOf(workers)) {
          if (worker.holdsUpItsGroup()) {
            Worker next = worker.split();
            workers.add(next);
            added.add(next);
          }
        }
        hasWatcher = !waiting.isEmpty() || workers.stream().anyMatch(one -> one.rest.hasNext());
        isNeeded = hasWatcher;
      }
      added.forEach(DefaultCompleter::startThread);
    }
  }

  /** So many more workers wait than run, if there are as many late groups for new ones. */
  private long missingWorkers() {
    long stalled = workers.stream().filter(Worker::isStalled).count();
    long running = workers.size() - stalled;
    return waiting.stream()
        .limit(Math.max(0, stalled - running))
        .filter(group -> tick - group.addedAt >= LATE_TICKS)
        .count();
  }

  /** Runs groups until none waits. The lock of the completer protects its fields. */
  private final class Worker implements Runnable {
    /** Null before its first callback. */
    private @Nullable Thread thread;

    /** The completions of its group that have not begun. */
    private Iterator<Runnable> rest = Collections.emptyIterator();

    /** The tick in which its present callback began. */
    private long beganAt;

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
        if (!rest.hasNext()) {
          if (waiting.isEmpty()) {
            workers.remove(this);
            return null;
          }
          rest = waiting.remove().completions.iterator();
        }
        thread = Thread.currentThread();
        beganAt = tick;
        return rest.next();
      }
    }

    boolean isStalled() {
      if (thread == null) {
        return false;
      }
      // A thread that is BLOCKED may only need the lock of the completer.
      Thread.State state = thread.getState();
      return state == Thread.State.WAITING
          || state == Thread.State.TIMED_WAITING
          || tick - beganAt >= SLOW_TICKS;
    }

    boolean holdsUpItsGroup() {
      return thread != null && rest.hasNext() && tick - beganAt >= SPLIT_TICKS;
    }

    /** Returns a new worker that has the rest of its group. */
    Worker split() {
      Worker next = new Worker();
      next.rest = rest;
      rest = Collections.emptyIterator();
      return next;
    }
  }
}
