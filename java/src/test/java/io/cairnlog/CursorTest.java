package io.cairnlog;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.sun.management.ThreadMXBean;
import java.lang.management.ManagementFactory;
import java.net.InetSocketAddress;
import java.nio.ByteBuffer;
import java.nio.channels.FileChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Iterator;
import java.util.List;
import java.util.Random;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;

/** Cursors, iterators and {@code appendBody}, which pass many records in few calls. */
class CursorTest extends StoreTestCase {
  /** Sizes on both sides of each limit, in several log files. */
  private static List<byte[]> fill(CairnStore store) {
    Random random = new Random(1);
    int[] sizes = {1, 100, 100, 100, 100, 512, 513, 65_400, 65_536, 200_000};
    List<byte[]> bodies = new ArrayList<>();
    try (QueueAppender queue = store.queue(TOPIC, 0)) {
      for (int number = 0; number < 1500; number++) {
        byte[] body = new byte[number % 15 == 0 ? sizes[random.nextInt(sizes.length)] : 100];
        random.nextBytes(body);
        bodies.add(body);
        queue.appendBody(body);
        store.append(Message.of("other", "x"));
      }
    }
    return bodies;
  }

  @Test
  void scansAndCursorsHaveOnlyMessages() {
    try (CairnStore store = openSmall()) {
      byte[] large = new byte[2000];
      for (byte[] body : List.of(new byte[1], large)) {
        store.append(Message.builder(TOPIC, body).keys("k").build());
        try (Transaction transaction = store.beginTransaction(Message.of(TOPIC, body))) {
          transaction.rollback();
        }
      }
      List<Integer> sizes = new ArrayList<>();
      store.scan().forEach(message -> sizes.add(message.body().length));
      assertEquals(List.of(1, 2000), sizes);
      try (MessageCursor cursor = store.cursor()) {
        assertTrue(cursor.next() && cursor.next());
        assertFalse(cursor.next());
      }
      try (MessageBatch found = store.queryKey(TOPIC, "k")) {
        assertEquals(2, found.size());
      }
    }
  }

  private static void assertShows(List<byte[]> bodies, MessageCursor cursor, boolean isQueue) {
    try (cursor) {
      for (int number = 0; number < bodies.size(); number++) {
        do {
          assertTrue(cursor.next(LONG));
        } while (!cursor.topic().equals(TOPIC));
        assertEquals(ByteBuffer.wrap(bodies.get(number)), cursor.body());
        assertEquals(number, cursor.queueOffset());
        MessageView message = cursor.message();
        assertEquals(ByteBuffer.wrap(bodies.get(number)), message.bodyBuffer());
        assertEquals(message.storeTimestampMs(), cursor.storeTimestampMs());
        long after = isQueue ? number + 1 : message.endOffset();
        assertTrue(isQueue ? cursor.offset() == after : cursor.offset() >= after);
      }
    }
    refused(Status.STORE_CLOSED, cursor::next);
  }

  private static void assertShows(List<byte[]> bodies, Iterator<MessageView> messages) {
    List<MessageView> all = new ArrayList<>();
    messages.forEachRemaining(all::add);
    all.removeIf(message -> !message.topic().equals(TOPIC));
    assertEquals(bodies.size(), all.size());
    for (int number = 0; number < bodies.size(); number++) {
      assertArrayEquals(bodies.get(number), all.get(number).body());
      assertEquals(ByteBuffer.wrap(bodies.get(number)), all.get(number).bodyBuffer());
    }
  }

  @Test
  void allWaysShowTheSameMessages() {
    try (CairnStore store = openSmall()) {
      List<byte[]> bodies = fill(store);
      assertTrue(store.waitDispatched(store.maxOffset(), LONG));
      try (StoreReader reader = CairnStore.openReader(directory)) {
        for (ReadableStore one : List.of(store, reader)) {
          assertShows(bodies, one.cursor(), false);
          assertShows(bodies, one.cursor(TOPIC, 0, Filter.all()), false);
          assertShows(bodies, one.cursor(TOPIC, 0, 0, Filter.all()), true);
          assertShows(bodies, one.scan());
          try (MessageTail topic = one.follow(TOPIC);
              MessageTail queue = one.tail(TOPIC, 0, 0, Filter.all())) {
            assertShows(bodies, topic);
            assertShows(bodies, queue);
          }
        }
      }
    }
  }

