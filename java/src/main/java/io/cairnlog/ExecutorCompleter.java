package io.cairnlog;

import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Executor;

/**
 * Gives completions to the executor of a program, in their order.
 *
 * <p>An executor can block, or run its task at once. So a thread of the pool calls it, and not the
 * one on which the futures of other stores and all virtual threads depend.
 */
final class ExecutorCompleter implements Completer {
  private final Executor executor;
  private final Completer fallback = new DefaultCompleter();
  private List<Runnable> waiting = new ArrayList<>();
  private boolean hasThread;

  ExecutorCompleter(Executor executor) {
    this.executor = executor;
  }

  @Override
  public void complete(List<Runnable> group) {
    synchronized (this) {
      waiting.addAll(group);
      if (hasThread) {
        return;
      }
      hasThread = true;
    }
    DefaultCompleter.startThread(this::handOver);
  }

  private void handOver() {
    for (List<Runnable> group = take(); group != null; group = take()) {
      handOver(group);
    }
  }

  private void handOver(List<Runnable> group) {
    try {
      executor.execute(() -> group.forEach(Runnable::run));
    } catch (Throwable refused) {
      // The program has shut its executor down, but its threads may still wait for the futures.
      fallback.complete(group);
    }
  }

  private synchronized @Nullable List<Runnable> take() {
    if (waiting.isEmpty()) {
      hasThread = false;
      return null;
    }
    List<Runnable> taken = waiting;
    waiting = new ArrayList<>();
    return taken;
  }
}
