package io.cairnlog.examples;

import io.cairnlog.AppendResult;
import io.cairnlog.CairnStore;
import io.cairnlog.DelayedMessage;
import io.cairnlog.DelayedMessages;
import io.cairnlog.Message;
import io.cairnlog.Preset;
import io.cairnlog.StoreOptions;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.time.LocalTime;
import java.time.ZonedDateTime;

/** Jobs that are delayed, recurring or deduplicated, or have a TTL or a priority. */
public final class Jobs {
  private Jobs() {}

  /**
   * Runs the example.
   *
   * @param arguments the store's directory
   */
  public static void main(String[] arguments) {
    StoreOptions options = StoreOptions.builder().preset(Preset.JOBS).build();
    try (CairnStore store = CairnStore.open(Path.of(arguments[0]), options)) {
      Message.Builder ada = Message.builder("mails", "remind Ada").keys("ada");
      store.append(ada.delay(Duration.ofSeconds(90)).build());

      Instant nine = ZonedDateTime.now().plusDays(1).with(LocalTime.of(9, 0)).toInstant();
      Message.Builder bob = Message.builder("mails", "remind Bob").keys("bob");
      store.append(bob.deliverAt(nine).build());

      Message report = Message.of("reports", "weekly report");
      store.every("0 9 * * mon Europe/Berlin", "weekly", report);

      try (DelayedMessages waiting = store.delays("mails", 100)) {
        System.out.println(waiting.count() + " jobs wait");
        for (DelayedMessage job : waiting.first()) {
          System.out.println(job.message().text());
        }
      }

      long cancelled = store.cancel("mails", "bob");
      System.out.println(cancelled + " cancelled");

      for (int i = 0; i < 2; i++) {
        Message.Builder invoice = Message.builder("mails", "invoice 42").uniqueKey("invoice-42");
        AppendResult placed = store.append(invoice.build());
        System.out.println(placed.repeated() ? "repeated" : "appended");
      }

      Message.Builder code = Message.builder("mails", "code 1234");
      store.append(code.expires(Duration.ofMinutes(10)).build());

      store.createPriorityTopic("tasks", 3);
      store.append(Message.builder("tasks", "clean up").build());
      store.append(Message.builder("tasks", "call Ada back").priority(2).build());
    }
  }
}
