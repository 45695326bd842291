package io.cairnlog.examples;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.cairnlog.AppendResult;
import io.cairnlog.CairnException;
import io.cairnlog.CairnStore;
import io.cairnlog.ConsumeStatus;
import io.cairnlog.Consumer;
import io.cairnlog.ConsumerOptions;
import io.cairnlog.Delivery;
import io.cairnlog.FlushMode;
import io.cairnlog.Message;
import io.cairnlog.MessageBatch;
import io.cairnlog.MessageListener;
import io.cairnlog.PushConsumer;
import io.cairnlog.Status;
import io.cairnlog.StoreOptions;
import java.io.IOException;
import java.nio.channels.FileChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.time.Duration;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;

/** Details of the Java package: failures, bodies without a copy, futures and listeners. */
public final class Details {
  private Details() {}

  /** Appends a message once, and returns when it is durable. */
  private static AppendResult appendDurably(CairnStore store, Message message) {
    try {
      return store.append(message);
    } catch (CairnException failure) {
      if (failure.status() != Status.FLUSH_TIMEOUT) {
        throw failure;
      }
      AppendResult appended = failure.appended().get(0); // it is in the log: do not append it again
      if (!store.waitDurable(appended.endOffset(), Duration.ofMinutes(1))) {
        throw failure;
      }
      return appended;
    }
  }

  /** Writes the body of a message to a file, without copying it to the heap. */
  private static void export(CairnStore store, long physicalOffset, Path target)
      throws IOException {
    try (MessageBatch batch = store.readAt(physicalOffset);
        FileChannel file =
            FileChannel.open(target, StandardOpenOption.CREATE, StandardOpenOption.WRITE)) {
      file.write(batch.get(0).bodyBuffer());
    }
  }

  private static void listen(CairnStore store) throws InterruptedException {
    ConsumerOptions billing =
        ConsumerOptions.builder("billing").subscribe("orders").startFromFirst().build();
    CountDownLatch done = new CountDownLatch(2);
    MessageListener listener =
        deliveries -> {
          done.countDown();
          return ConsumeStatus.SUCCESS;
        };
    try (PushConsumer worker = store.groups().pushConsumer(billing, listener)) {
      System.out.println("listening for " + worker.consumer().group());
      done.await(); // the threads of the listener do not keep the program alive
    }
  }

  /** Takes an interrupt as work often does. */
  private static void ship(Delivery delivery) throws InterruptedException {
    Thread.sleep(delivery.reconsumeTimes());
  }

  private static void stop(CairnStore store) throws InterruptedException {
    ConsumerOptions shipping =
        ConsumerOptions.builder("shipping").subscribe("orders").startFromFirst().build();
    Runnable worker =
        () -> {
          try (Consumer consumer = store.groups().consumer(shipping)) {
            while (true) {
              for (Delivery delivery : consumer.poll(8, Duration.ofSeconds(1))) {
                ship(delivery);
                consumer.acknowledge(delivery);
              }
            }
          } catch (InterruptedException | CancellationException stopped) {
            System.out.println("stopped"); // another consumer gets the rest at once
          }
        };
    ExecutorService workers = Executors.newFixedThreadPool(1);
    workers.submit(worker);

    workers.shutdownNow();
    workers.awaitTermination(60, TimeUnit.SECONDS); // then close the store
  }

  /**
   * Runs the example.
   *
   * @param arguments the store's directory
   * @throws Exception if something fails
   */
  public static void main(String[] arguments) throws Exception {
    Path directory = Path.of(arguments[0]);
    StoreOptions durable = StoreOptions.builder().flushMode(FlushMode.SYNC).build();
    try (CairnStore store = CairnStore.open(directory.resolve("store"), durable)) {
      Message message = Message.of("orders", "20 pears".getBytes(UTF_8));
      AppendResult appended = appendDurably(store, message);
      export(store, appended.physicalOffset(), directory.resolve("body.txt"));
      System.out.println(Files.readString(directory.resolve("body.txt")));

      CompletableFuture<Void> printed =
          store
              .appendAsync(message)
              .thenAcceptAsync(result -> System.out.println("at " + result.queueOffset()));
      printed.join(); // a failure is a CompletionException, whose cause is the CairnException

      listen(store);
      stop(store);
    }
  }
}
