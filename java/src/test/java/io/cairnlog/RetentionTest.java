package io.cairnlog;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.ByteBuffer;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import org.junit.jupiter.api.Test;

/** Delayed messages, transactions, and the deletion of old files. */
class RetentionTest extends StoreTestCase {
  private static final int SEGMENT = 64 * 1024;

  private static String body(CairnStore store, long index) {
    try (MessageBatch batch = store.read(ReadRequest.of(TOPIC, 0, index))) {
      return batch.get(0).text();
    }
  }

  @Test
  void aDelayedMessageArrivesWhenItsTimeHasCome() {
    StoreOptions options = small().messageDelayLevel("0s 1h").build();
    try (CairnStore store = CairnStore.open(directory, options)) {
      Message.Builder delayed =
          Message.builder(TOPIC, "later".getBytes(UTF_8)).property("colour", "red");
      store.append(delayed.delayLevel(1).waitStoreOk(false).build());
      store.append(delayed.delayLevel(Integer.MAX_VALUE).build());
      assertTrue(store.waitMessage(TOPIC, 0, 0, LONG));
      try (MessageBatch batch = store.read(ReadRequest.of(TOPIC, 0, 0))) {
        MessageView read = batch.get(0);
        assertEquals("red", read.properties().get("colour"));
        assertFalse(read.properties().containsKey("DELAY"), "a forwarded message is not delayed");
        assertEquals(Optional.of("1"), read.property("DELAY"));
        assertEquals(Optional.of("false"), read.property("WAIT"));
      }
      eventually("it is not counted", () -> store.stats().delayedDelivered() == 1);
      assertEquals(0, store.stats().delayedUndeliverable());
      refused(Status.INVALID_ARGUMENT, () -> store.append(delayed.delayLevel(-1).build()));
      Message item = delayed.delayLevel(1).build();
      refused(
          Status.BATCH_ILLEGAL,
          () -> EncodedBatch.of(Message.builder(TOPIC).build(), List.of(item)));
    }
  }

  @Test
  void aMessageWaitsAsLongAsItsProducerLikes() {
    try (CairnStore store = openSmall()) {
      Instant begin = Instant.now();
      store.append(Message.builder(TOPIC, "later").delay(Duration.ofHours(1)).build());
      long afterMs = System.currentTimeMillis();
      try (DelayedMessages waiting = store.delays(1)) {
        long fromMs = waiting.first().get(0).deliverAt().minusSeconds(3600).toEpochMilli();
        assertTrue(begin.toEpochMilli() <= fromMs && fromMs <= afterMs + 1, begin + " " + fromMs);
      }
      store.append(Message.builder(TOPIC, "now").deliverAt(begin).build());
      assertTrue(store.waitMessage(TOPIC, 0, 0, LONG));
      assertEquals("now", body(store, 0));
      Instant next = Instant.parse("2100-01-01T00:00:00.000000001Z");
      AppendResult placed = store.append(Message.builder(TOPIC, "2100").deliverAt(next).build());
      try (MessageBatch batch = store.readAt(placed.physicalOffset())) {
        assertEquals(Optional.of("4102444800000"), batch.get(0).property("TIMER_DELIVER_MS"));
      }
      Message.Builder wrong = Message.builder(TOPIC, "never").delay(Duration.ofMillis(-1));
      refused(Status.INVALID_ARGUMENT, () -> store.append(wrong.build()));
      wrong.delay(Duration.ofDays(1));
      refused(Status.INVALID_ARGUMENT, () -> store.transactions().begin(wrong.build()));
      refused(
          Status.BATCH_ILLEGAL,
          () -> EncodedBatch.of(Message.builder(TOPIC).build(), List.of(wrong.build())));
      refused(Status.INVALID_ARGUMENT, () -> store.append(wrong.deliverAt(next).build()));
      wrong.delay(Duration.ZERO).delayLevel(1);
      refused(Status.INVALID_ARGUMENT, () -> store.append(wrong.build()));
      assertEquals(new QueueRange(new long[] {0, 1}), store.queueRange(TOPIC, 0).orElseThrow());
    }
  }

