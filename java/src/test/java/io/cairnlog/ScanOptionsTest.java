package io.cairnlog;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.cairnlog.VirtualThreads.Running;
import java.io.RandomAccessFile;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.ThreadFactory;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;

/** Streams, and the waits and refusals of scans. tests/languages/scans compares their messages. */
class ScanOptionsTest extends StoreTestCase {
  private static final ScanOptions ALL = ScanOptions.defaults();

  /** No index knows this filter, so a scan with it tests each record. */
  private static final Filter RARE = Filter.sql("rare = '1'");

  private static List<String> texts(Stream<MessageView> messages) {
    return messages.map(MessageView::text).toList();
  }

  private CairnStore withThree() {
    CairnStore store = openSmall();
    store.appendAll(List.of(message("a"), message("b"), message("c")));
    return store;
  }

  @Test
  void aStreamTakesOnlyWhatItIsAskedFor() {
    try (CairnStore store = withThree()) {
      LogScan scan = store.scan();
      assertFalse(scan.stream().isParallel());
      assertEquals(List.of("a"), texts(scan.stream().limit(1)));
      assertEquals(List.of("b", "c"), texts(store.scan(scan.offset()).stream()));
      assertEquals(List.of("b", "c"), texts(scan.stream().parallel()));
    }
  }

  @Test
  void aScanWithoutAnOffsetReportsALostOldestFile() throws Exception {
    try (CairnStore store = openSmall()) {
      while (store.maxOffset() <= store.segmentSizeBytes()) {
        store.append(message("x".repeat(20_000)));
      }
    }
    Files.delete(directory.resolve("commitlog").resolve("0".repeat(20)));
    try (CairnStore store = openSmall()) {
      assertEquals(Status.MISSING_FILE, assertThrows(CairnException.class, store::scan).status());
      assertEquals(Status.MISSING_FILE, assertThrows(CairnException.class, store::cursor).status());
      assertEquals(1, store.scan(store.minOffset()).stream().count());
    }
  }

  @Test
  void closingAStreamClosesItsTail() {
    try (CairnStore store = withThree()) {
      MessageTail tail = store.follow(TOPIC);
      try (Stream<MessageView> messages = tail.stream(LONG)) {
        assertEquals(List.of("a", "b"), texts(messages.limit(2)));
      }
      assertThrows(StoreClosedException.class, tail::hasNext);
    }
  }

  @Test
  void anInterruptEndsOnlyAStreamThatWaits() {
    try (CairnStore store = withThree()) {
      Thread.currentThread().interrupt();
      try {
        assertEquals(3, store.scan().stream().count());
        assertEquals(0, store.scan().stream(NEVER).count());
        assertTrue(store.scan().next(NEVER).isPresent());
      } finally {
        assertTrue(Thread.interrupted());
      }
    }
  }

  @Test
  void untilEndsAWait() {
    try (CairnStore store = withThree()) {
      ScanOptions present = ALL.until(store.positions().maxOffset());
      store.append(message("later"));
      assertEquals(List.of("a", "b", "c"), texts(store.scan(present).stream(NEVER)));
      try (MessageCursor cursor = store.cursor(present.topic("other"))) {
        assertFalse(cursor.next(NEVER));
      }
    }
  }

  @Test
  void aSyncEndsADurableWait() throws Exception {
    DurableWaits.run(directory, Thread::new);
  }

  @Test
  void aSyncEndsTheDurableWaitOfAVirtualThread() throws Exception {
    VirtualThreads.runProgram(DurableWaits.class, directory);
  }

  static final class DurableWaits {
    public static void main(String[] arguments) throws Exception {
      run(Path.of(arguments[0]), Thread.ofVirtual().factory());
    }

