import io.cairnlog.*;
import java.nio.file.Path;
import java.time.Duration;

/** Works on jobs until SIGTERM or Ctrl-C, and retries failed ones with a backoff. */
public class Worker {
  public static void main(String[] arguments) {
    StoreOptions options = StoreOptions.builder().preset(Preset.JOBS).build();
    CairnStore store = CairnStore.open(Path.of("data"), options);

    ConsumerOptions senders =
        ConsumerOptions.builder("senders")
            .subscribe("mails")
            .retryDelays(Duration.ofSeconds(30), Duration.ofMinutes(5), Duration.ofHours(1))
            .maxReconsumeTimes(5)
            .build();
    MessageListener listener =
        jobs -> {
          send(jobs.get(0).message().text()); // an exception schedules a retry
          return ConsumeStatus.SUCCESS; // acknowledges the job
        };
    PushConsumer worker =
        store.groups().pushConsumer(senders, PushOptions.defaults().keepAlive(true), listener);
    Runnable stop =
        () -> {
          worker.close(); // waits for the running jobs
          store.close();
        };
    Runtime.getRuntime().addShutdownHook(new Thread(stop));
  }

  static void send(String address) {
    if (!address.contains("@")) {
      throw new IllegalArgumentException(address + " is no address");
    }
    System.out.println("sent to " + address);
  }
}
