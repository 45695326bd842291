package io.cairnlog;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.ForkJoinPool;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.Test;

/** Futures complete once, when the message is durable, in groups on the executor, also at close. */
class AppendAsyncTest extends StoreTestCase {
  @Test
  void futuresCompleteInGroupsOnTheExecutor() throws Exception {
    AtomicInteger tasks = new AtomicInteger();
    // The first group waits for this, so that the other completions pile up, also on a fast disk.
    CompletableFuture<Void> allDurable = new CompletableFuture<>();
    ExecutorService executor =
        Executors.newSingleThreadExecutor(task -> new Thread(task, "application"));
    StoreOptions options =
        small()
            .flushMode(FlushMode.SYNC)
            .completionExecutor(
                task -> {
                  allDurable.join();
                  tasks.incrementAndGet();
                  executor.execute(task);
                })
            .build();
    try (CairnStore store = CairnStore.open(directory, options);
        QueueAppender queue = store.queue("queue", 2)) {
      List<CompletableFuture<AppendResult>> futures = new ArrayList<>();
      List<CompletableFuture<String>> threads = new ArrayList<>();
      try {
        for (int i = 0; i < 2000; i++) {
          CompletableFuture<AppendResult> future =
              i % 2 == 0
                  ? store.appendAsync(message("m" + i))
                  : queue.appendAsync(message("m" + i));
          futures.add(future);
          threads.add(future.thenApply(done -> Thread.currentThread().getName()));
        }
        store.flush();
      } finally {
        allDurable.complete(null);
      }
      for (int i = 0; i < 2000; i++) {
        AppendResult placed = get(futures.get(i));
        assertEquals(i / 2, placed.queueOffset());
        assertTrue(store.positions().durableOffset() >= placed.endOffset());
        String thread = get(threads.get(i));
        assertTrue(
            thread.equals("application") || thread.equals(Thread.currentThread().getName()),
            thread);
      }
      assertTrue(tasks.get() < 1000, "2000 completions took " + tasks + " tasks");
    } finally {
      executor.shutdown();
      assertTrue(executor.awaitTermination(LONG.toSeconds(), TimeUnit.SECONDS));
    }
  }

  @Test
  void aRefusedAppendThrowsAtOnceAndLeavesNoFuture() {
    try (CairnStore store = openSmall()) {
      refused(Status.TOPIC_ILLEGAL, () -> store.appendAsync(Message.of("no/slash", new byte[1])));
      assertThrows(
          CairnException.class, () -> store.appendAsync(Message.of(TOPIC, new byte[0])));
    }
  }

  @Test
  void closeCompletesEveryFuture() throws Exception {
    StoreOptions options = small().flushIntervalMs(60_000).build();
    List<CompletableFuture<AppendResult>> futures = new ArrayList<>();
    try (CairnStore store = CairnStore.open(directory, options)) {
      for (int i = 0; i < 100; i++) {
        futures.add(store.appendAsync(message("m" + i)));
      }
    }
    for (CompletableFuture<AppendResult> future : futures) {
      assertEquals(1, get(future).messageCount());
    }
  }

  @Test
  void aStoppedExecutorDoesNotLoseFutures() throws Exception {
    ExecutorService stopped = Executors.newSingleThreadExecutor();
    stopped.shutdown();
    StoreOptions options =
        small().flushMode(FlushMode.SYNC).completionExecutor(stopped).build();
    try (CairnStore store = CairnStore.open(directory, options)) {
      assertEquals(0, get(store.appendAsync(message("m"))).queueOffset());
    }
  }

  /** Some servers are started with a common pool without threads. */
  @Test
  void futuresCompleteWithoutACommonPool() throws Exception {
    String none = "-Djava.util.concurrent.ForkJoinPool.common.parallelism=0";
    runJvm(0, List.of(none), Appending.class, directory.toString());
  }

  static final class Appending {
    public static void main(String[] arguments) throws Exception {
      for (Executor executor : List.of(ForkJoinPool.commonPool(), stopped())) {
        StoreOptions options = small().completionExecutor(executor).build();
        try (CairnStore store = CairnStore.open(Path.of(arguments[0]), options)) {
          get(store.appendAsync(message("m")));
        }
      }
    }

    private static Executor stopped() {
      ExecutorService stopped = Executors.newSingleThreadExecutor();
      stopped.shutdown();
      return stopped;
    }
  }

  @Test
  void aCallbackThatWaitsAndFailsHoldsUpNoLaterGroup() throws Exception {
    ExecutorService executor = Executors.newCachedThreadPool();
    CompletableFuture<Void> attached = new CompletableFuture<>();
    CompletableFuture<Void> entered = new CompletableFuture<>();
    CompletableFuture<Void> release = new CompletableFuture<>();
    StoreOptions options =
        small()
            .flushMode(FlushMode.SYNC)
            .completionExecutor(
                task ->
                    executor.execute(
                        () -> {
                          attached.join();
                          task.run();
                        }))
            .build();
    try (CairnStore store = CairnStore.open(directory, options)) {
      CompletableFuture<AppendResult> first = store.appendAsync(message("first"));
      CompletableFuture<Object> failing =
          first.thenApply(
              placed -> {
                entered.complete(null);
                release.join();
                throw new IllegalStateException("an application's fault");
              });
      attached.complete(null);
      get(entered);
      for (int i = 0; i < 10; i++) {
        assertTrue(get(store.appendAsync(message("m" + i))).physicalOffset() > 0);
      }
      release.complete(null);
      assertThrows(Exception.class, () -> get(failing));
      assertFalse(first.isCompletedExceptionally());
    } finally {
      executor.shutdown();
    }
  }
}
