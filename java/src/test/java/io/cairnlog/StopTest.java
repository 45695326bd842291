package io.cairnlog;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.UncheckedIOException;
import java.nio.channels.ClosedByInterruptException;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.Test;

/** A program that is stopped loses and repeats nothing, and this is not a failed attempt. */
class StopTest extends StoreTestCase {
  private static final int DEPLOYMENTS = 20;
  private static final int WORKERS = 3;

  private final Set<Integer> acknowledged = ConcurrentHashMap.newKeySet();
  private final List<String> mistakes = new CopyOnWriteArrayList<>();

  /** Stops the workers of a group with {@code shutdownNow}, as Spring does, while messages come. */
  @Test
  void aDeploymentUnderLoadLosesAndRepeatsNothing() throws Exception {
    int appended = 0;
    for (int deployment = 0; deployment < DEPLOYMENTS; deployment++) {
      try (CairnStore store = openSmall()) {
        store.createTopic(TOPIC, WORKERS);
        ExecutorService workers = Executors.newFixedThreadPool(WORKERS);
        for (int worker = 0; worker < WORKERS; worker++) {
          workers.submit(() -> work(store));
        }
        int done = acknowledged.size();
        for (int i = 0; i < 100; i++) {
          store.append(message(Integer.toString(appended++)));
        }
        eventually("the workers are idle", () -> acknowledged.size() > done + 20);
        workers.shutdownNow();
        assertTrue(
            workers.awaitTermination(LONG.toSeconds(), TimeUnit.SECONDS), "a worker still runs");
      }
    }
    try (CairnStore store = openSmall()) {
      int all = appended;
      Thread last = new Thread(() -> work(store));
      last.start();
      eventually("messages are lost", () -> acknowledged.size() == all);
      last.interrupt();
      last.join();
      assertEquals(List.of(), mistakes);
      assertEquals(0, GroupTest.lag(store, "g"));
      assertFalse(store.topics().contains("%DLQ%g"), "a stop counts as a failure");
    }
  }

  /** The loop of the guide, whose work can be interrupted. */
  private void work(CairnStore store) {
    ConsumerOptions options = GroupTest.first("g").maxReconsumeTimes(0).build();
    try (Consumer consumer = store.groups().consumer(options)) {
      while (true) {
        for (Delivery delivery : consumer.poll(8, NEVER)) {
          TimeUnit.MICROSECONDS.sleep(100);
          if (delivery.reconsumeTimes() > 0 || acknowledged.contains(GroupTest.number(delivery))) {
            mistakes.add(delivery.toString());
          }
          if (consumer.acknowledge(delivery)) {
            acknowledged.add(GroupTest.number(delivery));
          }
        }
      }
    } catch (InterruptedException | CancellationException stop) {
      // The consumer has left the group, so the rest is redelivered.
    }
  }

  @Test
  void aFailedListenerLeavesItsExceptionInTheDeadLetter() {
    MessageListener listener =
        deliveries -> {
          throw new IllegalStateException("no such card");
        };
    ConsumerOptions options = GroupTest.first("g").maxReconsumeTimes(0).build();
    try (CairnStore store = openSmall();
        PushConsumer consumer = store.groups().pushConsumer(options, listener)) {
      GroupTest.fill(store, 1, 0, 1);
      assertTrue(store.waitMessage("%DLQ%g", 0, 0, LONG), consumer + " has no dead letter");
      MessageView letter = store.read(ReadRequest.of("%DLQ%g", 0, 0)).get(0);
      assertEquals(
          "java.lang.IllegalStateException: no such card",
          letter.property("CAIRN_ERROR").orElseThrow());
    }
  }

  @Test
  void anExceptionIsAStopOnlyWhileTheConsumerStops() {
    List<Exception> stops =
        List.of(
            new InterruptedException(),
            new CancellationException(),
            new IllegalStateException("no text of its cause", new InterruptedException()),
            new UncheckedIOException(new ClosedByInterruptException()));
    try (CairnStore store = openSmall()) {
      GroupTest.fill(store, 1, 0, 2);
      for (Exception stop : stops) {
        String group = stop.getClass().getSimpleName();
        CompletableFuture<PushConsumer> own = new CompletableFuture<>();
        MessageListener listener =
            deliveries -> {
              if (GroupTest.number(deliveries.get(0)) == 1) {
                own.join().stop();
              }
              Thread.currentThread().interrupt();
              throw stop;
            };
        ConsumerOptions options = GroupTest.first(group).maxReconsumeTimes(0).build();
        PushOptions one = PushOptions.defaults().threads(1).errorHandler((jobs, failure) -> {});
        own.complete(store.groups().pushConsumer(options, one, listener));
        eventually(group + " goes on", () -> own.join().isClosed());
        Backlog backlog = store.groups().backlog(group, TOPIC);
        assertEquals(List.of(1L, 1L), List.of(backlog.dead(), backlog.ready()), group);
      }
      try (MessageTail letters = store.follow("%DLQ%IllegalStateException")) {
        assertEquals(
            "java.lang.IllegalStateException: no text of its cause; caused by"
                + " java.lang.InterruptedException",
            letters.next(LONG).orElseThrow().property("CAIRN_ERROR").orElseThrow());
      }
    }
  }
}
