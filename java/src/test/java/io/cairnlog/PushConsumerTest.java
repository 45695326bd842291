package io.cairnlog;

import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static java.nio.charset.StandardCharsets.UTF_8;
import static java.nio.file.StandardOpenOption.READ;
import static java.nio.file.StandardOpenOption.WRITE;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.ByteBuffer;
import java.nio.channels.FileChannel;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicReference;
import java.util.logging.LogRecord;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;

/** Consumers whose messages go to a listener, and how they close. */
class PushConsumerTest extends StoreTestCase {
  private final LogCatcher log = new LogCatcher();

  @AfterEach
  void listenNoMore() {
    log.close();
  }

  private CairnStore openPrompt() {
    return CairnStore.open(directory, small().messageDelayLevel("0s 0s 0s").build());
  }

  private static long threads(String group) {
    return Thread.getAllStackTraces().keySet().stream()
        .filter(thread -> thread.getName().startsWith("cairnlog-consume-" + group + "-"))
        .peek(thread -> assertTrue(thread.isDaemon()))
        .count();
  }

  private static List<Integer> sorted(List<Integer> numbers) {
    return numbers.stream().sorted().toList();
  }

  /** Fails in each possible way: with an exception, an error, null, or the status for a retry. */
  private static ConsumeStatus failOnce(Delivery delivery) throws Exception {
    if (delivery.reconsumeTimes() > 0) {
      return ConsumeStatus.SUCCESS;
    }
    return switch (GroupTest.number(delivery)) {
      case 13 -> throw new Exception("on purpose");
      case 14 -> throw new AssertionError("on purpose");
      case 15 -> null;
      case 16 -> ConsumeStatus.RETRY_LATER;
      default -> ConsumeStatus.SUCCESS;
    };
  }

  @Test
  void aListenerGetsEveryMessageAndItsExceptionsAreFailures() throws Exception {
    Map<Integer, Integer> done = new ConcurrentHashMap<>();
    AtomicInteger running = new AtomicInteger();
    AtomicInteger most = new AtomicInteger();
    // The first two calls wait for each other, which shows that they run at the same time.
    CountDownLatch two = new CountDownLatch(2);
    MessageListener listener =
        deliveries -> {
          most.accumulateAndGet(running.incrementAndGet(), Math::max);
          try {
            two.countDown();
            await(two);
            Thread.sleep(1);
            assertEquals(1, deliveries.size());
            ConsumeStatus status = failOnce(deliveries.get(0));
            if (status == ConsumeStatus.SUCCESS) {
              done.merge(GroupTest.number(deliveries.get(0)), 1, Integer::sum);
            }
            return status;
          } finally {
            // Leave an interrupt behind, which must not end the thread.
            Thread.currentThread().interrupt();
            running.decrementAndGet();
          }
        };
    try (CairnStore store = openPrompt()) {
      GroupTest.fill(store, 4, 0, 200);
      PushConsumer consumer =
          store
              .groups()
              .pushConsumer(
                  GroupTest.first("g").build(), PushOptions.defaults().threads(3), listener);
      assertEquals(3, threads("g"));
      eventually("only " + done.size() + " came", () -> done.size() == 200);
      consumer.close();
      consumer.close();
      assertTrue(consumer.isClosed());
      assertEquals(0, threads("g"));
      assertTrue(done.values().stream().allMatch(times -> times == 1), done.toString());
      assertTrue(most.get() >= 2 && most.get() <= 3, most.toString());
      assertEquals(0, GroupTest.lag(store, "g"));
    }
    List<LogRecord> failures = log.failures();
    assertEquals(3, failures.size(), "an answer is no failure");
    for (LogRecord failure : failures) {
      assertEquals("a listener of group g failed", failure.getMessage());
    }
  }

  @Test
  void anOrderlyListenerGetsBatchesInOrder() {
    List<Integer> order = new CopyOnWriteArrayList<>();
    AtomicInteger failures = new AtomicInteger();
    MessageListener listener =
        deliveries -> {
          boolean fails = GroupTest.number(deliveries.get(0)) >= 6 && failures.get() < 2;
          if (fails) {
            failures.incrementAndGet();
            return ConsumeStatus.RETRY_LATER;
          }
          deliveries.forEach(delivery -> order.add(GroupTest.number(delivery)));
          return ConsumeStatus.SUCCESS;
        };
    try (CairnStore store = openSmall()) {
      GroupTest.fill(store, 1, 0, 20);
      ConsumerOptions options =
          GroupTest.first("g").order(ConsumeOrder.ORDERLY).suspendQueueMs(1).build();
      PushOptions push = PushOptions.defaults().maxBatch(3);
      try (PushConsumer consumer = store.groups().pushConsumer(options, push, listener)) {
        eventually("not all came: " + order, () -> order.size() == 20);
        assertEquals("g", consumer.consumer().group());
      }
      for (int i = 0; i < 20; i++) {
        assertEquals(i, order.get(i));
      }
      assertEquals(2, failures.get());
      assertEquals(0, GroupTest.lag(store, "g"));
    }
  }

