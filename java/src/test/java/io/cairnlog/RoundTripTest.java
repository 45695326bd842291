package io.cairnlog;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.lang.management.ManagementFactory;
import java.net.InetSocketAddress;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Random;
import java.util.zip.CRC32;
import javax.management.MBeanServer;
import javax.management.ObjectName;
import javax.management.openmbean.CompositeData;
import org.junit.jupiter.api.Test;

/** Every field of a message can be read back, also after the store was opened again. */
class RoundTripTest extends StoreTestCase {
  @Test
  void everyFieldComesBack() {
    byte[] body = "20 pears".getBytes(UTF_8);
    Message message =
        Message.builder(TOPIC, body)
            .queueId(3)
            .tag("new")
            .keys("42", "43")
            .property("colour", "gr\u00fcn \ud83c\udf50")
            .properties(Map.of("UNIQ_KEY", "7F000001"))
            .flag(-5)
            .sysFlag(8)
            .bornTime(Instant.ofEpochMilli(1_700_000_000_123L))
            .bornHost(new InetSocketAddress("2001:db8::7", 65_535))
            .reconsumeTimes(2)
            .preparedTransactionOffset(77)
            .waitStoreOk(false)
            .build();
    StoreOptions options = small().storeHost(new InetSocketAddress("10.1.2.3", 10_911)).build();
    AppendResult placed;
    try (CairnStore store = CairnStore.open(directory, options)) {
      store.append(message("before"));
      placed = store.append(message);
      assertEquals(placed.endOffset(), store.positions().maxOffset());
      checkEveryField(store, placed, body);
    }
    try (CairnStore store = openSmall()) {
      checkEveryField(store, placed, body);
    }
  }

  private static void checkEveryField(CairnStore store, AppendResult placed, byte[] body) {
    try (MessageBatch batch = store.readAt(placed.physicalOffset())) {
      assertEquals(1, batch.size());
      assertEquals(placed.endOffset(), batch.nextOffset());
      MessageView read = batch.get(0);
      CRC32 crc = new CRC32();
      crc.update(body);
      assertArrayEquals(body, read.body());
      assertEquals(body.length, read.bodySizeBytes());
      assertEquals((int) crc.getValue() & 0x7fffffff, read.bodyCrc());
      assertEquals(TOPIC, read.topic());
      assertEquals(3, read.queueId());
      assertEquals(3, placed.queueId());
      assertEquals(0, read.queueOffset());
      assertEquals(placed.physicalOffset(), read.physicalOffset());
      assertEquals(placed.sizeBytes(), read.sizeBytes());
      assertEquals(placed.endOffset(), read.endOffset());
      assertEquals(0xDAA320A7, read.magic());
      assertEquals(-5, read.flag());
      assertEquals(8, read.sysFlag() & 8);
      assertEquals(1_700_000_000_123L, read.bornTimestampMs());
      assertEquals(new InetSocketAddress("2001:db8::7", 65_535), read.bornHost());
      assertEquals(new InetSocketAddress("10.1.2.3", 10_911), read.storeHost());
      assertEquals(read.storeHost(), placed.storeHost());
      assertEquals(placed.storeTimestampMs(), read.storeTimestampMs());
      assertEquals(2, read.reconsumeTimes());
      assertEquals(77, read.preparedTransactionOffset());
      assertEquals(Optional.of("new"), read.tag());
      assertEquals(List.of("42", "43"), read.keys());
      assertEquals(Optional.of("gr\u00fcn \ud83c\udf50"), read.property("colour"));
      assertEquals(Optional.of("7F000001"), read.property("UNIQ_KEY"));
      assertEquals(Optional.of("false"), read.property("WAIT"));
      assertEquals(Optional.empty(), read.property("absent"));
      assertEquals(32, read.offsetMessageId().length());
    }
  }

  @Test
  void bodiesOfEverySizeAndKindComeBack() {
    Random random = new Random(7);
    StoreOptions options = StoreOptions.builder().segmentSizeBytes(16 << 20).build();
    int[] sizes = {1, 2, 4095, 4096, 70_000, 1 << 20, 4 << 20};
    try (CairnStore store = CairnStore.open(directory, options)) {
      for (int size : sizes) {
        byte[] body = new byte[size];
        random.nextBytes(body);
        ByteBuffer direct = ByteBuffer.allocateDirect(size + 3);
        direct.position(3);
        direct.put(body).position(3);
        byte[] wider = new byte[size + 5];
        System.arraycopy(body, 0, wider, 3, size);
        List<Message> forms =
            List.of(
                Message.of(TOPIC, body),
                Message.builder(TOPIC, direct).build(),
                Message.builder(TOPIC, ByteBuffer.wrap(wider, 3, size)).build(),
                Message.builder(TOPIC, ByteBuffer.wrap(body).asReadOnlyBuffer()).build());
        for (Message form : forms) {
          AppendResult placed = store.append(form);
          try (MessageBatch batch = store.readAt(placed.physicalOffset())) {
            assertArrayEquals(body, batch.get(0).body());
            assertEquals(ByteBuffer.wrap(body), batch.get(0).bodyBuffer());
          }
        }
        assertEquals(3, direct.position(), "a message must not move its buffer");
      }
    }
  }

