import io.cairnlog.CairnStore;
import io.cairnlog.LogScan;
import io.cairnlog.Message;
import io.cairnlog.MessageCursor;
import io.cairnlog.QueueAppender;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.function.Consumer;
import java.util.function.LongSupplier;
import java.util.stream.Collectors;

/**
 * Measures a stream of messages in Java. bench/suite/streams.py describes the program. The store
 * {@code cursor} is cairnlog with the calls that allocate nothing.
 */
public final class Stream {
  private static final String CHRONICLE = "io.cairnlog.peers.ChronicleStream";
  private static AutoCloseable opened = () -> {};

  private Stream() {}

  public static void main(String[] arguments) throws Exception {
    String store = arguments[0];
    Path path = Path.of(arguments[2]);
    int count = Integer.parseInt(arguments[3]);
    long[] times;
    switch (arguments[1]) {
      case "append":
        times = appendAll(writer(store, path), count);
        break;
      case "send":
        times = sendAll(writer(store, path), count, Long.parseLong(arguments[4]));
        break;
      case "read":
        times = readAll(reader(store, path), count);
        break;
      default:
        times = receiveAll(reader(store, path), count);
    }
    opened.close();
    System.out.println(
        Arrays.stream(times).mapToObj(Long::toString).collect(Collectors.joining("\n")));
    System.exit(0);
  }

  @SuppressWarnings("unchecked")
  private static Consumer<byte[]> writer(String name, Path path) throws Exception {
    if (name.equals("chronicle")) {
      return (Consumer<byte[]>) chronicle("writer", path);
    }
    CairnStore store = CairnStore.open(path);
    QueueAppender queue = store.queue("t", 0);
    opened = store;
    return name.equals("cursor") ? queue::appendBody : body -> queue.append(Message.of("t", body));
  }

  /** The reader gives the number of the next message, or 0 if there is none. */
  private static LongSupplier reader(String name, Path path) throws Exception {
    if (name.equals("chronicle")) {
      return (LongSupplier) chronicle("reader", path);
    }
    if (name.equals("cursor")) {
      MessageCursor cursor = CairnStore.openReader(path).cursor();
      return () -> cursor.next() ? cursor.body().getLong() : 0;
    }
    LogScan scan = CairnStore.openReader(path).scan();
    return () -> scan.hasNext() ? scan.next().bodyBuffer().getLong() : 0;
  }

  private static Object chronicle(String method, Path path) throws Exception {
    return Class.forName(CHRONICLE).getMethod(method, Path.class).invoke(null, path);
  }

  private static long[] timed(int count, Runnable step) {
    long begin = 0;
    for (int number = -(count / 4); number < count; number++) {
      begin = number == 0 ? System.nanoTime() : begin;
      step.run();
    }
    return new long[] {System.nanoTime() - begin};
  }

  private static long[] appendAll(Consumer<byte[]> writer, int count) {
    byte[] body = ByteBuffer.allocate(100).putLong(1).array();
    return timed(count, () -> writer.accept(body));
  }

  private static long[] readAll(LongSupplier reader, int count) {
    return timed(
        count,
        () -> {
          if (reader.getAsLong() != 1) {
            throw new IllegalStateException("a message is missing");
          }
        });
  }

  private static long[] sendAll(Consumer<byte[]> writer, int count, long intervalNs)
      throws Exception {
    ByteBuffer body = ByteBuffer.allocate(100);
    writer.accept(body.putLong(0, 1).array());
    System.out.println("ready");
    System.in.readAllBytes();
    long[] times = new long[count];
    long due = System.nanoTime();
    for (int number = 0; number < count; number++) {
      due += intervalNs;
      times[number] = send(writer, body, due);
    }
    return times;
  }

  private static long send(Consumer<byte[]> writer, ByteBuffer body, long due) {
    while (System.nanoTime() < due) {
      Thread.onSpinWait();
    }
    writer.accept(body.putLong(0, System.nanoTime()).array());
    return System.nanoTime() - due;
  }

  private static long[] receiveAll(LongSupplier reader, int count) {
    receive(reader);
    System.out.println("ready");
    long[] times = new long[count];
    Arrays.setAll(times, number -> receive(reader));
    return times;
  }

  private static long receive(LongSupplier reader) {
    long sent = 0;
    while (sent == 0) {
      sent = reader.getAsLong();
    }
    return System.nanoTime() - sent;
  }
}
