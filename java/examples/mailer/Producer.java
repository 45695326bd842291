import io.cairnlog.*;
import java.nio.file.Path;

/** Appends a job, and waits until it is on disk. */
public class Producer {
  public static void main(String[] arguments) {
    StoreOptions options = StoreOptions.builder().preset(Preset.JOBS).build();
    try (CairnStore store = CairnStore.open(Path.of("data"), options)) {
      store.append(Message.of("mails", "ada@example.com")); // now it survives a crash of the JVM
      store.flush(); // now it survives a power failure
    }
  }
}