  @Test
  void aCallAboveWhatAThreadKeepsGetsMemoryOfItsOwn() {
    List<Message> large = new ArrayList<>();
    for (int i = 0; i < 3; i++) {
      byte[] body = new byte[4 << 20];
      Arrays.fill(body, (byte) i);
      large.add(Message.of(TOPIC, body));
    }
    assertTrue(3 * (4 << 20) > Scratch.MAX_KEPT_BYTES);
    StoreOptions options = StoreOptions.builder().segmentSizeBytes(16 << 20).build();
    try (CairnStore store = CairnStore.open(directory, options)) {
      List<AppendResult> placed = store.appendAll(large);
      for (int i = 0; i < 3; i++) {
        try (MessageBatch batch = store.readAt(placed.get(i).physicalOffset())) {
          assertEquals(large.get(i).body(), batch.get(0).bodyBuffer());
        }
      }
    }
  }

  @Test
  void manyMessagesAndPreparedQueuesKeepTheirOrder() {
    List<String> expected = new ArrayList<>();
    try (CairnStore store = openSmall();
        QueueAppender queue = store.queue("queue", 9)) {
      List<Message> many = new ArrayList<>();
      for (int i = 0; i < 500; i++) {
        many.add(message("many " + i));
        expected.add("many " + i);
      }
      List<AppendResult> placed = store.appendAll(many);
      assertEquals(500, placed.size());
      for (int i = 0; i < 500; i++) {
        assertEquals(i, placed.get(i).queueOffset());
      }
      assertEquals(500, store.nextQueueOffset(TOPIC, 0));
      assertEquals(List.of(), store.appendAll(List.of()));
      for (int i = 0; i < 10; i++) {
        AppendResult result = queue.append(message("queued " + i));
        assertEquals(i, result.queueOffset());
        assertEquals(9, result.queueId());
        expected.add("queued " + i);
      }
      assertEquals("queue", queue.topic());
      assertEquals(10, store.nextQueueOffset("queue", 9));
      assertEquals(0, store.nextQueueOffset("unknown", 0));
      assertEquals(expected, bodies(store));
      assertEquals(10, store.stats().topics().get("queue").messages());
    }
  }

  @Test
  void aConditionalAppendGetsItsQueueOffsetOrNone() {
    EncodedBatch batch =
        EncodedBatch.of(Message.builder(TOPIC).build(), List.of(message("b"), message("c")));
    try (CairnStore store = openSmall()) {
      assertEquals(0, store.appendIf(message("a"), 0).queueOffset());
      assertEquals(2, store.appendBatchIf(batch, 1).messageCount());
      ConflictException late =
          assertThrows(ConflictException.class, () -> store.appendIf(message("late"), 1));
      assertEquals(3, late.nextQueueOffset());
      assertThrows(ConflictException.class, () -> store.appendBatchIf(batch, 4));
      assertEquals(List.of("a", "b", "c"), bodies(store));
    }
  }

  @Test
  void theMarkOfABatchIsNotShown() {
    List<Message> items = List.of(message("a"), message("b"), message("c"));
    try (CairnStore store = openSmall()) {
      store.appendBatch(EncodedBatch.of(Message.builder(TOPIC).build(), items));
      try (MessageBatch read = store.readLog(0, 10, 1 << 20)) {
        assertEquals(3, read.size());
        for (MessageView message : read) {
          assertEquals(0, message.preparedTransactionOffset());
        }
      }
    }
  }

