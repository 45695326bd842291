package io.cairnlog;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import org.junit.jupiter.api.Test;

/** A reader beside the store that writes. */
class ReaderTest extends StoreTestCase {
  @Test
  void everythingCanBeRead() {
    StoreReader reader;
    try (CairnStore store = openSmall()) {
      for (String body : List.of("one", "two")) {
        store.append(Message.builder(TOPIC, body.getBytes(UTF_8)).queueId(1).keys("7").build());
      }
      reader = CairnStore.openReader(directory, small().build());
    }
    try (StoreReader it = reader) {
      assertEquals(directory, it.directory());
      assertEquals(1 << 20, it.segmentSizeBytes());
      assertEquals(List.of(TOPIC), it.topics());
      assertEquals(List.of(1), it.queuesOf(TOPIC));
      assertEquals(2, it.queueRange(TOPIC, 1).orElseThrow().next());
      try (MessageBatch batch = it.read(ReadRequest.of(TOPIC, 1, 1));
          MessageBatch keyed = it.queryKey(TOPIC, "7", Instant.EPOCH, Instant.MAX, 10);
          MessageBatch end = it.readLog(it.maxOffset(), 10, 1 << 20);
          MessageBatch first = it.readAt(it.minOffset())) {
        assertEquals(1, batch.size());
        assertEquals(2, keyed.size());
        assertEquals(ReadOutcome.END_OF_LOG, end.outcome());
        assertTrue(it.findByMessageId(TOPIC, first.get(0).offsetMessageId()).isPresent());
      }
      LogScan log = it.scan(it.minOffset());
      assertEquals("one", log.next(LONG).orElseThrow().text());
      assertEquals(
          OptionalLong.of(0), it.offsetAtTime(TOPIC, 1, Instant.EPOCH, TimeBoundary.LOWER));
      assertFalse(it.waitMessage(TOPIC, 1, 2, Duration.ofMillis(5)));
      assertFalse(it.waitReadable(it.maxOffset(), Duration.ofMillis(5)));
    }
  }

  /** Takes stores and readers, which have the same base class. */
  private static long count(ReadableStore readable) {
    return readable.queueRange(TOPIC, 0).map(QueueRange::next).orElse(0L);
  }

  @Test
  void aReaderMayBeInTheWritersProcess() throws Exception {
    try (CairnStore store = openSmall()) {
      store.append(message("one"));
      assertTrue(store.waitDispatched(store.maxOffset(), LONG));
      StoreReader reader = CairnStore.openReader(directory);
      MessageTail tail = reader.tail(TOPIC, 0, 1, Filter.all());
      assertEquals(count(store), count(reader));
      assertEquals(store.minOffset(), reader.minOffset());
      CompletableFuture<Boolean> waiting =
          CompletableFuture.supplyAsync(() -> reader.waitMessage(TOPIC, 0, 1, LONG));
      store.append(message("two"));
      assertTrue(get(waiting));
      assertEquals("two", tail.next(LONG).orElseThrow().text());
      CompletableFuture<Optional<MessageView>> ended =
          CompletableFuture.supplyAsync(() -> tail.next(NEVER));
      Thread.sleep(50);
      reader.close();
      reader.close();
      ExecutionException failed =
          assertThrows(ExecutionException.class, () -> get(ended));
      assertEquals(StoreClosedException.class, failed.getCause().getClass());
      assertTrue(reader.isClosed());
      assertThrows(StoreClosedException.class, () -> reader.read(ReadRequest.of(TOPIC, 0, 0)));
      assertThrows(StoreClosedException.class, reader::maxOffset);
      tail.close();
      store.append(message("three"));
    }
  }

  @Test
  void whereThereIsNothingNothingIsMade() {
    Path none = directory.resolve("none");
    refused(Status.STORE_NOT_FOUND, () -> CairnStore.openReader(none));
    assertFalse(Files.exists(none));
  }
}
