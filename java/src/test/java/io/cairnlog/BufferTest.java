package io.cairnlog;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.lang.ref.Reference;
import java.nio.ByteBuffer;
import java.nio.ReadOnlyBufferException;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;

/**
 * A buffer can be a body. Buffers over the log file are read-only, and valid while any view of them
 * is reachable.
 */
class BufferTest extends StoreTestCase {
  private static String text(ByteBuffer buffer) {
    return UTF_8.decode(buffer.duplicate()).toString();
  }

  @ParameterizedTest
  @EnumSource(mode = EnumSource.Mode.EXCLUDE, names = "CONFINED")
  void aMessageHasTheBytesThatRemainedInItsBuffer(Body body) {
    ByteBuffer buffer = body.make();
    int position = buffer.position();
    Message message = Message.of(TOPIC, buffer);
    assertEquals(position, buffer.position());
    buffer.clear();
    assertEquals(Body.TEXT, text(message.body()));
    try (CairnStore store = openSmall();
        QueueAppender queue = store.queue(TOPIC, 0)) {
      store.append(message);
      queue.append(message);
      assertEquals(List.of(Body.TEXT, Body.TEXT), bodies(store));
    }
    assertEquals(0, buffer.position());
  }

  @Test
  void aBufferOutlivesBatchAndStore() {
    ByteBuffer buffer;
    try (CairnStore store = openSmall();
        MessageBatch batch = store.readAt(store.append(message("20 pears")).physicalOffset())) {
      buffer = batch.get(0).bodyBuffer();
      assertTrue(buffer.isDirect());
      assertThrows(ReadOnlyBufferException.class, () -> buffer.put(0, (byte) 0));
    }
    System.gc();
    assertEquals("20 pears", text(buffer));
    assertEquals(1, Native.liveObjectCount(), "only the buffer's pin is left");
    Reference.reachabilityFence(buffer);
  }

  @Test
  void aBatchNeedsTheEngineOnlyForLargeBodies() {
    for (int size : new int[] {512, 513}) {
      String body = "x".repeat(size);
      CairnStore store = openSmall();
      long offset = store.append(message(body)).physicalOffset();
      MessageBatch batch = store.readAt(offset);
      store.close();
      assertEquals(size == 512 ? 0 : 1, Native.liveObjectCount());
      assertFalse(batch.isClosed());
      assertEquals(body, batch.get(0).text());
      ByteBuffer buffer = batch.get(0).bodyBuffer();
      assertTrue(buffer.isDirect() && buffer.isReadOnly());
      batch.close();
      assertEquals(body, text(buffer));
      refused(Status.STORE_CLOSED, batch.get(0)::body);
    }
  }

  @Test
  void theLastViewKeepsThePin() throws Exception {
    ByteBuffer slice;
    try (CairnStore store = openSmall();
        MessageBatch batch = store.readAt(store.append(message("20 pears")).physicalOffset())) {
      slice = batch.get(0).bodyBuffer().position(3).slice().duplicate();
    }
    for (int i = 0; i < 5; i++) {
      System.gc();
      Thread.sleep(20);
      assertEquals(1, Native.liveObjectCount());
    }
    assertEquals("pears", text(slice));
    Reference.reachabilityFence(slice);
  }

  @Test
  void manyBuffersUnderCollectionStayRight() {
    try (CairnStore store = openSmall()) {
      for (int i = 0; i < 500; i++) {
        store.append(message("message " + i));
      }
      List<ByteBuffer> kept = new ArrayList<>();
      int index = 0;
      for (MessageView message : store.scan(0)) {
        ByteBuffer buffer = message.bodyBuffer();
        if (index++ % 7 == 0) {
          kept.add(buffer);
        }
        if (index % 100 == 0) {
          System.gc();
        }
      }
      assertEquals(500, index);
      for (int i = 0; i < kept.size(); i++) {
        assertEquals("message " + i * 7, text(kept.get(i)));
      }
    }
  }
}
