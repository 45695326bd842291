package io.cairnlog;

import java.util.List;
import java.util.concurrent.CompletableFuture;

/** Completes the future of {@link CairnStore#flushAsync} when its sync has ended. */
final class AsyncFlush {
  private final CompletableFuture<Void> future = new CompletableFuture<>();
  private final Wait sync;
  private final Completer completer;

  private AsyncFlush(Wait sync, Completer completer) {
    this.sync = sync;
    this.completer = completer;
  }

  static CompletableFuture<Void> of(Wait sync, Completer completer) {
    AsyncFlush flush = new AsyncFlush(sync, completer);
    sync.onWake(flush::poll);
    flush.poll();
    return flush.future;
  }

  private void poll() {
    Runnable completion = () -> future.complete(null);
    try {
      if (sync.poll() != Wait.OVER) {
        return;
      }
    } catch (CairnException | OutOfMemoryError failure) {
      completion = () -> future.completeExceptionally(failure);
    }
    sync.close();
    completer.complete(List.of(completion));
  }
}