  @Test
  void aListenerMayCloseItsConsumer() throws Exception {
    AtomicReference<PushConsumer> own = new AtomicReference<>();
    CountDownLatch known = new CountDownLatch(1);
    CountDownLatch both = new CountDownLatch(2);
    // Two calls of the listener close the consumer. They must not wait for each other.
    MessageListener listener =
        deliveries -> {
          await(known);
          both.countDown();
          await(both);
          own.get().close();
          assertFalse(own.get().isClosed(), "a call of the listener has not ended");
          return ConsumeStatus.SUCCESS;
        };
    try (CairnStore store = openSmall()) {
      GroupTest.fill(store, 2, 0, 2);
      PushConsumer consumer = push(store, "g", listener);
      own.set(consumer);
      known.countDown();
      eventually("it is still open", consumer::isClosed);
      consumer.close();
      assertEquals(0, threads("g"));
      assertEquals(0, GroupTest.lag(store, "g"), "what was answered is acknowledged");
    }
    assertEquals(List.of(), log.failures());
  }

  @Test
  void closeWaitsForTheListenerAndKeepsAnInterrupt() throws Exception {
    CountDownLatch called = new CountDownLatch(1);
    CountDownLatch release = new CountDownLatch(1);
    try (CairnStore store = openSmall()) {
      GroupTest.fill(store, 1, 0, 1);
      PushConsumer consumer =
          store
              .groups()
              .pushConsumer(
                  GroupTest.first("g").build(),
                  deliveries -> {
                    called.countDown();
                    await(release);
                    return ConsumeStatus.SUCCESS;
                  });
      await(called);
      AtomicReference<Boolean> interrupted = new AtomicReference<>();
      Thread closer =
          new Thread(
              () -> {
                consumer.close();
                interrupted.set(Thread.currentThread().isInterrupted());
              });
      closer.start();
      closer.interrupt();
      Thread.sleep(300);
      assertTrue(closer.isAlive(), "close did not wait for the listener");
      release.countDown();
      closer.join(LONG.toMillis());
      assertEquals(true, interrupted.get());
      assertEquals(0, GroupTest.lag(store, "g"));
    }
  }

  @Test
  void closingTheStoreWaitsForARunningCall() throws Exception {
    CountDownLatch called = new CountDownLatch(1);
    AtomicReference<AppendResult> charged = new AtomicReference<>();
    CairnStore store = openSmall();
    MessageListener listener =
        deliveries -> {
          called.countDown();
          Thread.sleep(300);
          charged.set(store.append(message("charged")));
          return ConsumeStatus.SUCCESS;
        };
    push(store, "g", listener);
    store.append(message("20 pears"));
    await(called);
    store.close();
    assertEquals(1, charged.get().queueOffset());
    eventually("the threads stay", () -> threads("g") == 0);
    try (CairnStore again = openSmall()) {
      assertEquals(1, GroupTest.lag(again, "g"), "the first message is done");
    }
    assertEquals(List.of(), log.failures());
  }

  @Test
  void aHangingJobDoesNotTakeAllThreads() {
    List<Integer> tried = new CopyOnWriteArrayList<>();
    List<Integer> done = new CopyOnWriteArrayList<>();
    CountDownLatch release = new CountDownLatch(1);
    MessageListener listener =
        deliveries -> {
          if (GroupTest.number(deliveries.get(0)) == 0) {
            tried.add(deliveries.get(0).reconsumeTimes());
            release.await();
          }
          done.add(GroupTest.number(deliveries.get(0)));
          return ConsumeStatus.SUCCESS;
        };
    ConsumerOptions options =
        GroupTest.first("g").consumeTimeoutMs(100).maxReconsumeTimes(3).build();
    try (CairnStore store = openPrompt()) {
      GroupTest.fill(store, 1, 0, 1);
      PushOptions threads = PushOptions.defaults().threads(3);
      PushConsumer consumer = store.groups().pushConsumer(options, threads, listener);
      assertTrue(store.waitMessage("%DLQ%g", 0, 0, LONG));
      // All attempts can time out before a slow thread has reached the listener.
      eventually("no second call", () -> tried.size() >= 2);
      assertEquals(2, tried.size(), tried.toString());
      GroupTest.fill(store, 1, 1, 4);
      // On a slow machine these messages time out, too, and are delivered twice.
      eventually("no thread is left", () -> Set.copyOf(done).equals(Set.of(1, 2, 3)));
      release.countDown();
      eventually("messages are left", () -> GroupTest.lag(store, "g") == 0);
      consumer.close();
    }
  }

