package io.cairnlog;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.OptionalLong;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import org.junit.jupiter.api.Test;

/** Consumers that poll: which member gets a message, and which messages the group gets again. */
class GroupTest extends StoreTestCase {
  static final Duration SHORT = Duration.ofMillis(30);

  /** Opens a store that delivers retries without a delay. */
  CairnStore openPrompt() {
    return CairnStore.open(directory, small().messageDelayLevel("0s 0s 0s").build());
  }

  static ConsumerOptions.Builder first(String group) {
    return ConsumerOptions.builder(group).subscribe(TOPIC).startFromFirst();
  }

  static void fill(CairnStore store, int queues, int from, int until) {
    for (int i = from; i < until; i++) {
      byte[] body = Integer.toString(i).getBytes(UTF_8);
      store.append(Message.builder(TOPIC, body).queueId(i % queues).tag("t" + i % 2).build());
    }
    assertTrue(store.waitDispatched(store.positions().maxOffset(), LONG));
  }

  static int number(Delivery delivery) {
    return Integer.parseInt(delivery.message().text());
  }

  private static List<Integer> numbers(List<Delivery> deliveries) {
    return deliveries.stream().map(GroupTest::number).toList();
  }

  /** Polls and acknowledges messages, until there are at least {@code count}. */
  private static List<Integer> take(Consumer consumer, int count) {
    List<Integer> taken = new ArrayList<>();
    while (taken.size() < count) {
      List<Delivery> deliveries = consumer.poll(8, LONG);
      assertFalse(deliveries.isEmpty(), "only " + taken);
      for (Delivery delivery : deliveries) {
        taken.add(number(delivery));
        assertTrue(consumer.acknowledge(delivery));
      }
    }
    return taken;
  }

  static long lag(CairnStore store, String group) {
    return store.groups().progress(group).stream().mapToLong(GroupProgress::lag).sum();
  }

  @Test
  void aMemberTakesOverWhatAnotherHadInHand() {
    try (CairnStore store = openSmall()) {
      fill(store, 4, 0, 8);
      Consumer leaving = store.groups().consumer(first("g").build());
      try (Consumer staying = store.groups().consumer(first("g").build())) {
        assertEquals(2, leaving.assigned().size());
        assertEquals(2, staying.assigned().size());
        List<Delivery> inHand = leaving.poll(2, LONG);
        assertEquals(2, inHand.size());
        leaving.close();
        leaving.close();
        assertTrue(leaving.isClosed());
        assertEquals(4, staying.assigned().size());
        assertEquals(8, take(staying, 8).size());
        assertThrows(StoreClosedException.class, () -> leaving.acknowledge(inHand.get(0)));
        assertEquals(0, lag(store, "g"));
        assertEquals(List.of("g"), store.groups().names());
        // Messages stay valid after their consumer is closed.
        assertEquals(TOPIC, inHand.get(0).topic());
        assertEquals(0, inHand.get(0).reconsumeTimes());
      }
    }
  }

  @Test
  void whatFailsIsTriedAgain() {
    try (CairnStore store = openPrompt()) {
      fill(store, 1, 7, 8);
      Map<Integer, String> ids = new HashMap<>();
      ConsumerOptions options = first("g").maxReconsumeTimes(1).build();
      try (Consumer consumer = store.groups().consumer(options)) {
        for (int attempt = 0; attempt <= 1; attempt++) {
          Delivery delivery = consumer.poll(8, LONG).get(0);
          assertEquals(attempt, delivery.reconsumeTimes());
          assertEquals(TOPIC, delivery.topic());
          assertEquals(attempt == 0 ? TOPIC : "%RETRY%g", delivery.message().topic());
          assertEquals(7, number(delivery));
          assertEquals(ids.computeIfAbsent(7, any -> delivery.id()), delivery.id());
          assertTrue(consumer.retryLater(delivery));
          assertFalse(consumer.retryLater(delivery), "the attempt has ended");
          assertFalse(consumer.acknowledge(delivery));
        }
        assertTrue(store.waitMessage("%DLQ%g", 0, 0, LONG));
      }
    }
  }

  @Test
  void everyMemberGetsEverythingWhenBroadcasting() {
    try (CairnStore store = openSmall()) {
      fill(store, 1, 0, 4);
      ConsumerOptions options = first("g").mode(ConsumeMode.BROADCASTING).build();
      try (Consumer one = store.groups().consumer(options);
          Consumer other = store.groups().consumer(options)) {
        assertEquals(List.of(0, 1, 2, 3), take(one, 4));
        assertEquals(List.of(0, 1, 2, 3), take(other, 4));
      }
    }
  }

