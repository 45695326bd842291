package io.cairnlog;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.lang.ref.Reference;
import java.nio.ByteBuffer;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalLong;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;

/** Reading by queue, key, id and time: outcomes, filters, and how long messages stay valid. */
class QueueReadTest extends StoreTestCase {
  private static void settle(CairnStore store) {
    assertTrue(store.waitDispatched(store.positions().maxOffset(), LONG));
  }

  private static void fill(CairnStore store, int queueId, int count) {
    for (int i = 0; i < count; i++) {
      byte[] body = (queueId + " " + i).getBytes(UTF_8);
      store.append(Message.builder(TOPIC, body).queueId(queueId).build());
    }
    settle(store);
  }

  private static void outcome(
      CairnStore store, ReadRequest request, ReadOutcome outcome, int size, long next) {
    try (MessageBatch batch = store.read(request)) {
      assertEquals(outcome, batch.outcome(), request.toString());
      assertEquals(size, batch.size(), request.toString());
      assertEquals(next, batch.nextOffset(), request.toString());
    }
  }

  @Test
  void theTableOfOutcomesIsTheEngines() {
    ByteBuffer table = Wire.reader(Native.readOutcomes());
    Map<Integer, String> engine = new LinkedHashMap<>();
    for (int left = table.getInt(); left > 0; left--) {
      engine.put(table.getInt(), Wire.readText(table));
    }
    Map<Integer, String> ours = new LinkedHashMap<>();
    for (ReadOutcome outcome : ReadOutcome.values()) {
      ours.put(outcome.code(), outcome.name());
      assertEquals(outcome, ReadOutcome.fromCode(outcome.code()));
    }
    assertEquals(engine, ours);
    CairnException thrown = assertThrows(CairnException.class, () -> ReadOutcome.fromCode(99));
    assertEquals(Status.INTERNAL, thrown.status());
  }

  @Test
  void outcomesAndNextOffsets() {
    try (CairnStore store = openSmall()) {
      fill(store, 2, 40);
      ReadRequest first = ReadRequest.of(TOPIC, 2, 0);
      outcome(store, ReadRequest.of("none", 0, 0), ReadOutcome.NO_MATCHED_LOGIC_QUEUE, 0, 0);
      outcome(store, ReadRequest.of(TOPIC, 2, -1), ReadOutcome.OFFSET_TOO_SMALL, 0, 0);
      outcome(store, first.maxMessages(Integer.MAX_VALUE), ReadOutcome.FOUND, 40, 40);
      outcome(store, first.maxMessages(4), ReadOutcome.FOUND, 4, 4);
      outcome(store, first.maxBytes(0), ReadOutcome.FOUND, 1, 1);
      outcome(store, first.filter(Filter.tags("none")), ReadOutcome.NO_MATCHED_MESSAGE, 0, 40);
      try (MessageBatch batch = store.read(ReadRequest.of(TOPIC, 2, 3).maxMessages(2))) {
        assertEquals(0, batch.minOffset());
        assertEquals(40, batch.maxOffset());
        assertEquals("2 4", batch.get(1).text());
        assertEquals(4, batch.get(1).queueOffset());
      }
      for (ReadRequest request : List.of(first.maxMessages(-1), first.maxBytes(-1))) {
        refused(Status.INVALID_ARGUMENT, () -> store.read(request));
      }
    }
  }

  @Test
  void readsOfTheLogHaveTheirOutcomesToo() {
    try (CairnStore store = openSmall()) {
      AppendResult placed = store.append(message("m"));
      try (MessageBatch read = store.readLog(0, 10, 1 << 20);
          MessageBatch end = store.readLog(placed.endOffset(), 10, 1 << 20);
          MessageBatch at = store.readAt(0)) {
        assertEquals(ReadOutcome.FOUND, read.outcome());
        assertEquals(ReadOutcome.FOUND, at.outcome());
        assertEquals(ReadOutcome.END_OF_LOG, end.outcome());
        assertEquals(placed.endOffset(), end.nextOffset());
        assertEquals(0, read.minOffset());
        assertEquals(placed.endOffset(), read.maxOffset());
      }
    }
  }

  private static List<String> bodies(MessageBatch batch) {
    List<String> bodies = new ArrayList<>();
    for (MessageView message : batch) {
      bodies.add(message.text());
    }
    return bodies;
  }

