package io.cairnlog;

import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.List;
import org.junit.jupiter.api.Test;

/** The calls that wait for a sync return when their messages are durable. */
class DurabilityTest extends StoreTestCase {
  private static void assertDurable(CairnStore store, AppendResult placed) {
    assertTrue(store.positions().durableOffset() >= placed.endOffset());
  }

  @Test
  void aSynchronousAppendReturnsWhenTheRecordIsDurable() {
    try (CairnStore store = CairnStore.open(directory, small().flushMode(FlushMode.SYNC).build())) {
      assertDurable(store, store.append(message("one")));
      List<AppendResult> many = store.appendAll(List.of(message("two"), message("three")));
      assertDurable(store, many.get(1));
    }
  }

  @Test
  void anAsynchronousStoreWaitsWhenAsked() {
    StoreOptions options = small().flushIntervalMs(NEVER.toMillis()).build();
    try (CairnStore store = CairnStore.open(directory, options)) {
      AppendResult placed = store.append(message("one"));
      assertTrue(store.waitDurable(placed.endOffset(), LONG));
      assertDurable(store, placed);
      refused(Status.OFFSET_OUT_OF_RANGE, () -> store.waitDurable(placed.endOffset() + 1, LONG));
      AppendResult next = store.append(message("two"));
      store.flush();
      assertDurable(store, next);
    }
  }
}
