package io.cairnlog.examples;

import io.cairnlog.CairnStore;
import io.cairnlog.ConsumeStatus;
import io.cairnlog.ConsumerOptions;
import io.cairnlog.Message;
import io.cairnlog.Preset;
import io.cairnlog.StoreOptions;
import java.nio.file.Path;
import java.time.Duration;
import java.util.concurrent.CountDownLatch;

/** Appends a job, makes it durable, and runs a worker with retries until the job is done. */
public final class FirstJob {
  private static final CountDownLatch SENT = new CountDownLatch(1);

  private FirstJob() {}

  private static void send(String address) {
    System.out.println("sent to " + address);
    SENT.countDown();
  }

  /** A service would wait for its signal to stop. */
  private static void awaitShutdown() throws InterruptedException {
    SENT.await();
  }

  /**
   * Runs the example.
   *
   * @param arguments the store's directory
   * @throws InterruptedException if the thread is interrupted while the worker runs
   */
  public static void main(String[] arguments) throws InterruptedException {
    Path directory = Path.of(arguments[0]);

    StoreOptions options = StoreOptions.builder().preset(Preset.JOBS).build();
    try (CairnStore store = CairnStore.open(directory, options)) {
      store.append(Message.of("mails", "ada@example.com")); // a job
      store.flush(); // now it is on disk

      // Its worker, in any number of processes.
      ConsumerOptions senders = ConsumerOptions.builder("senders").subscribe("mails")
          .retryDelays(Duration.ofSeconds(30), Duration.ofMinutes(5), Duration.ofHours(1)).build();
      store.groups().pushConsumer(senders, jobs -> {
        send(jobs.get(0).message().text()); // an exception schedules a retry
        return ConsumeStatus.SUCCESS;
      });
      awaitShutdown(); // your own wait; closing the store then lets running jobs finish
    }
  }
}
