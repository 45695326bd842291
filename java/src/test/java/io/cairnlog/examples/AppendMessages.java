package io.cairnlog.examples;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.cairnlog.AppendResult;
import io.cairnlog.CairnStore;
import io.cairnlog.Compression;
import io.cairnlog.FlushMode;
import io.cairnlog.Message;
import io.cairnlog.ScanOptions;
import io.cairnlog.StoreOptions;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;

/** Appends one message, several at once, many without waiting for each, and a pack. */
public final class AppendMessages {
  private AppendMessages() {}

  /**
   * Runs the example.
   *
   * @param arguments the store's directory
   */
  public static void main(String[] arguments) {
    Path directory = Path.of(arguments[0]);

    StoreOptions options = StoreOptions.builder().flushMode(FlushMode.SYNC).build();
    try (CairnStore store = CairnStore.open(directory, options)) {
      Message order = Message.builder("orders", "20 pears").tag("new").keys("order-1").build();
      AppendResult result = store.append(order);
      System.out.println("queue " + result.queueId() + ", offset " + result.queueOffset());
    }
    try (CairnStore store = CairnStore.open(directory, options)) {
      appendMany(store);
      System.out.println(store.nextQueueOffset("orders", 0) + " in the queue");
      store.createTopic("orders", 4); // the next messages can go to 4 queues
      packAndUnpack(store);
    }
  }

  private static void packAndUnpack(CairnStore store) {
    List<Message> readings = List.of(Message.of("readings", "21.5"), Message.of("readings", "22"));
    store.appendPacked(readings, Compression.ZSTD);

    ScanOptions ofTopic = ScanOptions.defaults().topic("readings");
    store.scan(ofTopic).forEach(message -> System.out.println(message.text()));
  }

  private static void appendMany(CairnStore store) {
    List<Message> orders =
        List.of(
            Message.of("orders", "3 plums".getBytes(UTF_8)),
            Message.of("orders", "1 fig".getBytes(UTF_8)));

    List<AppendResult> results = store.appendAll(orders); // returns when all are durable

    List<CompletableFuture<AppendResult>> waiting = new ArrayList<>();
    for (int number = 0; number < 1000; number++) {
      waiting.add(store.appendAsync(Message.of("orders", number + " apples")));
    }
    waiting.forEach(CompletableFuture::join); // throws, if a message is not durable

    System.out.println(results.size() + " at once");
  }
}
