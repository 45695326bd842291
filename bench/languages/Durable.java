import io.cairnlog.CairnStore;
import io.cairnlog.FlushMode;
import io.cairnlog.Message;
import io.cairnlog.QueueAppender;
import io.cairnlog.StoreOptions;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.LongAdder;

/**
 * Measures durable appends of many threads. Each thread has its own queue, and a body has 1 KiB.
 *
 * <p>The arguments are DIRECTORY THREADS SECONDS. Prints the messages a second, after a warm-up.
 */
public final class Durable {
  /** The virtual machine compiles the appends in this time. */
  private static final long WARM_UP_MS = 1500;

  private static final LongAdder APPENDED = new LongAdder();
  private static volatile boolean isOver;

  private Durable() {}

  public static void main(String[] arguments) throws Exception {
    StoreOptions options = StoreOptions.builder().flushMode(FlushMode.SYNC).build();
    ExecutorService threads = Executors.newCachedThreadPool();
    try (CairnStore store = CairnStore.open(Path.of(arguments[0]), options)) {
      List<Future<?>> running = new ArrayList<>();
      for (int number = 0; number < Integer.parseInt(arguments[1]); number++) {
        QueueAppender queue = store.queue("bench", number);
        running.add(threads.submit(() -> append(queue)));
      }
      Thread.sleep(WARM_UP_MS);
      long started = System.nanoTime();
      long before = APPENDED.sum();
      Thread.sleep((long) (Double.parseDouble(arguments[2]) * 1000));
      double seconds = (System.nanoTime() - started) / 1e9;
      System.out.println(Math.round((APPENDED.sum() - before) / seconds));
      isOver = true;
      for (Future<?> thread : running) {
        thread.get();
      }
    } finally {
      threads.shutdown();
    }
  }

  private static void append(QueueAppender queue) {
    Message message = Message.of("bench", new byte[1024]);
    try (queue) {
      while (!isOver) {
        queue.append(message);
        APPENDED.increment();
      }
    }
  }
}
