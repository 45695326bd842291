import io.cairnlog.CairnException;
import io.cairnlog.CairnStore;
import io.cairnlog.Filter;
import io.cairnlog.LogScan;
import io.cairnlog.MessageCursor;
import io.cairnlog.MessageView;
import io.cairnlog.OnDamage;
import io.cairnlog.ScanOptions;
import io.cairnlog.SkippedRange;
import io.cairnlog.StoreReader;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.time.Instant;
import java.util.List;
import java.util.Scanner;

/**
 * Runs the scans of test_scans.py. The arguments are iterator, stream or cursor, and the store.
 * Streams run on a virtual thread.
 */
public final class Scan {
  private static final StringBuilder OUTPUT = new StringBuilder();

  private Scan() {}

  public static void main(String[] arguments) throws InterruptedException {
    Thread.Builder kind = arguments[0].equals("stream") ? Thread.ofVirtual() : Thread.ofPlatform();
    kind.start(() -> run(arguments)).join();
  }

  private static void run(String[] arguments) {
    try (StoreReader reader = CairnStore.openReader(Path.of(arguments[1]));
        Scanner input = new Scanner(System.in, StandardCharsets.UTF_8)) {
      while (input.hasNextLine()) {
        String[] words = input.nextLine().split(" ");
        try {
          scan(arguments[0], reader, optionsOf(words), Long.parseLong(words[8]));
        } catch (CairnException failure) {
          OUTPUT.append("error ").append(failure.status()).append('\n');
        }
      }
    }
    System.out.print(OUTPUT);
  }

  private static ScanOptions optionsOf(String[] words) {
    ScanOptions options =
        ScanOptions.defaults()
            .reverse(words[4].equals("1"))
            .durable(words[5].equals("1"))
            .onDamage(words[6].equals("1") ? OnDamage.SKIP : OnDamage.FAIL);
    options = words[7].equals("-") ? options : options.unpack(words[7].equals("1"));
    options = words[0].equals("-") ? options : options.fromOffset(Long.parseLong(words[0]));
    options = words[1].equals("-") ? options : options.until(Long.parseLong(words[1]));
    options = words[2].equals("-") ? options : options.topic(words[2]);
    options = words[3].equals("-") ? options : options.filter(Filter.tags(words[3]));
    options = words[9].equals("-") ? options : options.key(words[9]);
    options = words[10].equals("-") ? options : options.fromTime(timeOf(words[10]));
    return words[11].equals("-") ? options : options.untilTime(timeOf(words[11]));
  }

  private static Instant timeOf(String word) {
    return Instant.ofEpochMilli(Long.parseLong(word)).plusNanos(999_000);
  }

  private static void scan(String way, StoreReader reader, ScanOptions options, long count) {
    if (way.equals("cursor")) {
      try (MessageCursor cursor = reader.cursor(options)) {
        for (long taken = 0; taken < count && cursor.next(); taken++) {
          printMessage(cursor.physicalOffset(), cursor.body());
        }
        printEnd(cursor.skipped(), cursor.offset());
      }
      return;
    }
    LogScan scan = reader.scan(options);
    if (way.equals("stream")) {
      scan.stream().limit(count).forEach(Scan::printMessage);
    } else {
      for (long taken = 0; taken < count && scan.hasNext(); taken++) {
        printMessage(scan.next());
      }
    }
    printEnd(scan.skipped(), scan.offset());
  }

  private static void printMessage(MessageView message) {
    printMessage(message.physicalOffset(), message.bodyBuffer());
  }

  private static void printMessage(long physicalOffset, ByteBuffer body) {
    OUTPUT.append("message " + physicalOffset + " " + body.remaining() + " ");
  }

  private static void printEnd(List<SkippedRange> skipped, long offset) {
    for (SkippedRange range : skipped) {
      OUTPUT.append("skipped " + range.beginOffset() + " " + range.endOffset() + " ");
    }
    OUTPUT.append("offset ").append(offset).append('\n');
  }
}
