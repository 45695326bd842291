package io.cairnlog;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.channels.FileChannel;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.time.Duration;
import java.util.Optional;
import java.util.OptionalLong;
import org.junit.jupiter.api.Test;

/** Reads that return less than everything, because of a limit, a filter or damage. */
class PartialReadTest extends StoreTestCase {
  private static final int UNIT_BYTES = 20;

  /** Appends messages with the tags "even" and "odd" in turn. */
  private static void fill(CairnStore store, int count) {
    for (int i = 0; i < count; i++) {
      store.append(Message.builder(TOPIC, new byte[100]).tag(i % 2 == 0 ? "even" : "odd").build());
    }
    assertTrue(store.waitDispatched(store.positions().maxOffset(), LONG));
  }

  @Test
  void theLogIsReadInPieces() {
    try (CairnStore store = openSmall()) {
      fill(store, 5);
      try (MessageBatch read = store.readLog(0, 2, 1 << 20)) {
        assertEquals(2, read.size());
      }
      try (MessageBatch read = store.readLog(0, 100, 1)) {
        assertEquals(1, read.size(), "a read returns its first message, whatever its size");
      }
    }
  }

  @Test
  void aFilteredTailSkipsTheOtherMessages() {
    try (CairnStore store = openSmall()) {
      fill(store, 100);
      try (MessageTail tail = store.tail(TOPIC, 0, 10, Filter.tags("odd"))) {
        for (int i = 11; i < 100; i += 2) {
          assertEquals(i, tail.next(LONG).orElseThrow().queueOffset());
          assertTrue(tail.offset() > i);
        }
        assertEquals(Optional.empty(), tail.next(Duration.ZERO));
        assertEquals(100, tail.offset());
      }
    }
  }

  @Test
  void aUnitThatPointsToNoRecordIsCorrupt() throws IOException {
    try (CairnStore store = openSmall()) {
      fill(store, 12);
    }
    Path queue = directory.resolve("consumequeue/" + TOPIC + "/0/" + "0".repeat(20));
    try (CairnStore store = openSmall()) {
      try (FileChannel file = FileChannel.open(queue, StandardOpenOption.WRITE)) {
        long lastByte = store.positions().maxOffset() - 1;
        file.write(ByteBuffer.allocate(8).putLong(0, lastByte), 3 * UNIT_BYTES);
      }
      ReadRequest request = ReadRequest.of(TOPIC, 0, 3);
      CorruptionException thrown =
          assertThrows(CorruptionException.class, () -> store.read(request));
      assertEquals(Optional.of(queue), thrown.path());
      assertEquals(OptionalLong.of(3 * UNIT_BYTES), thrown.offset());
      try (MessageTail tail = store.tail(TOPIC, 0, 3, Filter.all())) {
        assertThrows(CorruptionException.class, tail::hasNext);
        assertThrows(CorruptionException.class, () -> tail.next(LONG));
      }
    }
  }
}
