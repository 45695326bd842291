import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Path;
import java.util.Map;

/** Uses a table from virtual threads, for test_write_ahead_log.py. */
public final class TableLoad {
  private TableLoad() {}

  public static void main(String[] arguments) throws IOException {
    Table table = new Table(Path.of(arguments[0]));
    int threads = Integer.parseInt(arguments[1]);
    for (int thread = 0; thread < threads; thread++) {
      System.out.println(value(table, "a" + thread) + " " + value(table, "b" + thread));
    }
    for (int thread = 0; thread < threads; thread++) {
      int own = thread;
      Thread.startVirtualThread(() -> update(table, own));
    }
    while (true) {
      table.saveSnapshot();
    }
  }

  private static long value(Table table, String key) throws IOException {
    Long value = table.get(key);
    return value == null ? 0 : value;
  }

  private static void update(Table table, int thread) {
    try {
      for (long number = value(table, "a" + thread) + 1; ; number++) {
        table.update(Map.of("a" + thread, number, "b" + thread, number, "x".repeat(2000), number));
        System.out.println(thread + " " + number);
      }
    } catch (IOException failure) {
      throw new UncheckedIOException(failure);
    }
  }
}
