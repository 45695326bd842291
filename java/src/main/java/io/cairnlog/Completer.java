package io.cairnlog;

import java.util.List;
import java.util.concurrent.Executor;
import java.util.concurrent.ForkJoinPool;

/** Decides on which thread futures complete, and so where their callbacks run. */
interface Completer {
  /** For futures that no program gets, so that they have no callbacks. */
  Completer DIRECT = group -> group.forEach(Runnable::run);

  /** Takes a group of at least one completion. Does not wait for callbacks. */
  void complete(List<Runnable> group);

  /** Returns the completer for the executor of a store's options, which may name none. */
  static Completer of(@Nullable Executor executor) {
    return executor == null || hasNoThreads(executor)
        ? new DefaultCompleter()
        : new ExecutorCompleter(executor);
  }

  /** Some servers are started with a common pool that never runs a task. */
  private static boolean hasNoThreads(Executor executor) {
    return executor == ForkJoinPool.commonPool()
        && Integer.getInteger("java.util.concurrent.ForkJoinPool.common.parallelism", 1) <= 0;
  }
}