    static void run(Path path, ThreadFactory threads) throws Exception {
      StoreOptions unsynced = small().flushIntervalMs(NEVER.toMillis()).build();
      try (CairnStore store = CairnStore.open(path, unsynced);
          StoreReader reader = CairnStore.openReader(path)) {
        for (ReadableStore readable : List.of(store, reader)) {
          long end = store.positions().maxOffset();
          LogScan scan = readable.scan(ALL.fromOffset(end).durable(true));
          store.append(message("x"));
          assertFalse(get(new Running<>(threads, () -> scan.next(GroupTest.SHORT).isPresent())));
          Running<Boolean> waiting = new Running<>(threads, () -> scan.next(NEVER).isPresent());
          store.flush();
          assertTrue(get(waiting));
        }
      }
    }
  }

  @Test
  void aScanAtZeroFailsIfItsMessagesAreRemoved() {
    try (CairnStore store = openSmall()) {
      LogScan scan = store.scan(ALL.topic(TOPIC));
      assertFalse(scan.hasNext());
      for (int number = 0; number < 3; number++) {
        store.append(Message.of(TOPIC, new byte[600_000]));
      }
      store.flush();
      long end = store.positions().maxOffset();
      assertTrue(store.waitDispatched(end, LONG));
      store.removeBefore(end);
      refused(Status.OFFSET_OUT_OF_RANGE, scan::hasNext);
    }
  }

  @Test
  void timesAndKeysAreChecked() {
    try (CairnStore store = openSmall()) {
      Instant stored = Instant.ofEpochMilli(store.append(message("a")).storeTimestampMs());
      ScanOptions span = ALL.fromTime(stored.plusNanos(999_999)).untilTime(stored);
      assertEquals(1, store.scan(span).stream().count());
      assertTrue(store.scan(ALL.fromTime(Instant.MIN).untilTime(Instant.MAX)).hasNext());
      assertFalse(store.scan(ALL.fromTime(Instant.MAX)).hasNext());
      assertFalse(store.scan(ALL.untilTime(Instant.MIN)).hasNext());
      assertFalse(store.scan(ALL.untilTime(stored.minusNanos(1))).next(NEVER).isPresent());
      ScanOptions crossed = span.untilTime(Instant.EPOCH).reverse(true);
      refused(Status.INVALID_ARGUMENT, () -> store.scan(crossed));
      refused(Status.INVALID_ARGUMENT, () -> store.cursor(ALL.key("two keys")));
      assertThrows(NullPointerException.class, () -> ALL.fromTime(null));
      assertThrows(NullPointerException.class, () -> ALL.untilTime(null));
      assertThrows(NullPointerException.class, () -> ALL.key(null));
    }
  }

  /** Appends two messages that match {@link #RARE}, with so many KiB between them. */
  private static void appendRarePair(CairnStore store, int kibibytes) {
    Message rare = Message.builder(TOPIC, "rare").property("rare", "1").build();
    store.append(rare);
    for (int number = 0; number < kibibytes; number++) {
      store.append(Message.of(TOPIC, new byte[1024]));
    }
    store.append(rare);
  }

  @Test
  void theFirstMatchNeedsNoSearchForTheSecond() {
    try (CairnStore store = openSmall();
        MessageTail tail = store.follow(TOPIC, 0, RARE)) {
      appendRarePair(store, 100);
      for (boolean isReverse : List.of(false, true)) {
        LogScan scan = store.scan(ALL.filter(RARE).reverse(isReverse));
        long start = scan.offset();
        scan.next();
        assertTrue(Math.abs(scan.offset() - start) < 10_000, scan.toString());
        assertEquals(1, scan.stream().count());
      }
      tail.next();
      assertTrue(tail.offset() < 10_000, tail.toString());
      assertEquals(1, tail.stream().count());
    }
  }

  @Test
  void anInterruptEndsALongSearchOnlyIfTheCallWaits() {
    try (CairnStore store = openSmall();
        MessageTail tail = store.follow(TOPIC, 0, RARE)) {
      appendRarePair(store, 10_000);
      LogScan scan = store.scan(ALL.filter(RARE));
      scan.next();
      tail.next();
      Thread.currentThread().interrupt();
      try {
        assertFalse(scan.next(NEVER).isPresent() || tail.next(NEVER).isPresent());
        assertTrue(scan.hasNext() && tail.hasNext());
      } finally {
        assertTrue(Thread.interrupted());
      }
    }
  }

