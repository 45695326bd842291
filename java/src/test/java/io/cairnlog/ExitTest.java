package io.cairnlog;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CountDownLatch;
import org.junit.jupiter.api.Test;

/** The output and the stored offsets of programs that set up no logging and close no store. */
class ExitTest extends StoreTestCase {
  @Test
  void aProgramPrintsNothingOfItsOwn() throws Exception {
    Said said = runJvm(0, List.of(), Quiet.class, directory.toString());
    assertEquals("", said.errors());
  }

  @Test
  void anExceptionOfAListenerIsPrinted() throws Exception {
    String errors = runJvm(0, List.of(), Failing.class, directory.toString()).errors();
    assertTrue(errors.contains("a listener of group billing failed"), errors);
    assertTrue(errors.contains("IllegalStateException: no such customer"), errors);
  }

  @Test
  void aRunningCallOfAListenerEndsFirst() throws Exception {
    Said said = runJvm(0, List.of(), Working.class, directory.toString());
    assertEquals("done\n", said.output());
    try (CairnStore store = openSmall()) {
      assertEquals(0, GroupTest.lag(store, "billing"));
    }
  }

  @Test
  void aListenerMayEndTheProgram() throws Exception {
    Said said = runJvm(3, List.of(), Ending.class, directory.toString());
    assertEquals("", said.errors());
  }

  /** A shutdown hook closes everything, also the consumer whose listener waits for this hook. */
  @Test
  void aHookDoesNotWaitForTheListenerThatEndsTheProgram() throws Exception {
    Said said = runJvm(3, List.of(), Hooked.class, directory.toString());
    assertEquals("closed\n", said.output());
  }

  /** Has a listener that ends the program, and a hook that closes the consumer and the store. */
  static final class Hooked {
    public static void main(String[] arguments) throws InterruptedException {
      CairnStore store = CairnStore.open(Path.of(arguments[0]), small().build());
      MessageListener listener =
          deliveries -> {
            System.exit(3);
            return ConsumeStatus.SUCCESS;
          };
      PushConsumer consumer = push(store, "billing", listener);
      Runnable close =
          () -> {
            consumer.close();
            store.close();
            System.out.println("closed");
          };
      Runtime.getRuntime().addShutdownHook(new Thread(close));
      store.append(message("20 pears"));
      new CountDownLatch(1).await();
    }
  }

  @Test
  void aHookDoesNotWaitForTheCheckerThatEndsTheProgram() throws Exception {
    runJvm(3, List.of(), Checking.class, directory.toString());
  }

  /** Has a checker that ends the program, and a hook that closes the store. */
  static final class Checking {
    public static void main(String[] arguments) throws InterruptedException {
      StoreOptions often =
          small().transactionTimeoutMs(1).transactionCheckIntervalMs(1).build();
      CairnStore store = CairnStore.open(Path.of(arguments[0]), often);
      Runtime.getRuntime().addShutdownHook(new Thread(store::close));
      TransactionChecker checker =
          check -> {
            System.exit(3);
            return TransactionAnswer.COMMIT;
          };
      store.transactions().setChecker(checker);
      store.transactions().begin(message("20 pears"));
      new CountDownLatch(1).await();
    }
  }

  /** Ends while its listener is running. */
  static final class Working {
    public static void main(String[] arguments) throws InterruptedException {
      CairnStore store = CairnStore.open(Path.of(arguments[0]), small().build());
      CountDownLatch began = new CountDownLatch(1);
      MessageListener listener =
          deliveries -> {
            began.countDown();
            Thread.sleep(300);
            System.out.println("done");
            return ConsumeStatus.SUCCESS;
          };
      push(store, "billing", listener);
      store.append(message("20 pears"));
      began.await();
    }
  }

  /** Has a listener that ends the program. */
  static final class Ending {
    public static void main(String[] arguments) throws InterruptedException {
      CairnStore store = CairnStore.open(Path.of(arguments[0]), small().build());
      MessageListener listener =
          deliveries -> {
            System.exit(3);
            return ConsumeStatus.SUCCESS;
          };
      push(store, "billing", listener);
      store.append(message("20 pears"));
      new CountDownLatch(1).await();
    }
  }

  /** Closes one store, and ends while daemon threads read and append in another. */
  static final class Quiet {
    public static void main(String[] arguments) throws InterruptedException {
      CairnStore.open(Path.of(arguments[0], "closed"), small().build()).close();
      CairnStore store = CairnStore.open(Path.of(arguments[0], "open"), small().build());
      CountDownLatch busy = new CountDownLatch(3);
      work(busy, () -> store.append(message("order")));
      MessageTail tail = store.tail(TOPIC, 0, 0, Filter.all());
      work(busy, () -> tail.next(Duration.ofSeconds(1)));
      Consumer consumer = store.groups().consumer(GroupTest.first("billing").build());
      work(busy, () -> consumer.poll(32, Duration.ofSeconds(1)).forEach(consumer::acknowledge));
      busy.await();
      System.exit(0);
    }

    private static void work(CountDownLatch busy, Runnable step) {
      Thread thread =
          new Thread(
              () -> {
                step.run();
                busy.countDown();
                while (true) {
                  step.run();
                }
              });
      thread.setDaemon(true);
      thread.start();
    }
  }

  /** Keeps no reference to a push consumer, whose listener throws. */
  static final class Failing {
    public static void main(String[] arguments) {
      CairnStore store = CairnStore.open(Path.of(arguments[0]), small().build());
      store
          .groups()
          .pushConsumer(
              GroupTest.first("billing").maxReconsumeTimes(0).build(),
              deliveries -> {
                throw new IllegalStateException("no such customer");
              });
      System.gc();
      store.append(message("20 pears"));
      assertTrue(store.waitMessage("%DLQ%billing", 0, 0, LONG));
      store.close();
    }
  }
}
