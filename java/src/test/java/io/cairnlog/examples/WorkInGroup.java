package io.cairnlog.examples;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.cairnlog.CairnStore;
import io.cairnlog.ConsumeOrder;
import io.cairnlog.ConsumeStatus;
import io.cairnlog.Consumer;
import io.cairnlog.ConsumerOptions;
import io.cairnlog.Delivery;
import io.cairnlog.GroupProgress;
import io.cairnlog.Message;
import io.cairnlog.MessageListener;
import io.cairnlog.PushConsumer;
import io.cairnlog.StoreOptions;
import java.nio.file.Path;
import java.time.Duration;
import java.util.concurrent.CountDownLatch;

/** Processes the messages of a topic in groups: by polling, with a listener, and in order. */
public final class WorkInGroup {
  private static boolean refused;
  private static int charged;

  private WorkInGroup() {}

  /**
   * Runs the example.
   *
   * @param arguments the store's directory
   * @throws InterruptedException never
   */
  public static void main(String[] arguments) throws InterruptedException {
    // Retries have no delay here. By default the first retry is due after 10 seconds.
    StoreOptions options = StoreOptions.builder().messageDelayLevel("0s 0s 0s").build();
    try (CairnStore store = CairnStore.open(Path.of(arguments[0]), options)) {
      for (String order : new String[] {"20 pears", "3 plums", "1 fig"}) {
        store.append(Message.of("orders", order.getBytes(UTF_8)));
      }
      work(store);
      listen(store);
      workInOrder(store);
    }
  }

  /** Returns false after all three orders are charged. */
  private static boolean running() {
    return charged < 3;
  }

  /** Fails once, for the last order. */
  private static boolean charge(byte[] order) {
    if (charged == 2 && !refused) {
      refused = true;
      return false;
    }
    System.out.println("charged: " + new String(order, UTF_8));
    charged++;
    return true;
  }

  private static void work(CairnStore store) {
    ConsumerOptions options = ConsumerOptions.builder("billing").subscribe("orders").build();
    try (Consumer consumer = store.groups().consumer(options)) {
      while (running()) { // or until shutdownNow: then poll throws
        for (Delivery delivery : consumer.poll(1, Duration.ofSeconds(1))) {
          if (charge(delivery.message().body())) {
            consumer.acknowledge(delivery);
          } else {
            consumer.retryLater(delivery);
          }
        }
      }
    }
    long waiting = store.groups().progress("billing").stream().mapToLong(GroupProgress::lag).sum();
    System.out.println("waiting: " + waiting);
  }

  private static void listen(CairnStore store) throws InterruptedException {
    CountDownLatch shipped = new CountDownLatch(3);
    ConsumerOptions options =
        ConsumerOptions.builder("shipping").subscribe("orders").startFromFirst().build();

    MessageListener ship =
        deliveries -> {
          shipped.countDown();
          return ConsumeStatus.SUCCESS; // or RETRY_LATER
        };
    PushConsumer shipping = store.groups().pushConsumer(options, ship);

    shipped.await();
    shipping.close(); // waits for the calls that are running
  }

  private static void workInOrder(CairnStore store) {
    ConsumerOptions options =
        ConsumerOptions.builder("accounting")
            .subscribe("orders")
            .startFromFirst()
            .order(ConsumeOrder.ORDERLY)
            .build();
    try (Consumer consumer = store.groups().consumer(options)) {
      for (int number = 0; number < 3; number++) {
        for (Delivery delivery : consumer.poll(1, Duration.ofSeconds(60))) {
          System.out.println("booked: " + new String(delivery.message().body(), UTF_8));
          consumer.acknowledge(delivery);
        }
      }
    }
  }
}
