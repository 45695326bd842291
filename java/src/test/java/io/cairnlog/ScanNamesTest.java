package io.cairnlog;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.List;
import java.util.concurrent.FutureTask;
import org.junit.jupiter.api.Test;

/** Scans and cursors with a name. The engine's tests have the rules. */
class ScanNamesTest extends StoreTestCase {
  private static final ScanOptions UPLINK = ScanOptions.defaults().name("uplink");

  @Test
  void aCommitNeverCoversWhatWasReadAhead() {
    try (CairnStore store = openSmall()) {
      store.appendAll(List.of(message("a"), message("b"), message("c")));
      try (LogScan scan = store.scan(UPLINK)) {
        assertEquals("a", scan.next().text());
        assertTrue(scan.hasNext());
        scan.commit();
      }
      try (MessageCursor cursor = store.cursor(UPLINK)) {
        assertTrue(cursor.next());
        assertEquals("b", cursor.message().text());
        cursor.commit();
      }
      assertEquals(List.of("c"), store.scan(UPLINK).stream().map(MessageView::text).toList());
    }
  }

  @Test
  void aScanHoldsItsNameAmongManyOthersUntilItIsClosed() {
    try (CairnStore store = openSmall()) {
      store.append(message("a"));
      LogScan scan = store.scan(UPLINK);
      for (int count = 0; count < 100; count++) {
        store.scan(ScanOptions.defaults());
      }
      CairnException held = assertThrows(CairnException.class, () -> store.scan(UPLINK));
      assertEquals(Status.STORE_LOCKED, held.status());
      assertEquals("a", scan.next().text());
      scan.close();
      try (LogScan next = store.scan(UPLINK)) {
        scan.close();
        assertThrows(StoreClosedException.class, scan::commit);
        assertThrows(StoreClosedException.class, scan::hasNext);
        assertEquals("a", next.next().text());
        next.commit();
      }
      CairnException unnamed = assertThrows(CairnException.class, store.scan()::commit);
      assertEquals(Status.INVALID_ARGUMENT, unnamed.status());
    }
  }

  @Test
  void aWaitingScanAsksForTheSync() throws Exception {
    StoreOptions unsynced = small().set("flush_interval_ms", "1h").build();
    try (CairnStore store = CairnStore.open(directory, unsynced);
        LogScan scan = store.scan(UPLINK)) {
      for (Thread.Builder threads : List.of(Thread.ofPlatform(), Thread.ofVirtual())) {
        var waiting = new FutureTask<>(() -> scan.next(Duration.ofMinutes(1)).orElseThrow());
        threads.start(waiting);
        store.append(message("a"));
        assertEquals(waiting.get().endOffset(), store.positions().durableOffset());
      }
    }
  }
}
