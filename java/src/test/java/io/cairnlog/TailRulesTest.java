package io.cairnlog;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import org.junit.jupiter.api.Test;

/** A tail returns only durable messages, and fails if its messages are gone. */
class TailRulesTest extends StoreTestCase {
  private static final List<Executor> THREADS =
      List.of(work -> Thread.ofPlatform().start(work), Thread::startVirtualThread);

  /** Opens a store that syncs only if it is asked to. */
  private CairnStore openWithoutTimer(boolean isShared) {
    return CairnStore.open(
        directory,
        StoreOptions.builder()
            .set("segment_size_bytes", "64K")
            .set("flush_interval_ms", "1h")
            .shared(isShared)
            .build());
  }

  private static void append(CairnStore store, int bytes) {
    store.append(Message.builder(TOPIC, new byte[bytes]).build());
  }

  private static void assertDurable(CairnStore store) {
    assertEquals(store.maxOffset(), store.positions().durableOffset());
  }

  @Test
  void aTailWaitsForTheSyncOnEachKindOfThread() throws Exception {
    try (CairnStore store = openWithoutTimer(false)) {
      checkWaitsForSyncs(store);
    }
  }

  @Test
  void soDoesTheTailOfAClient() throws Exception {
    try (CairnStore leader = openWithoutTimer(true);
        CairnStore client = openWithoutTimer(true)) {
      checkWaitsForSyncs(client);
      assertDurable(leader);
    }
  }

  private void checkWaitsForSyncs(CairnStore store) throws Exception {
    for (Executor thread : THREADS) {
      try (MessageTail tail = store.follow(TOPIC, store.maxOffset(), Filter.all())) {
        checkWaitsForSyncs(store, tail, thread);
      }
      try (MessageTail tail = store.tail(TOPIC, 0, store.nextQueueOffset(TOPIC, 0), Filter.all())) {
        checkWaitsForSyncs(store, tail, thread);
      }
    }
  }

  private void checkWaitsForSyncs(CairnStore store, MessageTail tail, Executor thread)
      throws Exception {
    // A large body takes another way into Java.
    for (int bytes : new int[] {1, 4000}) {
      append(store, bytes);
      assertTrue(get(CompletableFuture.supplyAsync(tail::hasNext, thread)));
      assertDurable(store);
      tail.next();
      assertFalse(tail.hasNext());

      var waiting = CompletableFuture.supplyAsync(() -> tail.next(LONG), thread);
      append(store, bytes);
      assertTrue(get(waiting).isPresent());
      assertDurable(store);
    }
  }

  @Test
  void aTailFailsIfItsMessagesAreGone() {
    try (CairnStore store = openWithoutTimer(false);
        MessageTail ofQueue = store.tail(TOPIC, 0, 0, Filter.all());
        MessageTail ofTopic = store.follow(TOPIC)) {
      for (int count = 0; count < 60; count++) {
        append(store, 4000);
      }
      store.flush();
      store.removeBefore(store.maxOffset());
      refused(Status.OFFSET_OUT_OF_RANGE, ofQueue::hasNext);
      refused(Status.OFFSET_OUT_OF_RANGE, () -> ofTopic.next(LONG));
      refused(Status.OFFSET_OUT_OF_RANGE, () -> store.tail(TOPIC, 0, 1, Filter.all()));
      try (MessageTail fromOldest = store.tail(TOPIC, 0, 0, Filter.all())) {
        assertTrue(fromOldest.hasNext());
      }
    }
  }
}
