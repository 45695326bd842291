import io.cairnlog.*;
import java.nio.file.Path;

/** Lists the jobs that have failed, and retries them at once. */
public class Repair {
  public static void main(String[] arguments) {
    StoreOptions options = StoreOptions.builder().preset(Preset.JOBS).build();
    try (CairnStore store = CairnStore.open(Path.of("data"), options)) {
      for (JobInfo job : store.jobs("senders", "mails", JobSet.RETRYING)) {
        System.out.println(job.id() + " " + job.message().text() + ": " + job.error().orElse(""));
      }
      store.retryJobs("senders", "mails", JobSet.RETRYING); // when you have fixed the cause
    }
  }
}