  @Test
  void filtersByTagAndProperty() {
    try (CairnStore store = openSmall()) {
      // "Aa" and "BB" have the same hash, so the store must compare the tags in the records.
      String[] tags = {"Aa", "BB", "paid", "Aa"};
      for (int i = 0; i < tags.length; i++) {
        Message.Builder builder = Message.builder(TOPIC, tags[i].concat("" + i).getBytes(UTF_8));
        String region = i < 2 ? "north" : "it's";
        store.append(builder.tag(tags[i]).property("a", "" + i).property("b", region).build());
      }
      settle(store);
      Map<Filter, List<String>> expected = new LinkedHashMap<>();
      expected.put(Filter.all(), List.of("Aa0", "BB1", "paid2", "Aa3"));
      expected.put(Filter.tags("BB || paid"), List.of("BB1", "paid2"));
      expected.put(Filter.tags("gr\u00fcn"), List.of());
      expected.put(Filter.tags("a > 1"), List.of("paid2", "Aa3"));
      expected.put(Filter.sql("b IN ('it''s') AND a > 2"), List.of("Aa3"));
      for (Map.Entry<Filter, List<String>> entry : expected.entrySet()) {
        ReadRequest request = ReadRequest.of(TOPIC, 0, 0).filter(entry.getKey());
        try (MessageBatch batch = store.read(request)) {
          assertEquals(entry.getValue(), bodies(batch), entry.getKey().toString());
          assertEquals(4, batch.nextOffset());
        }
        try (MessageTail tail = store.tail(TOPIC, 0, 0, entry.getKey())) {
          List<String> seen = new ArrayList<>();
          tail.forEachRemaining(message -> seen.add(message.text()));
          assertEquals(entry.getValue(), seen, entry.getKey().toString());
        }
      }
    }
  }

  @Test
  void aMalformedFilterIsRefusedWhereItIsMade() {
    for (Executable illegal :
        List.<Executable>of(() -> Filter.tags(" || "), () -> Filter.sql("a >"))) {
      refused(Status.FILTER_ILLEGAL, illegal);
    }
    CairnException where = assertThrows(CairnException.class, () -> Filter.sql("a > 1 )"));
    assertEquals(OptionalLong.of(6), where.offset());
    refused(Status.INVALID_ARGUMENT, () -> Filter.tags("\ud800"));
    assertThrows(NullPointerException.class, () -> Filter.tags(null));
    assertEquals("a || b", Filter.tags("a || b").toString());
  }

  @Test
  void keysAndIdsLeadToTheirMessages() {
    try (CairnStore store = openSmall()) {
      List<AppendResult> placed = new ArrayList<>();
      for (int i = 0; i < 5; i++) {
        Message.Builder builder = Message.builder(TOPIC, ("m" + i).getBytes(UTF_8));
        placed.add(
            store.append(builder.keys("all", "k" + i).property("UNIQ_KEY", "U" + i).build()));
      }
      settle(store);
      Instant first = Instant.ofEpochMilli(placed.get(0).storeTimestampMs());
      Instant last = Instant.ofEpochMilli(placed.get(4).storeTimestampMs());
      queried(store, "all", first, last, 100, List.of("m0", "m1", "m2", "m3", "m4"));
      queried(store, "all", Instant.MIN, Instant.MAX, 2, List.of("m3", "m4"));
      queried(store, "other", first, last, 9, List.of());
      queried(store, "k4", last.plusNanos(999_999), last, 9, List.of("m4"));
      queried(store, "all", last.plusMillis(1), Instant.MAX, 9, List.of());
      queried(store, "all", Instant.MIN, first.minusNanos(1), 9, List.of());
      assertEquals(
          Status.INVALID_ARGUMENT,
          assertThrows(CairnException.class, () -> store.queryKey(TOPIC, "k", first, last, -1))
              .status());
      String own;
      try (MessageBatch batch = store.readAt(placed.get(3).physicalOffset())) {
        own = batch.get(0).offsetMessageId();
      }
      for (String id : List.of("U3", own)) {
        MessageView found = store.findByMessageId(TOPIC, id).orElseThrow();
        assertEquals("m3", found.text());
      }
      assertEquals(Optional.empty(), store.findByMessageId(TOPIC, "U9"));
    }
  }

  private static void queried(
      CairnStore store, String key, Instant from, Instant until, int max, List<String> expected) {
    try (MessageBatch batch = store.queryKey(TOPIC, key, from, until, max)) {
      assertEquals(expected, bodies(batch));
      boolean found = !expected.isEmpty();
      assertEquals(
          found ? ReadOutcome.FOUND : ReadOutcome.NO_MATCHED_MESSAGE, batch.outcome(), key);
      assertEquals(-1, batch.nextOffset());
      assertEquals(-1, batch.minOffset());
      assertEquals(-1, batch.maxOffset());
    }
  }