  @Test
  void offsetsAreKeptAndSet() {
    ConsumerGroups closed;
    try (CairnStore store = openSmall()) {
      closed = store.groups();
      fill(store, 1, 0, 10);
      assertEquals(OptionalLong.empty(), closed.consumerOffset("g", TOPIC, 0));
      try (Consumer consumer = closed.consumer(first("g").maxInHand(4).build())) {
        assertEquals("g", consumer.group());
        List<Delivery> deliveries = consumer.poll(100, LONG);
        assertEquals(List.of(0, 1, 2, 3), numbers(deliveries));
        assertEquals(List.of(), consumer.poll(100, SHORT), "four unacknowledged are the limit");
        assertTrue(consumer.acknowledge(deliveries.get(0)));
        assertEquals(OptionalLong.of(1), closed.consumerOffset("g", TOPIC, 0));
        consumer.commit();
      }
      closed.commitOffset("h", TOPIC, 0, 7);
      closed.persistOffsets();
      GroupProgress progress = closed.progress("h").get(0);
      assertEquals(TOPIC, progress.topic());
      assertEquals(0, progress.queueId());
      assertEquals(7, progress.committed());
      assertEquals(0, progress.minOffset());
      assertEquals(10, progress.maxOffset());
      assertEquals(3, progress.lag());
    }
    assertThrows(StoreClosedException.class, closed::names);
    try (CairnStore store = openSmall();
        Consumer h = store.groups().consumer(first("h").build())) {
      assertEquals(List.of(7, 8, 9), take(h, 3));
      assertTrue(h.seek(TOPIC, 0, 8));
      assertEquals(List.of(8, 9), take(h, 2));
      assertFalse(h.seek(TOPIC, 9, 0));
    }
  }

  @Test
  void aGroupBeginsWhereItIsToldAndFilters() {
    try (CairnStore store = openSmall()) {
      fill(store, 1, 0, 5);
      Instant start = Instant.ofEpochMilli(System.currentTimeMillis() + 3);
      eventually("the clock is stuck", () -> Instant.now().isAfter(start.plusMillis(1)));
      ConsumerOptions.Builder last =
          ConsumerOptions.builder("last").subscribe(TOPIC, Filter.tags("t1")).startFromLast();
      try (Consumer consumer = store.groups().consumer(last.build())) {
        fill(store, 1, 5, 9);
        assertEquals(List.of(5, 7), take(consumer, 2));
      }
      ConsumerOptions.Builder timed = ConsumerOptions.builder("timed").subscribe(TOPIC);
      try (Consumer consumer = store.groups().consumer(timed.startFrom(start).build())) {
        assertEquals(List.of(5, 6, 7, 8), take(consumer, 4));
      }
    }
  }

  @Test
  void aStartTimeIncludesItsMillisecond() {
    try (CairnStore store = openSmall()) {
      Instant stored = Instant.ofEpochMilli(store.append(message("first")).storeTimestampMs());
      ConsumerOptions.Builder timed =
          ConsumerOptions.builder("timed").subscribe(TOPIC).startFrom(stored.plusNanos(999_999));
      assertTrue(store.waitMessage(TOPIC, 0, 0, LONG));
      try (Consumer consumer = store.groups().consumer(timed.build())) {
        store.append(message("second"));
        assertEquals("first", consumer.poll(1, LONG).getFirst().message().text());
      }
    }
  }

  @Test
  void wrongUseIsRefused() {
    try (CairnStore store = openSmall()) {
      fill(store, 1, 0, 2);
      ConsumerGroups groups = store.groups();
      refused(Status.GROUP_ILLEGAL, () -> groups.consumer(first("a b").build()));
      refused(
          Status.INVALID_ARGUMENT, () -> groups.consumer(ConsumerOptions.builder("g").build()));
      refused(Status.TOPIC_ILLEGAL, () -> groups.consumer(first("g").subscribe("a/b").build()));
      refused(Status.INVALID_ARGUMENT, () -> groups.consumer(first("g").maxInHand(0).build()));
      refused(
          Status.INVALID_ARGUMENT,
          () -> groups.consumer(first("g").consumeTimeoutMs(-1).build()));
      refused(Status.INVALID_ARGUMENT, () -> first("\ud800").build());
      refused(Status.OFFSET_OUT_OF_RANGE, () -> groups.commitOffset("g", TOPIC, 0, 3));
      refused(Status.OFFSET_OUT_OF_RANGE, () -> groups.commitOffset("g", TOPIC, 0, -1));
      try (Consumer one = groups.consumer(first("one").build());
          Consumer other = groups.consumer(first("other").build())) {
        refused(Status.INVALID_ARGUMENT, () -> one.poll(0, SHORT));
        refused(Status.INVALID_ARGUMENT, () -> one.poll(-1, SHORT));
        refused(Status.OFFSET_OUT_OF_RANGE, () -> one.seek(TOPIC, 0, -1));
        Delivery delivery = one.poll(1, LONG).get(0);
        assertEquals(1, other.poll(1, LONG).size());
        refused(Status.INVALID_ARGUMENT, () -> other.acknowledge(delivery));
        refused(Status.INVALID_ARGUMENT, () -> other.retryLater(delivery));
        assertThrows(NullPointerException.class, () -> one.acknowledge(null));
        assertTrue(one.acknowledge(delivery));
      }
    }
  }

