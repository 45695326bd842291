package io.cairnlog;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;

/** Compressed messages and packs. tests/languages/scans has them with the options of a scan. */
class PackTest extends StoreTestCase {
  private static final String TEXT = "20 pears, ".repeat(50);
  private static final ScanOptions UNPACK = ScanOptions.defaults().unpack(true);
  private static final ScanOptions WHOLE = ScanOptions.defaults().unpack(false);

  private static List<String> texts(List<MessageView> messages) {
    return messages.stream().map(MessageView::text).toList();
  }

  private static EncodedBatch batchOf(List<String> texts) {
    List<Message> items = texts.stream().map(it -> message(it)).toList();
    return EncodedBatch.of(Message.builder(TOPIC).tag("many").build(), items);
  }

  @Test
  void anAppendCompressesInEachKindOfStore() {
    for (StoreKind kind : StoreKind.values()) {
      try (StoreKind.Opened opened = kind.open(directory.resolve(kind.name()), small())) {
        CairnStore store = opened.store;
        store.append(Message.builder(TOPIC, TEXT).compression(Compression.LZ4).build());
        Message smaller = Message.builder(TOPIC, TEXT).compression(Compression.ZSTD).build();
        store.appendAll(List.of(smaller));
        store.appendPacked(batchOf(List.of(TEXT, TEXT)), Compression.ZSTD);
        store.flush();
        List<Integer> flags =
            store.scan(WHOLE).stream().map(StoreTestCase::storedSysFlag).toList();
        assertEquals(List.of(0x101, 0x201, 0x201), flags, kind.name());
        List<MessageView> unpacked = store.scan().stream().toList();
        assertEquals(List.of(TEXT, TEXT, TEXT, TEXT), texts(unpacked), kind.name());
      }
    }
  }

  @Test
  void aListOfMessagesIsAPack() {
    Message.Builder paid = Message.builder(TOPIC, "paid").tag("paid").keys("ada").flag(7);
    ByteBuffer direct = ByteBuffer.allocateDirect(2).put(new byte[] {'o', 'k'}).flip();
    Message last = Message.builder(TOPIC, direct).queueId(2).build();
    List<Message> items = List.of(message("a"), message("bc"), paid.build(), paid.build(), last);
    try (CairnStore store = openSmall()) {
      assertEquals(2, store.appendPacked(items, Compression.ZSTD).queueId());
      List<MessageView> read = store.scan(UNPACK).stream().toList();
      assertEquals(List.of("a", "bc", "paid", "paid", "ok"), texts(read));
      assertEquals(List.of(0, 0, 7, 7, 0), read.stream().map(MessageView::flag).toList());
      List<String> tags = read.stream().map(it -> it.tag().orElse("")).toList();
      assertEquals(List.of("", "", "paid", "paid", ""), tags);
      assertEquals(List.of("ada"), read.get(3).keys());
      assertEquals(2, direct.remaining());

      refused(Status.BATCH_ILLEGAL, () -> store.appendPacked(List.of(), Compression.LZ4));
      List<Message> twoTopics = List.of(message("a"), Message.of("other", "b"));
      refused(Status.BATCH_ILLEGAL, () -> store.appendPacked(twoTopics, Compression.LZ4));
      List<Message> gap = List.of(message("a"), message("b"), message(""));
      String why =
          assertThrows(CairnException.class, () -> store.appendPacked(gap, Compression.LZ4))
              .getMessage();
      assertTrue(why.contains("the message at index 2 is empty"), why);
    }
  }

  @Test
  void compressionGoesWithTheRuleOfAJob() {
    try (CairnStore store = CairnStore.open(directory, small().preset(Preset.JOBS).build())) {
      Message.Builder job = Message.builder(TOPIC, TEXT).uniqueUntilFinished("k");
      Message once = job.compression(Compression.LZ4).build();
      AppendResult first = store.append(once);
      assertEquals(first.physicalOffset(), store.append(once).physicalOffset());
      assertEquals(0x101, storedSysFlag(store.scan(ScanOptions.defaults().topic(TOPIC)).next()));
    }
  }

  @Test
  void aViewListsTheMessagesInIt() {
    // This pack is so large that its view leaves the body in the log file.
    List<String> texts =
        IntStream.range(0, 2000).mapToObj(it -> "order " + it).toList();
    try (CairnStore store = openSmall()) {
      AppendResult placed = store.appendPacked(batchOf(texts), Compression.LZ4);
      store.append(message("plain"));
      LogScan scan = store.scan(WHOLE);
      MessageView pack = scan.next();
      assertTrue(assertThrows(CairnException.class, pack::text).getMessage().contains("unpack()"));
      List<MessageView> messages = pack.unpack();
      assertEquals(texts, texts(messages));
      MessageView first = messages.get(0);
      assertEquals("many", first.tag().orElseThrow());
      assertEquals(0, first.preparedTransactionOffset());
      assertEquals(placed.physicalOffset() + 1, first.endOffset());
      assertEquals(placed.endOffset(), messages.get(1999).endOffset());
      assertEquals('o', first.bodyBuffer().get());
      MessageView plain = scan.next();
      assertSame(plain, plain.unpack().get(0));
    }
  }

  @Test
  void aNameContinuesInsideAPackOfSmallAndLargeBodies() {
    List<String> texts = IntStream.range(1, 200).mapToObj(it -> "x".repeat(it * it % 999)).toList();
    try (CairnStore store = openSmall()) {
      store.appendPacked(batchOf(texts), Compression.ZSTD);
      for (int first = 0; first < texts.size(); first += 40) {
        try (LogScan scan = store.scan(ScanOptions.defaults().name("uplink"))) {
          for (String text : texts.subList(first, Math.min(first + 40, texts.size()))) {
            assertEquals(ByteBuffer.wrap(text.getBytes(UTF_8)), scan.next().bodyBuffer());
          }
          scan.commit();
        }
      }
    }
  }

  @Test
  void whatCannotBeUnpackedIsDamageOrRefused() throws IOException {
    try (CairnStore store = openWithoutRecordCrc()) {
      refused(Status.BATCH_ILLEGAL, () -> store.appendPacked(batchOf(List.of()), Compression.LZ4));
      appendUnreadable(store);
      assertThrows(CorruptionException.class, () -> store.scan().next().unpack());
      LogScan unpacked = store.scan(UNPACK);
      assertThrows(CorruptionException.class, unpacked.next()::body);
      assertFalse(unpacked.hasNext());
    }
  }
}
