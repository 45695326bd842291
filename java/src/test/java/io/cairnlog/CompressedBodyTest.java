package io.cairnlog;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;

/** Each read gives the body that was appended. One that cannot be decompressed fails alone. */
class CompressedBodyTest extends StoreTestCase {
  private static final byte[] SMALL = "20 pears, ".repeat(50).getBytes(UTF_8);

  /** Its stored body is so large that a read leaves it in the log file. */
  private static final byte[] LARGE =
      IntStream.range(0, 2000)
          .mapToObj(it -> "order " + it)
          .collect(Collectors.joining())
          .getBytes(UTF_8);

  private static AppendResult appendCompressed(CairnStore store, byte[] body) {
    return store.append(Message.builder(TOPIC, body).compression(Compression.ZSTD).build());
  }

  private static void assertBody(byte[] expected, MessageView message) {
    assertEquals(expected.length, message.bodySizeBytes());
    assertArrayEquals(expected, message.body());
    assertArrayEquals(expected, message.content());
    assertEquals(ByteBuffer.wrap(expected), message.bodyBuffer());
    assertTrue(message.bodyBuffer().isReadOnly());
    assertEquals(0, message.sysFlag());
    assertEquals(0x201, storedSysFlag(message));
    assertTrue(message.record().length < expected.length);
  }

  @Test
  void aViewHasTheBodyThatWasAppended() {
    try (CairnStore store = openSmall()) {
      for (byte[] body : List.of(SMALL, LARGE)) {
        long offset = appendCompressed(store, body).physicalOffset();
        assertBody(body, store.scan(ScanOptions.defaults().fromOffset(offset)).next());
        try (MessageBatch batch = store.readAt(offset)) {
          assertBody(body, batch.get(0));
          assertArrayEquals(body, batch.get(0).unpack().get(0).body());
        }
      }
    }
  }

  @Test
  void aCursorContinuesAfterAnUnreadableBody() throws IOException {
    try (CairnStore store = openWithoutRecordCrc()) {
      appendCompressed(store, SMALL);
      appendUnreadable(store);
      appendCompressed(store, LARGE);
      try (MessageCursor cursor = store.cursor()) {
        assertTrue(cursor.next());
        assertEquals(SMALL[0], cursor.body().get());
        assertEquals(ByteBuffer.wrap(SMALL), cursor.body());
        assertTrue(cursor.next());
        assertThrows(CorruptionException.class, cursor::body);
        assertThrows(CorruptionException.class, cursor.message()::body);
        assertThrows(CorruptionException.class, cursor.message()::bodyBuffer);
        assertTrue(cursor.message().toString().contains("compressedBytes=7"));
        assertTrue(cursor.next());
        assertEquals(LARGE.length, cursor.bodySizeBytes());
        assertEquals(ByteBuffer.wrap(LARGE), cursor.body());
        assertBody(LARGE, cursor.message());
      }
    }
  }

  @Test
  void anAppendRefusesABodyThatIsWronglyMarked() {
    try (CairnStore store = openSmall()) {
      Message marked = Message.builder(TOPIC, "no zstd").sysFlag(0x201).build();
      refused(Status.INVALID_ARGUMENT, () -> store.append(marked));
    }
  }
}