  @Test
  void batchesBecomeRecordsOrOneRecord() {
    Message shared = Message.builder(TOPIC).queueId(1).property("shared", "yes").build();
    List<Message> items =
        List.of(
            Message.builder(TOPIC, "a".getBytes(UTF_8)).tag("t").keys("k1", "k2").build(),
            Message.builder(TOPIC, "b".getBytes(UTF_8)).flag(4).property("p", "v").build());
    EncodedBatch batch = EncodedBatch.of(shared, items);
    assertTrue(batch.sizeBytes() > 2);
    try (CairnStore store = openSmall()) {
      AppendResult plain = store.appendBatch(batch);
      assertEquals(2, plain.messageCount());
      try (MessageBatch read = store.readLog(plain.physicalOffset(), 10, 1 << 20)) {
        assertEquals(2, read.size());
        assertEquals(plain.endOffset(), read.nextOffset());
        assertEquals(Optional.of("t"), read.get(0).tag());
        assertEquals(List.of("k1", "k2"), read.get(0).keys());
        assertEquals(4, read.get(1).flag());
        assertEquals(1, read.get(1).queueOffset());
        assertEquals(Optional.of("v"), read.get(1).property("p"));
        for (MessageView message : read) {
          assertEquals(Optional.of("yes"), message.property("shared"));
          assertEquals(1, message.queueId());
        }
      }
      Message inOther = Message.builder("inner").queueId(1).build();
      List<Message> ofOther = List.of(Message.of("inner", "a"), Message.of("inner", "b"));
      AppendResult inner = store.appendInnerBatch(EncodedBatch.of(inOther, ofOther));
      assertEquals(2, inner.messageCount());
      try (MessageBatch read = store.readLog(inner.physicalOffset(), 10, 1 << 20)) {
        assertEquals(1, read.size());
        assertEquals(Optional.of("2"), read.get(0).property("INNER_NUM"));
      }
      assertEquals(2, store.nextQueueOffset(TOPIC, 1));
      assertEquals(2, store.nextQueueOffset("inner", 1));
    }
  }

  @Test
  void aBatchRefusesMessagesThatWouldLoseAField() {
    Message first = Message.builder(TOPIC, "a").queueId(0).build();
    List<Message> others =
        List.of(
            Message.of("invoices", new byte[] {1}),
            Message.builder(TOPIC, new byte[] {1}).queueId(1).build(),
            Message.builder(TOPIC, new byte[] {1}).sysFlag(1).build(),
            Message.builder(TOPIC, new byte[] {1}).bornTime(Instant.ofEpochMilli(7)).build(),
            Message.builder(TOPIC, new byte[] {1}).reconsumeTimes(1).build(),
            Message.builder(TOPIC, new byte[] {1}).property("DELAY", "3").build());
    for (Message other : others) {
      refused(Status.BATCH_ILLEGAL, () -> EncodedBatch.of(first, List.of(first, other)));
      refused(Status.BATCH_ILLEGAL, () -> EncodedBatch.of(first, List.of(other)));
    }
  }

  @Test
  void aBatchGoesToTheQueueThatItsMessagesName() {
    List<Message> items = List.of(message("a"), Message.builder(TOPIC, "b").queueId(2).build());
    try (CairnStore store = openSmall()) {
      assertEquals(2, store.appendBatch(EncodedBatch.of(Message.of(TOPIC, ""), items)).queueId());
    }
  }

  @Test
  void anOversizedInputIsRefusedBeforeItIsCopied() {
    Message large = Message.of(TOPIC, new byte[16 << 20]);
    List<Message> many = Collections.nCopies(1000, large);
    refused(Status.BATCH_ILLEGAL, () -> EncodedBatch.of(Message.of(TOPIC, ""), many));
    EncodedBatch batch = EncodedBatch.ofEncoded(large, new byte[16 << 20]);
    try (CairnStore store = openSmall()) {
      refused(Status.BODY_TOO_LARGE, () -> store.append(large));
      refused(Status.BODY_TOO_LARGE, () -> store.appendPacked(batch, Compression.LZ4));
      refused(Status.BATCH_ILLEGAL, () -> store.appendBatch(batch));
      EncodedBatch listed = EncodedBatch.of(Message.of(TOPIC, ""), many.subList(0, 100));
      refused(Status.BATCH_ILLEGAL, () -> store.appendBatch(listed));
      refused(Status.BODY_TOO_LARGE, () -> store.appendPacked(listed, Compression.LZ4));
      assertEquals("EncodedBatch[sizeBytes>=1677723800]", listed.toString());
      List<Message> all = List.of(message("a"), large, message("b"));
      CairnException stopped = assertThrows(CairnException.class, () -> store.appendAll(all));
      assertEquals(Status.BODY_TOO_LARGE, stopped.status());
      assertEquals(1, stopped.appended().size());
      // The engine counts each message that it gets and refuses.
      assertEquals(0, store.metrics().refused());
    }
  }

  @Test
  void aLargeBatchIsEncodedWhenItIsNeeded() {
    Message large = Message.builder(TOPIC, new byte[5 << 20]).tag("t").build();
    int one = EncodedBatch.of(Message.of(TOPIC, ""), List.of(large)).sizeBytes();
    EncodedBatch two = EncodedBatch.of(Message.of(TOPIC, ""), List.of(large, large));
    assertEquals(2 * one, two.sizeBytes());
  }

