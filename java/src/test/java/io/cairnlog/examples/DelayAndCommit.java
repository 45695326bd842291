package io.cairnlog.examples;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.cairnlog.CairnStore;
import io.cairnlog.Filter;
import io.cairnlog.Message;
import io.cairnlog.MessageTail;
import io.cairnlog.StoreOptions;
import io.cairnlog.Transaction;
import io.cairnlog.TransactionAnswer;
import io.cairnlog.TransactionChecker;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Optional;

/** Appends messages that consumers get after a delay, or after the commit of a transaction. */
public final class DelayAndCommit {
  private DelayAndCommit() {}

  /**
   * Runs the example.
   *
   * @param arguments the store's directory
   */
  public static void main(String[] arguments) {
    // The store asks about open transactions after 100 ms. The default is 6 seconds.
    StoreOptions options = StoreOptions.builder().set("transaction_timeout_ms", "100").build();
    try (CairnStore store = CairnStore.open(Path.of(arguments[0]), options);
        MessageTail tail = store.tail("orders", 0, 0, Filter.all())) {
      byte[] reminder = "remind me".getBytes(UTF_8);

      store.append(Message.builder("orders", reminder).delay(Duration.ofSeconds(1)).build());

      printNext(tail);
      pay(store);
      printNext(tail);
      check(store);
      printNext(tail);
    }
  }

  private static void printNext(MessageTail tail) {
    System.out.println(tail.next(Duration.ofSeconds(60)).orElseThrow().text());
  }

  /** The work that the message reports. Put your own here. */
  private static void charge() {}

  private static void pay(CairnStore store) {
    Message paid = Message.of("orders", "20 pears, paid");
    try (Transaction transaction = store.beginTransaction(paid)) {
      charge(); // if this throws, consumers never see the message
      transaction.commit(); // now they do
    }
  }

  private static boolean isPaid(Optional<String> id) {
    return id.equals(Optional.of("order-7"));
  }

  private static void check(CairnStore store) {
    byte[] body = "3 plums, paid".getBytes(UTF_8);
    Message order = Message.builder("orders", body).property("UNIQ_KEY", "order-7").build();
    store.transactions().begin(order);

    TransactionChecker checker =
        check -> isPaid(check.id()) ? TransactionAnswer.COMMIT : TransactionAnswer.UNKNOWN;
    store.transactions().setChecker(checker);
  }
}