  /** Some records in between are hidden, packed or large. The others are copied many at once. */
  private static List<String> appendStretches(CairnStore store) {
    List<String> texts = new ArrayList<>();
    for (int number = 0; number < 12_000; number++) {
      String text = "order " + number + ".".repeat(number == 9000 ? 600 : number % 90);
      texts.add(text);
      if (number % 4000 == 2000) {
        store.appendPacked(List.of(message(text)), Compression.NONE);
      } else {
        store.append(Message.builder(TOPIC, text).keys("k" + number).build());
      }
      if (number % 4000 == 3000) {
        store.transactions().begin(message("hidden"));
      }
    }
    return texts;
  }

  @Test
  void longStretchesHaveEachMessageAndItsOffset() {
    try (CairnStore store = openSmall()) {
      List<String> texts = appendStretches(store);
      LogScan scan = store.scan();
      List<MessageView> kept = new ArrayList<>();
      try (MessageCursor cursor = store.cursor()) {
        for (String text : texts) {
          assertTrue(cursor.next() && scan.hasNext());
          assertEquals(cursor.physicalOffset(), scan.offset());
          assertEquals(TOPIC + text, cursor.topic() + UTF_8.decode(cursor.body()));
          assertTrue(cursor.offset() >= cursor.message().endOffset());
          kept.add(cursor.message());
          kept.add(scan.next());
        }
        assertFalse(cursor.next() || scan.hasNext());
      }
      for (int index = 0; index < kept.size(); index++) {
        MessageView message = kept.get(index);
        assertEquals(texts.get(index / 2), message.text());
        assertEquals(ByteBuffer.wrap(message.body()), message.bodyBuffer());
        assertArrayEquals(kept.get(index ^ 1).record(), message.record());
      }
    }
  }

  @Test
  void aCursorWaitsAndResumes() {
    try (CairnStore store = openSmall();
        StoreReader reader = CairnStore.openReader(directory, small().readerSpinUs(500).build());
        MessageCursor cursor = reader.cursor()) {
      assertFalse(cursor.next() || cursor.next(Duration.ofMillis(5)));
      assertThrows(IllegalStateException.class, cursor::body);
      CompletableFuture<Boolean> came = CompletableFuture.supplyAsync(() -> cursor.next(LONG));
      store.appendAll(List.of(message("first"), message("second")));
      assertTrue(came.join());
      try (MessageCursor later = store.cursor(cursor.offset())) {
        assertTrue(later.next());
        assertEquals("second", UTF_8.decode(later.body()).toString());
      }
    }
  }

  @Test
  void whatWasReadOutlivesItsFileAndItsStore() {
    CairnStore store = openSmall();
    List<byte[]> bodies = fill(store);
    MessageCursor cursor = store.cursor();
    assertTrue(cursor.next() && store.waitDispatched(store.maxOffset(), LONG));
    MessageView kept = cursor.message();
    assertTrue(store.removeBefore(store.maxOffset()).files() > 0);
    assertEquals(ByteBuffer.wrap(bodies.get(0)), kept.bodyBuffer());
    store.close();
    assertEquals(ByteBuffer.wrap(bodies.get(0)), cursor.body());
    assertEquals(ByteBuffer.wrap(bodies.get(0)), kept.bodyBuffer());
    assertTrue(kept.bodyBuffer().isDirect() && kept.bodyBuffer().isReadOnly());
    refused(Status.STORE_CLOSED, () -> count(cursor));
  }

  @Test
  void aDamagedRecordComesAsAnErrorAfterTheGoodOnes() throws Exception {
    try (CairnStore store = openSmall()) {
      store.append(message("good"));
      long damaged = store.append(message("damaged")).physicalOffset();
      Path file = directory.resolve("commitlog").resolve("0".repeat(20));
      try (FileChannel channel = FileChannel.open(file, StandardOpenOption.WRITE)) {
        assertTrue(store.waitDispatched(store.maxOffset(), LONG));
        channel.write(ByteBuffer.wrap(new byte[] {'D'}), damaged + 88);
      }
      MessageCursor ofQueue = store.cursor(TOPIC, 0, 0, Filter.all());
      for (MessageCursor cursor : List.of(store.cursor(), ofQueue)) {
        assertTrue(cursor.next());
        assertThrows(CorruptionException.class, cursor::next);
        assertThrows(CorruptionException.class, cursor::next);
        cursor.close();
      }
    }
  }

  @Test
  void theLastOfTwoValuesHasTheKeys() {
    try (CairnStore store = openSmall()) {
      store.append(Message.builder(TOPIC, "x").property("KEYS", "a").keys("b", "c").build());
      assertEquals(List.of("b", "c"), store.scan().next().keys());
    }
  }