  @Test
  void rangesTopicsAndTimes() throws Exception {
    try (CairnStore store = openSmall()) {
      assertEquals(List.of(), store.topics());
      fill(store, 7, 3);
      Thread.sleep(5);
      AppendResult later = store.append(Message.builder(TOPIC, new byte[1]).queueId(7).build());
      store.append(Message.of("gr\u00fcn".replace('\u00fc', 'u'), new byte[1]));
      settle(store);
      assertEquals(List.of("grun", TOPIC), store.topics());
      assertEquals(List.of(7), store.queuesOf(TOPIC));
      assertEquals(List.of(), store.queuesOf("none"));
      assertThrows(
          UnsupportedOperationException.class, () -> store.queuesOf(TOPIC).add(1));
      QueueRange range = store.queueRange(TOPIC, 7).orElseThrow();
      assertEquals(0, range.first());
      assertEquals(4, range.next());
      assertEquals(range, store.queueRange(TOPIC, 7).orElseThrow());
      assertEquals(Optional.empty(), store.queueRange(TOPIC, 6));
      assertEquals(Optional.empty(), store.queueRange(TOPIC, Integer.MIN_VALUE));
      Instant time = Instant.ofEpochMilli(later.storeTimestampMs());
      Map<Instant, List<Long>> expected =
          Map.of(
              Instant.MIN, List.of(0L, 0L),
              time.minusNanos(1), List.of(3L, 2L),
              time.plusNanos(999_999), List.of(3L, 3L),
              time.plusMillis(1), List.of(4L, 3L),
              Instant.MAX, List.of(4L, 3L));
      expected.forEach(
          (at, indexes) -> {
            OptionalLong lower = store.offsetAtTime(TOPIC, 7, at, TimeBoundary.LOWER);
            OptionalLong upper = store.offsetAtTime(TOPIC, 7, at, TimeBoundary.UPPER);
            assertEquals(indexes, List.of(lower.orElseThrow(), upper.orElseThrow()), "" + at);
          });
      assertEquals(
          OptionalLong.empty(), store.offsetAtTime(TOPIC, 6, time, TimeBoundary.LOWER));
      assertEquals(store.positions().maxOffset(), store.dispatchedOffset());
      assertEquals(Optional.empty(), store.dispatchError());
    }
  }

  @Test
  void everyOptionOfReadingReachesTheEngine() {
    StoreOptions possible =
        small()
            .maxOpenQueueFiles(1)
            .consumeQueueFileSizeBytes(200)
            .flushConsumeQueueIntervalMs(1)
            .maxHashSlotNum(10)
            .maxIndexNum(50)
            .messageDelayLevel("1s 2m")
            .readUncommitted(true)
            .flushMode(FlushMode.SYNC)
            .build();
    try (CairnStore store = CairnStore.open(directory, possible)) {
      fill(store, 0, 3);
      outcome(store, ReadRequest.of(TOPIC, 0, 0), ReadOutcome.FOUND, 3, 3);
    }
    StoreOptions without = small().consumeQueueEnable(false).messageIndexEnable(false).build();
    try (CairnStore store = CairnStore.open(directory.resolve("other"), without)) {
      refused(Status.INVALID_ARGUMENT, store::topics);
    }
  }

  @Test
  void whatWasReadOutlivesBatchAndStore() {
    CairnStore store = openSmall();
    fill(store, 0, 3);
    MessageBatch open = store.read(ReadRequest.of(TOPIC, 0, 0));
    MessageBatch closed = store.read(ReadRequest.of(TOPIC, 0, 1));
    MessageTail tail = store.tail(TOPIC, 0, 2, Filter.all());
    MessageView followed = tail.next();
    ByteBuffer buffer = closed.get(0).bodyBuffer();
    closed.close();
    tail.close();
    store.close();
    System.gc();
    assertEquals("0 1", UTF_8.decode(buffer.duplicate()).toString());
    assertEquals(List.of("0 0", "0 1", "0 2"), bodies(open));
    assertEquals("0 2", followed.text());
    assertEquals(2, followed.queueOffset());
    assertThrows(StoreClosedException.class, () -> closed.get(0).body());
    Reference.reachabilityFence(buffer);
    open.close();
  }

  @Test
  void forgottenBatchesAndTailsAreCollected() {
    try (CairnStore store = openSmall()) {
      // Only a batch with a large body has an object in the engine.
      String large = "x".repeat(1000);
      store.appendAll(Collections.nCopies(5, message(large)));
      assertTrue(store.waitDispatched(store.maxOffset(), LONG));
      List<MessageView> kept = new ArrayList<>();
      for (int i = 0; i < 200; i++) {
        MessageView view = store.read(ReadRequest.of(TOPIC, 0, i % 5)).get(0);
        MessageView followed = store.tail(TOPIC, 0, i % 5, Filter.tags("*")).next();
        assertEquals(view.physicalOffset(), followed.physicalOffset());
        if (i % 50 == 0) {
          kept.add(view);
        }
      }
      eventually(
          "batches were left: " + Native.liveObjectCount(),
          () -> {
            System.gc();
            return Native.liveObjectCount() == 1 + kept.size();
          });
      List<String> texts =
          kept.stream().map(view -> view.text()).toList();
      assertEquals(Collections.nCopies(4, large), texts);
    }
  }
}