  @Test
  void theProgramChoosesThreadsInterruptsAndErrorHandling() {
    List<String> seen = new CopyOnWriteArrayList<>();
    MessageListener listener =
        deliveries -> {
          // On a slow machine the other call is interrupted, too, so it must not sleep.
          if (GroupTest.number(deliveries.get(0)) == 0) {
            Thread.sleep(NEVER.toMillis());
          }
          seen.add(Thread.currentThread().getName());
          return ConsumeStatus.SUCCESS;
        };
    PushOptions push =
        PushOptions.defaults()
            .threads(1)
            .interruptOnTimeout(true)
            .threadFactory(work -> new Thread(work, "mine"))
            .errorHandler((deliveries, failure) -> seen.add(failure.getClass().getSimpleName()));
    ConsumerOptions options =
        GroupTest.first("g").consumeTimeoutMs(200).maxReconsumeTimes(0).build();
    try (CairnStore store = openSmall();
        PushConsumer consumer = store.groups().pushConsumer(options, push, listener)) {
      GroupTest.fill(store, 1, 0, 2);
      eventually(consumer + " hangs", () -> seen.size() >= 2);
    }
    assertEquals(List.of("InterruptedException", "mine"), seen.subList(0, 2));
    assertEquals(List.of(), log.failures());
  }

  @Test
  void aListenerThatIsNotKeptGetsItsMessages() {
    CountDownLatch called = new CountDownLatch(1);
    try (CairnStore store = openSmall()) {
      push(
          store,
          "g",
          deliveries -> {
            called.countDown();
            return ConsumeStatus.SUCCESS;
          });
      System.gc();
      GroupTest.fill(store, 1, 0, 1);
      eventually("no call", () -> called.getCount() == 0);
    }
  }

  @Test
  void aCloseWithALimitLeavesAHangingCallBehind() {
    CountDownLatch release = new CountDownLatch(1);
    MessageListener listener =
        deliveries -> {
          release.await();
          return ConsumeStatus.SUCCESS;
        };
    try (CairnStore store = openSmall();
        PushConsumer consumer = push(store, "g", listener)) {
      GroupTest.fill(store, 1, 0, 1);
      eventually("no call", () -> consumer.state().busyThreads() == 1);
      assertFalse(consumer.close(GroupTest.SHORT));
      assertTrue(consumer.state().stopped());
      assertTrue(consumer.state().oldestCall().compareTo(GroupTest.SHORT) >= 0);
      try (Consumer other = store.groups().consumer(GroupTest.first("g").build())) {
        assertEquals(0, other.poll(1, LONG).get(0).reconsumeTimes());
      }
      release.countDown();
      eventually("a thread is left", () -> consumer.state().threads() == 0);
    }
  }

  @Test
  void aDamagedMessageStopsItsQueueAlone() throws Exception {
    try (CairnStore store = openSmall()) {
      store.append(message("damaged"));
      store.append(Message.builder(TOPIC, new byte[] {'0'}).queueId(1).build());
    }
    Path file = directory.resolve("commitlog").resolve("0".repeat(20));
    try (FileChannel channel = FileChannel.open(file, READ, WRITE)) {
      ByteBuffer start = ByteBuffer.allocate(200);
      channel.read(start);
      int at = new String(start.array(), ISO_8859_1).indexOf("damaged");
      channel.write(ByteBuffer.wrap(new byte[] {'D'}), at);
    }
    List<Integer> done = new CopyOnWriteArrayList<>();
    MessageListener listener =
        deliveries -> {
          done.add(GroupTest.number(deliveries.get(0)));
          return ConsumeStatus.SUCCESS;
        };
    try (CairnStore store = openSmall();
        PushConsumer consumer = push(store, "g", listener)) {
      eventually("no failure is logged", () -> !log.failures().isEmpty());
      for (int i = 1; i <= 5; i++) {
        store.append(Message.builder(TOPIC, String.valueOf(i).getBytes(UTF_8)).queueId(1).build());
        // Each thread has failed to read the damaged queue several times.
        Thread.sleep(100);
      }
      eventually("not all came", () -> sorted(done).equals(List.of(0, 1, 2, 3, 4, 5)));
      assertFalse(consumer.isClosed());
    }
    assertEquals(1, log.failures().size(), "the same failure is logged once");
    assertEquals(CorruptionException.class, log.failures().get(0).getThrown().getClass());
  }

  @Test
  void closingTheStoreEndsTheThreads() {
    CairnStore store = openSmall();
    PushConsumer consumer = push(store, "g", deliveries -> ConsumeStatus.SUCCESS);
    store.close();
    eventually("the threads stay", () -> threads("g") == 0);
    assertTrue(consumer.isClosed());
    consumer.close();
    assertEquals(List.of(), log.failures());
  }

  @Test
  void impossibleOptionsAreRefusedAndLeaveNothing() {
    try (CairnStore store = openSmall()) {
      MessageListener listener = deliveries -> ConsumeStatus.SUCCESS;
      ConsumerOptions options = GroupTest.first("g").build();
      PushOptions defaults = PushOptions.defaults();
      for (PushOptions push :
          List.of(defaults.threads(0), defaults.threads(1025), defaults.maxBatch(0))) {
        CairnException refused =
            assertThrows(
                CairnException.class,
                () -> store.groups().pushConsumer(options, push, listener));
        assertEquals(Status.INVALID_ARGUMENT, refused.status());
      }
      assertThrows(
          NullPointerException.class, () -> store.groups().pushConsumer(options, null));
      assertEquals(1, Native.liveObjectCount());
      assertEquals(0, threads("g"));
    }
  }
}