  @Test
  void aScanFollowsWhatIsAppended() throws Exception {
    try (CairnStore store = openSmall()) {
      LogScan scan = store.scan(0);
      assertFalse(scan.hasNext());
      assertEquals(Optional.empty(), scan.next(Duration.ofMillis(20)));
      Thread writer =
          new Thread(
              () -> {
                for (int i = 0; i < 100; i++) {
                  store.append(message("m" + i));
                }
              });
      writer.start();
      for (int i = 0; i < 100; i++) {
        MessageView message = scan.next(LONG).orElseThrow();
        assertEquals("m" + i, message.text());
      }
      writer.join();
      assertEquals(store.positions().maxOffset(), scan.offset());
      Thread.currentThread().interrupt();
      assertFalse(store.waitReadable(scan.offset(), NEVER));
      assertTrue(Thread.interrupted(), "the thread stays interrupted");
    }
  }

  @Test
  void metricsAreTheSameInJmxAndInAnotherReader() throws Exception {
    openSmall().close();
    try (StoreReader reader = CairnStore.openReader(directory)) {
      assertNull(reader.metrics());
      checkMetrics(reader);
      assertNull(reader.metrics());
    }
  }

  private void checkMetrics(StoreReader reader) throws Exception {
    try (CairnStore store = openSmall()) {
      for (int i = 0; i < 3; i++) {
        store.append(message("one"));
      }
      store.flush();
      StoreMetrics metrics = store.metrics();
      assertEquals(3, metrics.messages());
      assertEquals(3, metrics.groupSize().sum());
      assertEquals(metrics.sync().max(), metrics.sync().quantile(1));
      assertTrue(
          metrics.toPrometheus("a\"b").contains("cairnlog_messages_total{store=\"a\\\"b\"} 3\n"));
      assertEquals(3, reader.metrics().messages());
      MBeanServer beans = ManagementFactory.getPlatformMBeanServer();
      ObjectName name = new ObjectName("io.cairnlog:type=Store,name=\"orders\"");
      Runnable end = store.registerMetrics("orders");
      assertThrows(IllegalArgumentException.class, () -> store.registerMetrics("orders"));
      assertEquals(3L, beans.getAttribute(name, "Messages"));
      CompositeData sync = (CompositeData) beans.getAttribute(name, "Sync");
      assertEquals(metrics.sync().max(), sync.get("max"));
      end.run();
      assertFalse(beans.isRegistered(name));
    }
  }

  @Test
  void aClosedStoreLeavesNoNameInJmx() throws Exception {
    MBeanServer beans = ManagementFactory.getPlatformMBeanServer();
    ObjectName name = new ObjectName("io.cairnlog:type=Store,name=\"orders\"");
    CairnStore store = openSmall();
    Runnable end = store.registerMetrics("orders");
    store.close();
    assertFalse(beans.isRegistered(name));
    assertThrows(StoreClosedException.class, () -> store.registerMetrics("orders"));
    try (StoreReader reader = CairnStore.openReader(directory)) {
      reader.registerMetrics("orders");
      end.run();
      assertTrue(beans.isRegistered(name), "another store has the name");
    }
    assertFalse(beans.isRegistered(name));
  }

  @Test
  void statisticsPositionsAndPlansAddUp() {
    try (CairnStore store = openSmall()) {
      assertTrue(store.recoveryReport().created());
      assertEquals(directory, store.directory());
      AppendResult placed = store.append(message("one"));
      StoreStats stats = store.stats();
      assertEquals(1, stats.messages());
      assertEquals(placed.sizeBytes(), stats.bytes());
      assertEquals(0, stats.refused());
      assertEquals(1, Arrays.stream(stats.appendLatencyCounts()).sum());
      store.flush();
      assertTrue(store.stats().syncs() >= 1);
      StorePositions positions = store.positions();
      assertEquals(0, positions.minOffset());
      assertEquals(placed.endOffset(), positions.durableOffset());
      assertEquals(placed.endOffset(), positions.committedOffset());
      assertEquals(placed.endOffset(), positions.maxOffset());
    }
    try (CairnStore store = openSmall()) {
      RecoveryReport report = store.recoveryReport();
      assertFalse(report.created());
      assertEquals(1, report.files());
      assertEquals(store.positions().maxOffset(), report.endOffset());
    }
    RecoveryReport plan = CairnStore.planRecovery(directory, StoreOptions.defaults());
    assertTrue(plan.cleanStop());
    assertEquals(Optional.empty(), plan.setAside());
  }
}