  @Test
  void closingTheConsumerOrTheStoreEndsAPoll() throws Exception {
    CairnStore store = openSmall();
    Consumer closed = store.groups().consumer(first("g").build());
    Consumer open = store.groups().consumer(first("h").build());
    CompletableFuture<List<Delivery>> first =
        CompletableFuture.supplyAsync(() -> closed.poll(1, NEVER));
    CompletableFuture<List<Delivery>> second =
        CompletableFuture.supplyAsync(() -> open.poll(1, NEVER));
    Thread.sleep(150);
    assertFalse(first.isDone() || second.isDone());
    closed.close();
    assertEquals("the consumer was closed", ended(first).getMessage());
    assertFalse(second.isDone());
    store.close();
    ended(second);
    assertThrows(StoreClosedException.class, open::assigned);
    open.close();
  }

  private static Throwable ended(CompletableFuture<?> poll) {
    ExecutionException failed =
        assertThrows(ExecutionException.class, () -> get(poll));
    assertEquals(StoreClosedException.class, failed.getCause().getClass());
    return failed.getCause();
  }

  @Test
  void anInterruptEndsAPollAndStays() throws Exception {
    try (CairnStore store = openSmall();
        Consumer consumer = store.groups().consumer(first("g").build())) {
      List<Object> said = new ArrayList<>();
      Thread waiter =
          new Thread(
              () -> {
                said.add(consumer.poll(1, NEVER));
                said.add(Thread.currentThread().isInterrupted());
              });
      waiter.start();
      // A poll throws if its thread was interrupted before the call.
      eventually(
          "the poll does not wait",
          () ->
              Arrays.stream(waiter.getStackTrace())
                  .anyMatch(frame -> frame.getClassName().equals(Waiting.class.getName())));
      waiter.interrupt();
      waiter.join(LONG.toMillis());
      assertEquals(List.of(List.of(), true), said);
    }
  }

  /** Otherwise a loop of polls would run forever after {@code shutdownNow}. */
  @Test
  void anInterruptedThreadGetsWhatIsThereAndCannotWait() {
    try (CairnStore store = openSmall();
        Consumer consumer = store.groups().consumer(first("g").build())) {
      fill(store, 1, 0, 1);
      Thread.currentThread().interrupt();
      assertEquals(1, consumer.poll(1, LONG).size());
      assertThrows(CancellationException.class, () -> consumer.poll(1, LONG));
      assertEquals(List.of(), consumer.poll(1, Duration.ZERO), "this call does not wait");
      assertTrue(Thread.interrupted(), "the thread stays interrupted");
    }
  }

  @Test
  void whatIsGivenBackComesAgainAtOnce() {
    try (CairnStore store = openSmall();
        Consumer consumer = store.groups().consumer(first("g").maxReconsumeTimes(0).build())) {
      fill(store, 1, 0, 2);
      Delivery stopped = consumer.poll(1, LONG).get(0);
      assertTrue(consumer.giveBack(stopped));
      assertFalse(consumer.giveBack(stopped));
      Delivery again = consumer.poll(1, LONG).get(0);
      assertEquals(stopped.id(), again.id());
      assertEquals(0, again.reconsumeTimes());
      assertNotEquals(again.id(), consumer.poll(1, LONG).get(0).id());
    }
  }

  @Test
  void timesHaveUnits() {
    StoreOptions.Builder quick = small().set("message_delay_level", "0s 0s 0s");
    try (CairnStore store =
        CairnStore.open(directory, quick.set("flush_interval_ms", Duration.ofDays(1)).build())) {
      fill(store, 1, 0, 1);
      ConsumerOptions options =
          first("g").consumeTimeout(Duration.ofMillis(1)).suspendQueue(Duration.ofDays(1)).build();
      try (Consumer consumer = store.groups().consumer(options)) {
        Delivery late = consumer.poll(1, LONG).get(0);
        assertEquals(late.id(), consumer.poll(1, LONG).get(0).id(), "it stays unacknowledged");
      }
      Instant seconds = Instant.ofEpochMilli(Instant.now().getEpochSecond());
      refused(
          Status.INVALID_ARGUMENT,
          () -> store.groups().consumer(first("h").startFrom(seconds).build()));
      refused(
          Status.INVALID_ARGUMENT,
          () -> store.offsetAtTime(TOPIC, 0, seconds, TimeBoundary.LOWER));
      assertEquals(
          OptionalLong.of(0),
          store.offsetAtTime(TOPIC, 0, Instant.EPOCH, TimeBoundary.LOWER));
    }
  }

