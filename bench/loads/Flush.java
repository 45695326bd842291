import io.cairnlog.CairnStore;
import io.cairnlog.FlushMode;
import io.cairnlog.Message;
import io.cairnlog.StoreOptions;
import java.io.IOException;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.HashMap;
import java.util.Map;
import java.util.Random;
import java.util.concurrent.FutureTask;
import java.util.stream.LongStream;

/** Appends and flushes on one thread. bench/suite/loads.py describes arguments and output. */
public final class Flush {
  private static final int EARLIER_MESSAGES = 500;
  private static final int EARLIER_SIZE = 64_000;
  private static final String TOPIC = "t0";

  private Flush() {}

  public static void main(String[] arguments) throws Exception {
    Map<String, String> settings = new HashMap<>();
    for (String word : Arrays.copyOfRange(arguments, 1, arguments.length)) {
      String[] nameAndValue = word.split("=", 2);
      settings.put(nameAndValue[0], nameAndValue[1]);
    }
    FutureTask<long[]> task = new FutureTask<>(() -> measure(Path.of(arguments[0]), settings));
    // The benchmark pins the thread with this name.
    new Thread(task, "measuring").start();
    long[] latencies = task.get();
    Arrays.sort(latencies);
    double seconds = Arrays.stream(latencies).sum() / 1e9;
    double p99Us = latencies[(int) (latencies.length * 0.99)] / 1e3;
    System.out.printf(
        "{\"messages\": %s, \"seconds\": %s, \"p99_us\": %s}%n", latencies.length, seconds, p99Us);
  }

  private static long[] measure(Path path, Map<String, String> settings) throws IOException {
    boolean isSync = settings.get("options").equals("flush_mode=sync");
    StoreOptions.Builder options = StoreOptions.builder();
    if (isSync) {
      options.flushMode(FlushMode.SYNC);
    }
    byte[] body = randomBytes(Integer.parseInt(settings.get("size")));
    byte[] earlierBody = randomBytes(EARLIER_SIZE);
    try (CairnStore store = CairnStore.open(path, options.build())) {
      for (int count = 0; count < EARLIER_MESSAGES; count++) {
        store.append(Message.of(TOPIC, earlierBody));
      }
      store.flush();
      run(store, body, Double.parseDouble(settings.get("warm_up_seconds")), !isSync);
      pauseAt("ready");
      long[] latencies = run(store, body, Double.parseDouble(settings.get("seconds")), !isSync);
      pauseAt("done");
      return latencies;
    }
  }

  /** Returns the nanoseconds that each message took. */
  private static long[] run(CairnStore store, byte[] body, double seconds, boolean flushes) {
    LongStream.Builder latencies = LongStream.builder();
    long start = System.nanoTime();
    long previous = start;
    while (previous - start < seconds * 1e9) {
      store.append(Message.of(TOPIC, body));
      if (flushes) {
        store.flush();
      }
      long now = System.nanoTime();
      latencies.add(now - previous);
      previous = now;
    }
    return latencies.build().toArray();
  }

  private static byte[] randomBytes(int size) {
    byte[] bytes = new byte[size];
    new Random().nextBytes(bytes);
    return bytes;
  }

  private static void pauseAt(String step) throws IOException {
    System.out.println(step);
    System.in.read();
  }
}