  /** The heap has no room for the second message, until the program frees some. */
  static final class WithAFullHeap {
    public static void main(String[] arguments) {
      try (CairnStore store = CairnStore.open(Path.of(arguments[0]));
          MessageCursor cursor = store.cursor(TOPIC, 0, 0, Filter.all())) {
        store.appendAll(List.of(message("a"), Message.of(TOPIC, new byte[3 << 20]), message("c")));
        cursor.next(LONG);
        List<byte[]> ballast = new ArrayList<>();
        try {
          while (true) {
            ballast.add(new byte[200_000]);
          }
        } catch (OutOfMemoryError full) {
          ballast.subList(0, 6).clear();
        }
        try {
          cursor.next(LONG);
        } catch (OutOfMemoryError expected) {
          ballast.clear();
        }
        cursor.next(LONG);
        System.out.println(ballast.size() + " " + cursor.queueOffset());
      }
    }
  }

  @Test
  void aMessageThatFindsNoMemoryIsNotSkipped() throws Exception {
    List<String> heap = List.of("-Xmx32m", "-XX:+UseSerialGC");
    assertEquals("0 1\n", runJvm(0, heap, WithAFullHeap.class, "" + directory).output());
  }

  @Test
  void aBodyComesFromAnArrayOrABuffer() {
    byte[] bytes = "0123456789".getBytes(UTF_8);
    ByteBuffer direct = ByteBuffer.allocateDirect(10).put(bytes).position(7);
    try (CairnStore store = openSmall();
        QueueAppender queue = store.queue(TOPIC, 3)) {
      try (MessageBatch batch = store.readAt(queue.appendBody(bytes, 2, 3))) {
        assertEquals("234 in 3", batch.get(0).text() + " in " + batch.get(0).queueId());
      }
      assertEquals("789", store.scan(queue.appendBody(direct)).next().text());
      assertEquals(7, direct.position());
      assertThrows(IndexOutOfBoundsException.class, () -> queue.appendBody(bytes, 8, 3));
      assertThrows(CairnException.class, () -> queue.appendBody(new byte[8 << 20]));
    }
  }

  private static int count(MessageCursor cursor) {
    int count = 0;
    while (cursor.next()) {
      count += cursor.topic().length() > 0 && cursor.body().hasRemaining() ? 1 : 0;
    }
    return count;
  }

  private static long allocatedBytes() {
    return ManagementFactory.getPlatformMXBean(ThreadMXBean.class).getCurrentThreadAllocatedBytes();
  }

  @Test
  void cursorsAndTailsResumeInLightQueues() throws Exception {
    try (CairnStore store = openSmall()) {
      store.append(message("other"));
      for (int offset = 0; offset < 4; offset++) {
        store.append(
            Message.builder(TOPIC, new byte[offset < 2 ? 1 : 1000])
                .property("INNER_MULTI_DISPATCH", "%LMQ%a")
                .property("INNER_MULTI_QUEUE_OFFSET", Integer.toString(offset))
                // Only the copy of a record can name its place in a light queue.
                .bornTime(Instant.ofEpochMilli(7))
                .bornHost(new InetSocketAddress("10.0.0.1", 4711))
                .build());
      }
    }
    // An opening builds the light queues, if it finds no queues.
    Files.move(directory.resolve("consumequeue"), directory.resolve("old-queues"));
    try (CairnStore store = openSmall();
        MessageCursor cursor = store.cursor("%LMQ%a", 0, 0, Filter.all());
        MessageTail tail = store.tail("%LMQ%a", 0, 0, Filter.all())) {
      for (int read = 1; read <= 4; read++) {
        assertTrue(cursor.next(LONG));
        assertEquals(read, cursor.offset());
        assertTrue(tail.next(LONG).isPresent());
        assertEquals(read, tail.offset());
      }
    }
  }

  @Test
  void appendsAndCursorsAllocateNothing() throws Exception {
    byte[] body = new byte[100];
    int messages = 20_000;
    try (CairnStore store = openSmall();
        QueueAppender queue = store.queue(TOPIC, 0);
        MessageCursor cursor = store.cursor()) {
      long bytes = 0;
      for (int round = 0; round < 2; round++) {
        long before = allocatedBytes();
        int read = 0;
        for (int number = 0; number < messages; number++) {
          queue.appendBody(body);
          read += count(cursor);
        }
        bytes = allocatedBytes() - before;
        assertEquals(messages, read);
      }
      assertTrue(bytes < messages, bytes + " bytes");
    }
  }
}