  @Test
  void moreScansThanTheStoreKeepsHaveAllTheirMessages() {
    try (CairnStore store = openSmall()) {
      // The iterator reads large bodies with other native calls than small ones.
      List<String> bodies =
          IntStream.range(0, 200)
              .mapToObj(number -> number + "x".repeat(number % 50 == 9 ? 9000 : 100))
              .toList();
      bodies.forEach(body -> store.append(message(body)));
      List<LogScan> scans = new ArrayList<>();
      for (int index = 0; index < 100; index++) {
        scans.add(store.scan(ALL.topic(TOPIC).reverse(index % 2 == 1)));
      }
      for (int number = 0; number < bodies.size(); number++) {
        for (int index = 0; index < scans.size(); index++) {
          String expected = bodies.get(index % 2 == 1 ? bodies.size() - 1 - number : number);
          assertEquals(expected, scans.get(index).next().text());
        }
      }
      scans.forEach(scan -> assertFalse(scan.hasNext()));
    }
  }

  @Test
  void anIdleScanKeepsNoRemovedFile() {
    try (CairnStore store = openSmall()) {
      while (store.maxOffset() <= store.segmentSizeBytes()) {
        store.append(message("x".repeat(400)));
      }
      long inFirstFile = store.scan().stream().skip(1000).findFirst().orElseThrow().endOffset();
      ScanOptions reverse = ALL.reverse(true).fromOffset(inFirstFile).until(1);
      List<LogScan> scans =
          List.of(store.scan(ALL), store.scan(ALL.unpack(true)), store.scan(reverse));
      scans.forEach(LogScan::next);
      store.flush();
      assertTrue(store.waitDispatched(store.maxOffset(), LONG));
      assertEquals(1, store.removeBefore(store.maxOffset()).files());
      // A scan that still had the file would return its messages.
      for (LogScan scan : scans) {
        List<MessageView> readAhead = new ArrayList<>();
        refused(Status.OFFSET_OUT_OF_RANGE, () -> scan.forEach(readAhead::add));
        assertTrue(readAhead.size() < 10, "it has returned " + readAhead.size());
      }
    }
  }

  @Test
  void whatHasNoMeaningIsRefused() {
    try (CairnStore store = withThree()) {
      ScanOptions reverse = ALL.reverse(true);
      LogScan scan = store.scan(reverse);
      refused(Status.INVALID_ARGUMENT, () -> scan.next(LONG));
      refused(Status.INVALID_ARGUMENT, () -> scan.stream(LONG));
      assertEquals("c", scan.next(Duration.ZERO).orElseThrow().text());
      long after = store.positions().maxOffset();
      ScanOptions crossed = reverse.fromOffset(scan.offset()).until(after);
      refused(Status.INVALID_ARGUMENT, () -> store.scan(crossed));
      try (MessageCursor cursor = store.cursor(reverse)) {
        refused(Status.INVALID_ARGUMENT, () -> cursor.next(LONG));
      }
    }
  }

  @Test
  void aSkipIsListedAndCountedWhenTheScanReachesIt() throws Exception {
    try (CairnStore store = openSmall()) {
      AppendResult lost = store.appendAll(List.of(message("a"), message("b"), message("c"))).get(1);
      store.flush();
      assertTrue(store.waitDispatched(store.positions().maxOffset(), LONG));
      Path log = directory.resolve("commitlog").resolve("0".repeat(20));
      try (RandomAccessFile file = new RandomAccessFile(log.toFile(), "rw")) {
        file.seek(lost.physicalOffset() + 88);
        file.write('x');
      }
      LogScan scan = store.scan(ALL.onDamage(OnDamage.SKIP));
      assertEquals("a", scan.next().text());
      assertEquals(List.of(), scan.skipped());
      assertEquals("c", scan.next().text());
      SkippedRange range = new SkippedRange(lost.physicalOffset(), lost.endOffset());
      assertEquals(List.of(range), scan.skipped());
      assertEquals(lost.endOffset() - lost.physicalOffset(), store.metrics().skippedBytes());
    }
  }
}
