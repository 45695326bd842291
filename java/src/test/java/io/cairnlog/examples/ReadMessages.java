package io.cairnlog.examples;

import io.cairnlog.CairnStore;
import io.cairnlog.Filter;
import io.cairnlog.LogScan;
import io.cairnlog.Message;
import io.cairnlog.MessageBatch;
import io.cairnlog.MessageTail;
import io.cairnlog.MessageView;
import io.cairnlog.ReadRequest;
import io.cairnlog.ScanOptions;
import io.cairnlog.StoreReader;
import io.cairnlog.TimeBoundary;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.util.OptionalLong;

/**
 * Reads messages in every way: all, by queue, as they arrive, by key, id and time, and filtered.
 */
public final class ReadMessages {
  private static int handled;

  private ReadMessages() {}

  /**
   * Runs the example.
   *
   * @param arguments the store's directory
   */
  public static void main(String[] arguments) {
    Path directory = Path.of(arguments[0]);
    try (CairnStore store = CairnStore.open(directory)) {
      append(store, 0, "20 pears");
      append(store, 1, "3 plums");
      append(store, 2, "1 fig");
      store.waitMessage("orders", 0, 2, Duration.ofSeconds(60));
      readAll(store);
      readQueue(store);
      readBeside(directory);
      find(store);
      filter(store);
      readNewest(store);
      readHistory(store);
    }
  }

  private static void append(CairnStore store, int number, String body) {
    store.append(
        Message.builder("orders", body)
            .tag("new")
            .keys("order-" + number)
            .property("price", Integer.toString(10 * number))
            .property("region", "north")
            .build());
  }

  /** Your own work with a message. */
  private static void handle(MessageView message) {
    System.out.println(message.queueOffset() + ": " + message.text());
    handled++;
  }

  /** Returns false after the last order. */
  private static boolean running() {
    return handled < 4;
  }

  private static void readAll(CairnStore store) {
    for (MessageView message : store.scan()) {
      System.out.println(message.topic() + ": " + message.text());
    }
    try (MessageTail orders = store.follow("orders")) {
      orders.forEach(message -> System.out.println(message.text()));
    }
  }

  private static void readQueue(CairnStore store) {
    long saved = store.groups().consumerOffset("report", "orders", 0).orElse(0);
    try (MessageTail tail = store.tail("orders", 0, saved, Filter.all())) {
      tail.forEach(message -> handle(message));
      store.groups().commitOffset("report", "orders", 0, tail.offset()); // resume here next time
    }

    long next = store.groups().consumerOffset("report", "orders", 0).orElseThrow();
    System.out.println("next time from " + next);
    append(store, 3, "7 apples");

    try (MessageTail tail = store.tail("orders", 0, next, Filter.all())) {
      while (running() && !Thread.currentThread().isInterrupted()) {
        tail.next(Duration.ofSeconds(1)).ifPresent(message -> handle(message));
      }
    }
  }

  private static void readBeside(Path directory) {
    StoreReader reader = CairnStore.openReader(directory);
    reader.scan().forEach(message -> handle(message));
    reader.close();
  }

  private static void readNewest(CairnStore store) {
    ScanOptions newestFirst = ScanOptions.defaults().topic("orders").reverse(true);
    store.scan(newestFirst).stream().limit(2).forEach(message -> handle(message));
  }

  private static void readHistory(CairnStore store) {
    Instant anHourAgo = Instant.now().minus(Duration.ofHours(1));
    store.scan(ScanOptions.defaults().fromTime(anHourAgo)).forEach(message -> handle(message));

    ScanOptions history = ScanOptions.defaults().topic("orders").key("order-1").reverse(true);
    LogScan page = store.scan(history);
    page.stream().limit(50).forEach(message -> handle(message));
    LogScan older = store.scan(history.fromOffset(page.offset()));
    LogScan newer = store.scan(history.fromOffset(page.offset()).reverse(false));
    System.out.println(older.stream().count() + " older, " + newer.stream().count() + " newer");
  }

  private static void find(CairnStore store) {
    Instant now = Instant.now();
    Instant anHourAgo = now.minus(Duration.ofHours(1));

    MessageBatch byKey = store.queryKey("orders", "order-1", Instant.EPOCH, now, 10); // newest 10
    OptionalLong first = store.offsetAtTime("orders", 0, anHourAgo, TimeBoundary.LOWER);

    byKey.forEach(ReadMessages::handle);
    System.out.println("stored since then: from " + first.orElseThrow());
    String id = byKey.get(0).offsetMessageId();
    store.findByMessageId("orders", id).ifPresent(ReadMessages::handle);
    byKey.close();
  }

  private static void filter(CairnStore store) {
    Filter cheap = Filter.sql("price < 15 AND region IN ('north', 'west')");
    try (MessageBatch batch = store.read(ReadRequest.of("orders", 0, 0).filter(cheap))) {
      batch.forEach(ReadMessages::handle);
    }
  }
}
