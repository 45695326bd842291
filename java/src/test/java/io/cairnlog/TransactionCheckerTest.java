package io.cairnlog;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentSkipListSet;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.logging.LogRecord;
import org.junit.jupiter.api.Test;

/** Checks of open transactions: answers, failures, and closing the store during a check. */
class TransactionCheckerTest extends StoreTestCase {
  /** Opens a store that asks after 20 ms, and at most three times. */
  private CairnStore openChecked() {
    StoreOptions.Builder options = small();
    options.set("transaction_timeout_ms", "20");
    options.set("transaction_check_interval_ms", "20");
    options.set("transaction_check_max", "3");
    return CairnStore.open(directory, options.build());
  }

  private static long begin(CairnStore store, String body) {
    Message message =
        Message.builder(TOPIC, body.getBytes(UTF_8))
            .queueId(2)
            .property("UNIQ_KEY", "id-7")
            .build();
    return store.transactions().begin(message).physicalOffset();
  }

  private static String body(TransactionCheck check) {
    return check.message().text();
  }

  /** Returns the bodies of a queue, when it has at least {@code count} messages. */
  private static List<String> bodies(CairnStore store, String topic, int queue, int count) {
    assertTrue(count == 0 || store.waitMessage(topic, queue, count - 1, LONG));
    List<String> bodies = new ArrayList<>();
    try (MessageBatch batch = store.read(ReadRequest.of(topic, queue, 0))) {
      batch.messages().forEach(message -> bodies.add(message.text()));
    }
    return bodies;
  }

  @Test
  void answersAreFollowed() {
    ConcurrentSkipListSet<String> asked = new ConcurrentSkipListSet<>();
    try (CairnStore store = openChecked()) {
      Transactions transactions = store.transactions();
      TransactionChecker checker =
          check -> {
            asked.add(body(check) + check.times());
            boolean asMeant =
                check.topic().equals(TOPIC)
                    && check.queueId() == 2
                    && check.id().equals(Optional.of("id-7"))
                    && transactions.open().contains(check.halfOffset());
            if (!asMeant) {
              return TransactionAnswer.UNKNOWN;
            }
            return switch (body(check)) {
              case "commit" -> TransactionAnswer.COMMIT;
              case "rollback" -> TransactionAnswer.ROLLBACK;
              case "later" ->
                  check.times() == 2 ? TransactionAnswer.COMMIT : TransactionAnswer.UNKNOWN;
              default -> TransactionAnswer.UNKNOWN;
            };
          };
      for (String body : List.of("commit", "rollback", "later")) {
        begin(store, body);
      }
      transactions.setChecker(checker);
      assertEquals(List.of("commit", "later"), bodies(store, TOPIC, 2, 2));
      // A transaction ends shortly after its message can be read.
      eventually("a transaction stays open", () -> transactions.open().isEmpty());
    }
    assertEquals(List.of("commit1", "later1", "later2", "rollback1"), List.copyOf(asked));
  }

  @Test
  void whatFailsIsNotKnown() {
    AtomicInteger asked = new AtomicInteger();
    LogCatcher log = new LogCatcher();
    try (log;
        CairnStore store = openChecked()) {
      begin(store, "one");
      store
          .transactions()
          .setChecker(
              check -> {
                switch (asked.incrementAndGet()) {
                  case 1:
                    throw new IllegalStateException("no database");
                  case 2:
                    Thread.currentThread().interrupt();
                    return null;
                  default:
                    return TransactionAnswer.COMMIT;
                }
              });
      assertEquals(List.of("one"), bodies(store, TOPIC, 2, 1));
    }
    List<Class<?>> thrown = new ArrayList<>();
    for (LogRecord failure : log.failures()) {
      assertTrue(failure.getMessage().contains("TransactionCheck(" + TOPIC + ", halfOffset="));
      thrown.add(failure.getThrown().getClass());
    }
    assertEquals(List.of(IllegalStateException.class, NullPointerException.class), thrown);
    assertEquals(3, asked.get());
  }

