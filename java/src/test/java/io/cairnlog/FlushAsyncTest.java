package io.cairnlog;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;

/** The future of a flush completes after its sync, with its failure, and also at a close. */
class FlushAsyncTest extends StoreTestCase {
  /** Options with which only a flush syncs. */
  private static StoreOptions.Builder unhurried() {
    return small().flushIntervalMs(NEVER.toMillis());
  }

  @ParameterizedTest
  @EnumSource(StoreKind.class)
  void allEarlierMessagesAreDurable(StoreKind kind) throws Exception {
    try (StoreKind.Opened opened = kind.open(directory, unhurried())) {
      CairnStore store = opened.store;
      assertNull(get(store.flushAsync()));
      List<CompletableFuture<Boolean>> areDurable = new ArrayList<>();
      for (int number = 0; number < 100; number++) {
        long end = store.append(Message.builder(TOPIC, "x").waitStoreOk(false).build()).endOffset();
        areDurable.add(
            store.flushAsync().thenApply(none -> store.positions().durableOffset() >= end));
      }
      for (CompletableFuture<Boolean> isDurable : areDurable) {
        assertTrue(get(isDurable));
      }
    }
  }

  @ParameterizedTest
  @EnumSource(StoreKind.class)
  void aCloseCompletesEveryFlush(StoreKind kind) throws Exception {
    List<CompletableFuture<Void>> flushes = new ArrayList<>();
    try (StoreKind.Opened opened = kind.open(directory, unhurried())) {
      for (int number = 0; number < 100; number++) {
        opened.store.append(message("x"));
        flushes.add(opened.store.flushAsync());
      }
      flushes.remove(0).cancel(true);
      opened.store.close();
      refused(Status.STORE_CLOSED, opened.store::flushAsync);
      for (CompletableFuture<Void> flush : flushes) {
        assertNull(get(flush));
      }
    }
  }

  @Test
  void theFutureCompletesOnTheExecutor() throws Exception {
    BlockingQueue<Runnable> tasks = new LinkedBlockingQueue<>();
    try (CairnStore store =
        CairnStore.open(directory, unhurried().completionExecutor(tasks::add).build())) {
      store.append(message("x"));
      CompletableFuture<Void> flush = store.flushAsync();
      Runnable task = tasks.poll(LONG.toSeconds(), TimeUnit.SECONDS);
      assertFalse(flush.isDone());
      task.run();
      assertTrue(flush.isDone());
    }
  }

  @Test
  @NeedsLinux("LD_PRELOAD")
  void aFailedSyncFailsTheFutureAndFencesTheStore() throws Exception {
    Path store = directory.resolve("store");
    List<String> java = new ArrayList<>(FailingCalls.command("msync", store));
    java.addAll(QUICK_JAVA);
    runJvm(java, 0, List.of(), Failing.class, store.toString());
  }

  static final class Failing {
    public static void main(String[] arguments) {
      CairnStore store = CairnStore.open(Path.of(arguments[0]), unhurried().build());
      store.append(message("x"));
      CompletableFuture<Void> flush = store.flushAsync();
      Throwable failure = assertThrows(ExecutionException.class, () -> get(flush)).getCause();
      assertEquals(Status.IO, assertInstanceOf(StorageException.class, failure).status());
      refused(Status.FENCED, store::flush);
      refused(Status.FENCED, store::flushAsync);
      assertEquals(0, Completions.waiting());
    }
  }
}
