import io.cairnlog.*;
import java.nio.file.Path;

/** Schedules a nightly job, counts the jobs, and backs up the store. */
public class Admin {
  public static void main(String[] arguments) {
    StoreOptions options = StoreOptions.builder().preset(Preset.JOBS).build();
    try (CairnStore store = CairnStore.open(Path.of("data"), options)) {
      Message report = Message.of("mails", "reports@example.com");
      store.every("0 3 * * * Europe/Berlin", "nightly", report);

      Backlog jobs = store.groups().backlog("senders", "mails");
      System.out.printf(
          "%d ready, %d running, %d scheduled%n", jobs.ready(), jobs.running(), jobs.scheduled());
    }
    CairnStore.backup(Path.of("data"), Path.of("backup"), options); // also while it is in use
  }
}