  @Test
  void theProgramSetsTimesAndLimits() {
    try (CairnStore store = openSmall()) {
      fill(store, 1, 0, 3);
      ConsumerOptions options =
          first("g")
              .retryDelays(Duration.ofMillis(1), Duration.ofHours(1))
              .maxInFlight(2)
              .build();
      try (Consumer consumer = store.groups().consumer(options)) {
        Delivery one = consumer.poll(1, LONG).get(0);
        assertTrue(one.extend(Duration.ofDays(1)));
        Delivery other = consumer.poll(1, LONG).get(0);
        assertEquals(List.of(), consumer.poll(8, SHORT), "two are enough");
        assertTrue(consumer.retryLater(one));
        assertFalse(one.extend(Duration.ZERO), "the attempt has ended");
        refused(Status.INVALID_ARGUMENT, () -> other.extend(Duration.ofMillis(-1)));
        assertTrue(consumer.acknowledge(other));
        for (int left = 2; left > 0; left--) {
          Delivery next = consumer.poll(1, LONG).get(0);
          boolean isRetry = next.reconsumeTimes() > 0;
          assertTrue(isRetry ? consumer.retryLater(next) : consumer.acknowledge(next));
        }
        assertEquals(1, lag(store, "g"), "the second retry waits for an hour");
      }
      ConsumerOptions slow = first("slow").maxPerSecond(1).build();
      try (Consumer consumer = store.groups().consumer(slow)) {
        assertEquals(1, consumer.poll(8, LONG).size(), "one in a second");
      }
      ConsumerOptions.Builder wrong = first("h").retryDelays(Duration.ofMillis(-1));
      refused(Status.INVALID_ARGUMENT, () -> store.groups().consumer(wrong.build()));
      refused(
          Status.INVALID_ARGUMENT,
          () -> store.groups().consumer(first("h").maxInFlight(-1).build()));
    }
  }

  @Test
  void optionsAreSetByName() {
    try (CairnStore store = openSmall()) {
      fill(store, 1, 0, 3);
      ConsumerOptions options =
          first("g")
              .maxInHand(1)
              .set("max_in_hand", "2")
              .set("mode", "broadcasting")
              .set("consume_timeout_ms", Duration.ofDays(1))
              .retryDelays()
              .build();
      assertTrue(options.toString().contains("mode=BROADCASTING"), options.toString());
      try (Consumer consumer = store.groups().consumer(options)) {
        assertEquals(2, consumer.poll(8, LONG).size(), "the last value counts");
      }
      for (String name : List.of("no_such", "order", "max_in_hand", "retry_delays")) {
        ConsumerOptions wrong = first("h").set(name, "0").build();
        refused(Status.INVALID_ARGUMENT, () -> store.groups().consumer(wrong));
      }
    }
  }

  @Test
  void aDeliveryGetsAnotherVisibilityTimeout() {
    ConsumerOptions options = first("g").consumeTimeout(NEVER).build();
    try (CairnStore store = openPrompt();
        Consumer consumer = store.groups().consumer(options)) {
      fill(store, 1, 0, 1);
      Delivery delivery = consumer.poll(1, LONG).get(0);
      long begin = System.nanoTime();
      assertTrue(delivery.extend(SHORT));
      assertEquals(delivery.id(), consumer.poll(1, LONG).get(0).id());
      // The store counts whole milliseconds.
      assertTrue(System.nanoTime() - begin >= SHORT.minusMillis(1).toNanos());
    }
  }

  /** If a program does not close a consumer, the cleaner makes it leave the group. */
  @Test
  void aForgottenConsumerLeavesItsGroup() {
    try (CairnStore store = openSmall()) {
      fill(store, 1, 0, 1);
      assertEquals(1, handsOut(store));
      try (Consumer consumer = store.groups().consumer(first("g").build())) {
        eventually(
            "the message stays with the forgotten one",
            () -> {
              System.gc();
              return consumer.poll(1, Duration.ZERO).size() == 1;
            });
      }
    }
  }

  private static int handsOut(CairnStore store) {
    return store.groups().consumer(first("g").build()).poll(1, LONG).size();
  }
}
