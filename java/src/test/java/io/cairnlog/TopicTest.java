package io.cairnlog;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;

/** Topics with several queues, bodies that are text, transactions that end, and dead letters. */
class TopicTest extends StoreTestCase {
  private static List<Integer> queues(CairnStore store, int count) {
    return IntStream.range(0, count)
        .mapToObj(number -> store.append(Message.of(TOPIC, "x")).queueId())
        .toList();
  }

  @Test
  void messagesWithoutQueueAreSpread() {
    try (CairnStore store = openSmall()) {
      store.createTopic(TOPIC, 3);
      assertEquals(List.of(0, 1, 2, 0), queues(store, 4));
      assertEquals(2, store.append(Message.builder(TOPIC, "x").queueId(2).build()).queueId());
      refused(Status.INVALID_ARGUMENT, () -> store.createTopic(TOPIC, -1));
    }
  }

  @Test
  void aPrioritySelectsTheQueue() {
    try (CairnStore store = openSmall()) {
      Message urgent = Message.builder("jobs", "urgent").priority(2).build();
      CairnException refused = assertThrows(CairnException.class, () -> store.append(urgent));
      assertEquals(Status.INVALID_ARGUMENT, refused.status());
      store.createPriorityTopic("jobs", 3);
      assertEquals(0, store.append(Message.builder("jobs", "idle").build()).queueId());
      assertEquals(2, store.append(urgent).queueId());
      Message.Builder message = Message.builder("jobs", "x");
      assertThrows(CairnException.class, () -> message.priority(-1));
    }
  }

  @Test
  void aTopicIsFollowedOverAllItsQueues() {
    try (CairnStore store = openSmall()) {
      store.createTopic(TOPIC, 3);
      List<String> expected = new ArrayList<>();
      for (int number = 0; number < 300; number++) {
        String body = "\u00c4pfel " + number;
        expected.add(body);
        store.append(Message.of(TOPIC, body));
        store.append(Message.of("others", "x"));
      }
      long end;
      try (MessageTail tail = store.follow(TOPIC)) {
        List<String> found = new ArrayList<>();
        tail.forEach(message -> found.add(message.text()));
        assertEquals(expected, found);
        end = tail.offset();
      }
      store.append(Message.of(TOPIC, "more"));
      try (MessageTail tail = store.follow(TOPIC, end, Filter.all())) {
        assertEquals("more", tail.next(LONG).orElseThrow().text());
        assertTrue(tail.next(Duration.ZERO).isEmpty());
      }
      assertEquals(601, count(store.scan()));
    }
  }

  private static int count(Iterable<MessageView> messages) {
    int count = 0;
    for (MessageView ignored : messages) {
      count++;
    }
    return count;
  }

  @Test
  void aCompressedBodyIsUnpacked() {
    // "20 pears, " 20 times, as RocketMQ 5.3.3 compresses it with zstd.
    String digits = "28B52FFD00588C00005032302070656172732C200100BB520509010000";
    byte[] packed = new byte[digits.length() / 2];
    for (int at = 0; at < packed.length; at++) {
      packed[at] = (byte) Integer.parseInt(digits.substring(2 * at, 2 * at + 2), 16);
    }
    try (CairnStore store = openSmall()) {
      AppendResult placed = store.append(Message.builder(TOPIC, packed).sysFlag(0x201).build());
      try (MessageBatch batch = store.readAt(placed.physicalOffset())) {
        assertEquals("20 pears, ".repeat(20), batch.get(0).text());
        assertArrayEquals("20 pears, ".repeat(20).getBytes(UTF_8), batch.get(0).body());
      }
    }
  }

  @Test
  void aTransactionEndsWithItsBlock() {
    try (CairnStore store = openSmall()) {
      assertThrows(
          IllegalStateException.class,
          () -> {
            try (Transaction lost = store.beginTransaction(Message.of(TOPIC, "lost"))) {
              throw new IllegalStateException(lost.toString());
            }
          });
      try (Transaction kept = store.beginTransaction(Message.of(TOPIC, "kept"))) {
        assertEquals(List.of(kept.halfOffset()), store.transactions().open());
        assertEquals(0, kept.commit().queueOffset());
      }
      Transaction ended = store.beginTransaction(Message.of(TOPIC, "ended"));
      store.transactions().rollback(ended.halfOffset());
      ended.close();
      assertEquals(List.of(), store.transactions().open());
      try (MessageTail tail = store.follow(TOPIC)) {
        assertEquals("kept", tail.next(LONG).orElseThrow().text());
        assertFalse(tail.hasNext());
      }
    }
  }

  /** The work is done when a program commits, so its message must not get lost. */
  @Test
  void aFailedCommitLeavesTheTransactionOpen() {
    CairnStore closed = openSmall();
    Transaction paid = closed.beginTransaction(Message.of(TOPIC, "paid"));
    CairnException failed =
        assertThrows(
            CairnException.class,
            () -> {
              try (Transaction transaction = paid) {
                closed.close();
                transaction.commit();
              }
            });
    assertEquals(0, failed.getSuppressed().length, "the block has tried to roll back");
    try (CairnStore store = openSmall()) {
      assertEquals(List.of(paid.halfOffset()), store.transactions().open());
      assertEquals(0, store.transactions().commit(paid.halfOffset()).queueOffset());
    }
  }

  @Test
  void deadLettersAreTriedAgain() {
    ConsumerOptions options =
        ConsumerOptions.builder("billing")
            .subscribe(TOPIC)
            .startFromFirst()
            .maxReconsumeTimes(0)
            .build();
    try (CairnStore store = openSmall()) {
      store.append(Message.of(TOPIC, "20 pears"));
      try (Consumer worker = store.groups().consumer(options)) {
        worker.retryLater(worker.poll(1, LONG).get(0));
        assertTrue(store.waitMessage("%DLQ%billing", 0, 0, LONG));
        assertEquals(1, store.groups().retryDeadLetters("billing"));
        Delivery again = worker.poll(1, LONG).get(0);
        assertEquals("20 pears", again.message().text());
        assertTrue(worker.acknowledge(again));
        assertEquals(0, store.groups().retryDeadLetters("billing"));
        assertThrows(CairnException.class, () -> store.groups().delete("billing"));
      }
      assertEquals(0, store.removeConsumed().files());
      assertTrue(store.groups().delete("billing"));
      assertFalse(store.groups().delete("billing"));
    }
  }
}