  /** A stop is no answer: it may come more often than the store asks. */
  @Test
  void stoppedChecksDoNotCount() {
    List<Integer> times = new ArrayList<>();
    try (CairnStore store = openChecked()) {
      begin(store, "one");
      store
          .transactions()
          .setChecker(
              check -> {
                times.add(check.times());
                if (times.size() <= 4) {
                  throw new IllegalStateException(new InterruptedException("shutdownNow"));
                }
                return TransactionAnswer.COMMIT;
              });
      assertEquals(List.of("one"), bodies(store, TOPIC, 2, 1));
    }
    assertEquals(List.of(1, 1, 1, 1, 1), times);
  }

  @Test
  void theCheckerMayUseTheStoreButNotCloseIt() throws Exception {
    CompletableFuture<CairnException> refused = new CompletableFuture<>();
    try (CairnStore store = openChecked()) {
      Runnable close = store::close;
      store
          .transactions()
          .setChecker(
              check -> {
                store.append(Message.of("told", check.id().orElseThrow().getBytes(UTF_8)));
                store.flush();
                try {
                  close.run();
                } catch (CairnException failure) {
                  refused.complete(failure);
                }
                // The checker commits the transaction itself. Its answer then has no effect.
                store.transactions().commit(check.halfOffset());
                return TransactionAnswer.ROLLBACK;
              });
      begin(store, "own");
      assertEquals(List.of("own"), bodies(store, TOPIC, 2, 1));
      assertEquals(List.of("id-7"), bodies(store, "told", 0, 1));
      CairnException failure = get(refused);
      assertEquals(Status.INVALID_ARGUMENT, failure.status());
      assertTrue(failure.getMessage().contains("wait for itself"), failure.getMessage());
      assertFalse(store.isClosed());
    }
  }

  @Test
  void closingWaitsForACheck() throws Exception {
    CountDownLatch isAsked = new CountDownLatch(1);
    CountDownLatch mayAnswer = new CountDownLatch(1);
    CairnStore store = openChecked();
    begin(store, "late");
    store
        .transactions()
        .setChecker(
            check -> {
              isAsked.countDown();
              mayAnswer.await();
              return TransactionAnswer.COMMIT;
            });
    await(isAsked);
    CompletableFuture<Void> closing = CompletableFuture.runAsync(store::close);
    eventually("closing does not begin", store::isClosed);
    assertThrows(TimeoutException.class, () -> closing.get(200, TimeUnit.MILLISECONDS));
    mayAnswer.countDown();
    get(closing);
    // The answer was too late, so the transaction is still open.
    try (CairnStore again = openSmall()) {
      assertEquals(1, again.transactions().open().size());
    }
  }

  @Test
  void anotherTakesThePlace() {
    CairnStore store = openChecked();
    Transactions transactions = store.transactions();
    AtomicInteger former = new AtomicInteger();
    assertThrows(NullPointerException.class, () -> transactions.setChecker(null));
    transactions.setChecker(
        check -> {
          former.incrementAndGet();
          return TransactionAnswer.ROLLBACK;
        });
    transactions.setChecker(check -> TransactionAnswer.COMMIT);
    // The thread of the first checker ends.
    eventually("one thread asks", () -> checkingThreads() == 1);
    begin(store, "one");
    assertEquals(List.of("one"), bodies(store, TOPIC, 2, 1));
    assertEquals(0, former.get());
    store.close();
    eventually("no thread asks", () -> checkingThreads() == 0);
    assertThrows(
        StoreClosedException.class,
        () -> transactions.setChecker(check -> TransactionAnswer.COMMIT));
    assertEquals(0, checkingThreads());
  }

  private static long checkingThreads() {
    return Thread.getAllStackTraces().keySet().stream()
        .filter(thread -> thread.getName().equals("cairnlog-check-transactions"))
        .count();
  }
}
