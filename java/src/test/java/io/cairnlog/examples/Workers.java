package io.cairnlog.examples;

import io.cairnlog.Backlog;
import io.cairnlog.CairnStore;
import io.cairnlog.Consumer;
import io.cairnlog.ConsumerOptions;
import io.cairnlog.Delivery;
import io.cairnlog.Message;
import io.cairnlog.Preset;
import io.cairnlog.StoreOptions;
import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;

/** A job queue: appends a job, works on it, and prints the counts. */
public final class Workers {
  /** A real worker runs until its program ends. This one stops after its first job. */
  private static boolean stopping;

  private Workers() {}

  /**
   * Runs the example.
   *
   * @param arguments the store's directory
   */
  public static void main(String[] arguments) {
    Path directory = Path.of(arguments[0]);

    StoreOptions options = StoreOptions.builder().preset(Preset.JOBS).build();
    try (CairnStore store = CairnStore.open(directory, options)) {
      store.append(Message.of("mails", "{\"order\": 42}"));

      ConsumerOptions senders = ConsumerOptions.builder("senders").subscribe("mails").build();
      try (Consumer worker = store.groups().consumer(senders)) { // in any number of processes
        while (!stopping) {
          for (Delivery job : worker.poll(1, Duration.ofSeconds(1))) {
            try {
              send(job.message().text());
              worker.acknowledge(job);
            } catch (IOException failure) {
              worker.retryLater(job);
            }
          }
        }
      }

      Backlog jobs = store.groups().backlog("senders", "mails");
      System.out.printf(
          "%d ready, %d running, %d scheduled, %d dead%n",
          jobs.ready(), jobs.running(), jobs.scheduled(), jobs.dead());
    }
  }

  private static void send(String mail) throws IOException {
    stopping = true;
    System.out.println("sent: " + mail);
  }
}