  @Test
  void aMessageCanComeAgainAndAgain() {
    try (CairnStore store = openSmall()) {
      Message job = Message.of(TOPIC, "look");
      AppendResult first = store.every("10m", "look", job);
      AppendResult again = store.every(Duration.ofMinutes(10), "look", job);
      assertEquals(first.physicalOffset(), again.physicalOffset());
      assertTrue(!first.repeated() && again.repeated());
      String schedule = "0 9 * * mon Europe/Berlin";
      assertFalse(store.every(schedule, "look", job).repeated());
      try (DelayedMessages waiting = store.delays(TOPIC, 9)) {
        assertEquals(1, waiting.count());
        assertEquals(schedule, waiting.first().get(0).every().orElseThrow());
      }
      assertEquals(1, store.cancel(TOPIC, "look"));
      refused(Status.INVALID_ARGUMENT, () -> store.every("soon", "look", job));
      refused(Status.INVALID_ARGUMENT, () -> store.every(Duration.ZERO, "look", job));
    }
  }

  @Test
  void waitingMessagesAreListedAndCancelled() {
    try (CairnStore store = openSmall();
        StoreReader reader = CairnStore.openReader(directory)) {
      Instant next = Instant.parse("2100-01-01T00:00:00Z");
      Message.Builder later = Message.builder(TOPIC, "later").queueId(3).keys("ada");
      store.append(later.deliverAt(next).build());
      store.append(Message.builder(TOPIC, "sooner").delayLevel(18).build());
      assertTrue(store.waitDispatched(store.positions().maxOffset(), LONG));
      for (ReadableStore opened : List.of(store, reader)) {
        try (DelayedMessages found = opened.delays(1)) {
          assertEquals(2, found.count());
          assertEquals("sooner", found.first().get(0).message().text());
          assertEquals(1, found.first().size());
        }
        DelayedMessage only = opened.delays(TOPIC, "ada", 9).first().get(0);
        assertEquals(next, only.deliverAt());
        assertEquals(TOPIC + 3 + "later", only.topic() + only.queueId() + only.message().text());
      }
      assertEquals(0, store.cancel("other", "ada"));
      assertEquals(1, store.cancel(TOPIC, "ada"));
      assertEquals(1, store.delays(TOPIC, 9).count());
      refused(Status.INVALID_ARGUMENT, () -> store.delays(-1));
    }
  }

  @Test
  void theIdOfEachAppendCancelsItsMessage() {
    for (String host : List.of("192.168.200.1:10911", "[2001:db8::ff]:50000")) {
      StoreOptions options = small().set("store_host", host).build();
      try (CairnStore store = CairnStore.open(directory, options)) {
        Message job = Message.builder(TOPIC, "later").delay(Duration.ofHours(1)).build();
        List<AppendResult> results = new ArrayList<>(store.appendAll(List.of(job, job)));
        results.add(store.append(job));
        results.add(store.appendAsync(job).join());
        results.add(store.every("1h30m", "look", Message.of(TOPIC, "again")));
        for (AppendResult placed : results) {
          String id = placed.offsetMessageId();
          try (MessageBatch read = store.readAt(placed.physicalOffset())) {
            assertEquals(read.get(0).offsetMessageId(), id);
          }
          assertEquals(1, store.cancel(TOPIC, id));
        }
      }
    }
  }

  @Test
  void aUniqueKeyKeepsRepetitionsOut() {
    try (CairnStore store = CairnStore.open(directory, small().dedupWindowMs(3_600_000).build())) {
      Message message = Message.builder(TOPIC, "once").uniqueKey("order-42").build();
      AppendResult first = store.append(message);
      assertFalse(first.repeated());
      List<AppendResult> again = new ArrayList<>(store.appendAll(List.of(message, message)));
      again.add(store.append(message));
      again.add(store.appendAsync(message).join());
      again.add(store.queue(TOPIC, 0).append(message));
      for (AppendResult result : again) {
        assertTrue(result.repeated());
        assertEquals(first.physicalOffset(), result.physicalOffset());
      }
      refused(Status.INVALID_ARGUMENT, () -> store.transactions().begin(message));
      refused(
          Status.BATCH_ILLEGAL,
          () -> EncodedBatch.of(Message.builder(TOPIC).build(), List.of(message)));
      Message.Builder empty = Message.builder(TOPIC, "x").uniqueKey("");
      refused(Status.PROPERTIES_ILLEGAL, () -> store.append(empty.build()));
    }
  }

