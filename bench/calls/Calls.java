import io.cairnlog.CairnStore;
import io.cairnlog.Compression;
import io.cairnlog.Consumer;
import io.cairnlog.ConsumerOptions;
import io.cairnlog.Delivery;
import io.cairnlog.EncodedBatch;
import io.cairnlog.Filter;
import io.cairnlog.LogScan;
import io.cairnlog.Message;
import io.cairnlog.MessageBatch;
import io.cairnlog.MessageCursor;
import io.cairnlog.MessageTail;
import io.cairnlog.MessageView;
import io.cairnlog.ReadRequest;
import io.cairnlog.ReadableStore;
import io.cairnlog.StoreOptions;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.function.Function;
import java.util.function.IntFunction;

/** Times the calls of the Java package, as bench/suite/call_programs.py describes. */
public final class Calls {
  private static final int BATCH_MESSAGES = 100;
  private static final int POLL_MESSAGES = 32;
  private static final int STRIDE = 7919;
  private static final Duration WAIT = Duration.ofSeconds(60);

  private final ReadableStore readable;
  private final byte[][] bodies;
  private final String[] keys;
  private final boolean hasFields;
  private Consumer consumer;

  private Calls(ReadableStore readable, List<String> lines, boolean hasFields) {
    this.readable = readable;
    this.hasFields = hasFields;
    bodies = new byte[lines.size()][];
    Arrays.setAll(bodies, number -> lines.get(number).getBytes(StandardCharsets.UTF_8));
    keys = new String[lines.size()];
    Arrays.setAll(keys, number -> "key-" + number);
  }

  public static void main(String[] arguments) throws IOException {
    Path path = Path.of(arguments[0]);
    StoreOptions options = StoreOptions.builder().shared(arguments[1].equals("client")).build();
    boolean isReader = arguments[1].equals("reader");
    List<String> lines = Files.readAllLines(Path.of(arguments[2]));
    try (var store = isReader ? CairnStore.openReader(path) : CairnStore.open(path, options)) {
      Calls calls = new Calls(store, lines, arguments[3].equals("fields"));
      for (String line = IO.readln(); line != null; line = IO.readln()) {
        String[] words = line.split(" ");
        long began = System.nanoTime();
        long bytes = calls.make(words[0], Integer.parseInt(words[1]));
        long time = System.nanoTime() - began;
        IO.println(time + " " + bytes);
      }
    }
  }

  private long make(String call, int count) {
    return switch (call) {
      case "nothing" -> nothing(count);
      case "append" -> append(count, false);
      case "flush" -> append(count, true);
      case "many" -> appendLists(count, store()::appendAll);
      case "batch" -> appendLists(count, list -> store().appendBatch(EncodedBatch.of(list)));
      case "pack" -> appendLists(count, list -> store().appendPacked(list, Compression.LZ4));
      case "scan" -> scan();
      case "cursor" -> cursor();
      case "tail" -> tail(count);
      case "offset" -> find(count, this::byOffset);
      case "key" -> find(count, this::byKey);
      case "poll" -> poll(count);
      default -> throw new IllegalArgumentException("there is no call " + call);
    };
  }

  private CairnStore store() {
    return (CairnStore) readable;
  }

  private Message message(int number) {
    if (!hasFields) {
      return Message.of("written", bodies[number]);
    }
    return Message.builder("written", bodies[number])
        .tag("info")
        .keys(keys[number])
        .property("region", "north")
        .property("source", "web")
        .build();
  }

  private long nothing(int count) {
    for (int number = 0; number < count; number++) {
      readable.segmentSizeBytes();
    }
    return 0;
  }

  private long append(int count, boolean flushes) {
    for (int number = 0; number < count; number++) {
      store().append(message(number));
      if (flushes) {
        store().flush();
      }
    }
    return 0;
  }

  private long appendLists(int count, Function<List<Message>, ?> append) {
    for (int first = 0; first < count; first += BATCH_MESSAGES) {
      List<Message> list = new ArrayList<>(BATCH_MESSAGES);
      for (int number = first; number < first + BATCH_MESSAGES; number++) {
        list.add(message(number));
      }
      append.apply(list);
    }
    return 0;
  }

  private long scan() {
    long bytes = 0;
    try (LogScan scan = readable.scan()) {
      for (MessageView message : scan) {
        bytes += message.bodyBuffer().remaining();
      }
    }
    return bytes;
  }

  private long cursor() {
    long bytes = 0;
    try (MessageCursor cursor = readable.cursor()) {
      while (cursor.next()) {
        bytes += cursor.body().remaining();
      }
    }
    return bytes;
  }

  private long tail(int count) {
    long bytes = 0;
    try (MessageTail tail = readable.tail("stored", 0, 0, Filter.all())) {
      for (int number = 0; number < count; number++) {
        bytes += tail.next().bodyBuffer().remaining();
      }
    }
    return bytes;
  }

  private MessageBatch byOffset(int number) {
    return readable.read(ReadRequest.of("stored", 0, number).maxMessages(1));
  }

  private MessageBatch byKey(int number) {
    return readable.queryKey("stored", keys[number], Instant.EPOCH, Instant.MAX, 1);
  }

  private long find(int count, IntFunction<MessageBatch> search) {
    long bytes = 0;
    for (int number = 0; number < count; number++) {
      try (MessageBatch found = search.apply(number * STRIDE % bodies.length)) {
        bytes += found.get(0).bodyBuffer().remaining();
      }
    }
    return bytes;
  }

  private long poll(int count) {
    if (consumer == null) {
      var options = ConsumerOptions.builder("group").subscribe("stored").startFromFirst();
      consumer = store().groups().consumer(options.build());
    }
    long bytes = 0;
    for (int done = 0; done < count; ) {
      for (Delivery delivery : consumer.poll(POLL_MESSAGES, WAIT)) {
        bytes += delivery.message().bodyBuffer().remaining();
        delivery.acknowledge();
        done++;
      }
    }
    consumer.seek("stored", 0, 0);
    return bytes;
  }
}