  @Test
  void consumersSkipAMessageAfterItsEnd() throws InterruptedException {
    try (CairnStore store = openSmall()) {
      Message.Builder news = Message.builder(TOPIC, "news");
      store.append(news.expires(Duration.ofMillis(1)).build());
      store.append(Message.builder(TOPIC, "order").expires(Duration.ofHours(1)).build());
      refused(Status.INVALID_ARGUMENT, () -> news.expires(Duration.ofMillis(-1)));
      Thread.sleep(5);
      ConsumerOptions options =
          ConsumerOptions.builder("billing").subscribe(TOPIC).startFromFirst().build();
      try (Consumer consumer = store.groups().consumer(options)) {
        assertEquals("order", consumer.poll(9, LONG).get(0).message().text());
      }
      assertEquals(1, store.stats().expired());
    }
  }

  @Test
  void aTransactionIsSeenWhenItIsCommitted() {
    try (CairnStore store = openSmall()) {
      Transactions transactions = store.transactions();
      AppendResult half = transactions.begin(message("sold"));
      long committed = half.physicalOffset();
      long rolledBack = transactions.begin(message("given back")).physicalOffset();
      assertEquals(List.of(committed, rolledBack), transactions.open());
      AppendResult placed = transactions.commit(committed);
      transactions.rollback(rolledBack);
      assertTrue(store.waitDispatched(store.positions().maxOffset(), LONG));
      assertEquals(new QueueRange(new long[] {0, 1}), store.queueRange(TOPIC, 0).orElseThrow());
      assertEquals("sold", body(store, 0));
      try (MessageBatch batch = store.readAt(placed.physicalOffset())) {
        assertEquals(TOPIC, batch.get(0).topic());
        assertEquals(committed, batch.get(0).preparedTransactionOffset());
      }
      refused(Status.NO_SUCH_TRANSACTION, () -> transactions.commit(rolledBack));
      refused(Status.NO_SUCH_TRANSACTION, () -> transactions.rollback(half.physicalOffset()));
      refused(Status.OFFSET_OUT_OF_RANGE, () -> transactions.commit(-1));
      refused(Status.BODY_EMPTY, () -> transactions.begin(message("")));
    }
  }

  private CairnStore openWithFiles(StoreOptions.Builder options) {
    return CairnStore.open(directory, options.segmentSizeBytes(SEGMENT).build());
  }

  private static void fill(CairnStore store, int count) {
    byte[] body = new byte[1000];
    for (int i = 0; i < count; i++) {
      store.append(Message.of(TOPIC, body));
    }
    store.flush();
    assertTrue(store.waitDispatched(store.positions().maxOffset(), LONG));
  }

  @Test
  void filesGoWhenAskedAndWhatWasReadStays() {
    try (CairnStore store = openWithFiles(StoreOptions.builder().maxTotalBytes(1L << 30))) {
      fill(store, 200);
      assertEquals(0, store.removeExpired().files());
      long end = store.positions().maxOffset();
      refused(Status.OFFSET_OUT_OF_RANGE, () -> store.removeBefore(end + 1));
      refused(Status.OFFSET_OUT_OF_RANGE, () -> store.removeBefore(-1));
      ByteBuffer shown;
      try (MessageBatch batch = store.read(ReadRequest.of(TOPIC, 0, 0))) {
        shown = batch.get(0).bodyBuffer();
      }
      RemovedFiles removed = store.removeBefore(2 * SEGMENT + 5);
      assertEquals(2, removed.files());
      assertEquals(2 * SEGMENT, removed.bytes());
      assertEquals(2 * SEGMENT, store.positions().minOffset());
      refused(Status.OFFSET_OUT_OF_RANGE, () -> store.follow(TOPIC, SEGMENT, Filter.all()));
      try (MessageTail all = store.follow(TOPIC)) {
        assertTrue(all.next().physicalOffset() >= 2 * SEGMENT);
      }
      assertEquals(1000, shown.remaining());
      assertEquals(0, shown.get(999), "a buffer outlives its file");
    }
  }

  @Test
  void theOptionsOfRetentionReachTheEngine() {
    StoreOptions.Builder options =
        StoreOptions.builder()
            .retentionEnable(true)
            .deleteWhen("")
            .maxTotalBytes(SEGMENT)
            .fileReservedTimeHours(0);
    try (CairnStore store = openWithFiles(options)) {
      fill(store, 200);
      // The store's own round may delete some of the files first.
      assertTrue(store.removeExpired().files() <= 3);
      assertEquals(3 * SEGMENT, store.positions().minOffset());
    }
    refused(
        Status.INVALID_ARGUMENT, () -> openWithFiles(StoreOptions.builder().deleteWhen("24")));
  }
}
