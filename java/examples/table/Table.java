import io.cairnlog.CairnStore;
import io.cairnlog.Message;
import io.cairnlog.MessageView;
import io.cairnlog.ScanOptions;
import io.cairnlog.StoreOptions;
import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.DataInputStream;
import java.io.DataOutputStream;
import java.io.IOException;
import java.nio.channels.FileChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.nio.file.StandardOpenOption;
import java.time.Duration;
import java.util.HashMap;
import java.util.Map;

/**
 * A table in memory with a write-ahead log, as in docs/recipes.md. Any number of threads can use
 * it, also virtual ones, and they share their syncs.
 */
public final class Table implements AutoCloseable {
  private static final Duration MAX_WAIT = Duration.ofMinutes(10);

  private final Path directory;
  private final CairnStore log;
  private final Object snapshotLock = new Object();

  /** Its lock also guards the offset. */
  private final Map<String, Long> rows = new HashMap<>();

  /** The end of the last change that the rows have. */
  private long offset;

  /** Loads the snapshot, and applies the changes after it. */
  public Table(Path directory) throws IOException {
    this.directory = directory;
    StoreOptions options =
        StoreOptions.builder().segmentSizeBytes(1 << 20).consumeQueueEnable(false).build();
    log = CairnStore.open(directory.resolve("log"), options);
    if (Files.exists(directory.resolve("snapshot"))) {
      offset = decode(Files.readAllBytes(directory.resolve("snapshot")), rows);
    }
    if (offset == 0 && log.minOffset() > 0 || offset > log.maxOffset()) {
      log.close();
      throw new IOException("the snapshot is missing, or does not belong to this log");
    }
    ScanOptions changes = ScanOptions.defaults().topic("changes").fromOffset(offset);
    for (MessageView change : log.scan(changes)) {
      decode(change.body(), rows);
      offset = change.endOffset();
    }
  }

  /** Changes rows, and returns when that is durable. */
  public void update(Map<String, Long> changes) throws IOException {
    Message message = Message.builder("changes", encode(0, changes)).build();
    long end;
    // The log and the rows get the changes in the same order.
    synchronized (rows) {
      end = log.append(message).endOffset();
      rows.putAll(changes);
      offset = end;
    }
    waitDurable(end);
  }

  /** Returns a value that no power failure can take back, or null. */
  public Long get(String key) throws IOException {
    Long value;
    long end;
    synchronized (rows) {
      value = rows.get(key);
      end = offset;
    }
    waitDurable(end);
    return value;
  }

  /** Saves the rows, and deletes the log before them. */
  public void saveSnapshot() throws IOException {
    synchronized (snapshotLock) {
      Map<String, Long> copy;
      long end;
      synchronized (rows) {
        copy = new HashMap<>(rows);
        end = offset;
      }
      // The snapshot must not be ahead of the log.
      waitDurable(end);
      Path fresh = Files.write(directory.resolve("snapshot.new"), encode(end, copy));
      sync(fresh);
      Files.move(fresh, directory.resolve("snapshot"), StandardCopyOption.ATOMIC_MOVE);
      sync(directory);
      log.removeBefore(end);
    }
  }

  @Override
  public void close() {
    log.close();
  }

  private void waitDurable(long end) throws IOException {
    if (!log.waitDurable(end, MAX_WAIT)) {
      throw new IOException("the log was not synced in time");
    }
  }

  private static void sync(Path path) throws IOException {
    try (FileChannel file = FileChannel.open(path, StandardOpenOption.READ)) {
      file.force(true);
    }
  }

  private static byte[] encode(long offset, Map<String, Long> rows) throws IOException {
    ByteArrayOutputStream bytes = new ByteArrayOutputStream();
    DataOutputStream output = new DataOutputStream(bytes);
    output.writeLong(offset);
    for (Map.Entry<String, Long> row : rows.entrySet()) {
      output.writeUTF(row.getKey());
      output.writeLong(row.getValue());
    }
    return bytes.toByteArray();
  }

  /** Adds the rows to a map, and returns the offset. */
  private static long decode(byte[] bytes, Map<String, Long> rows) throws IOException {
    DataInputStream input = new DataInputStream(new ByteArrayInputStream(bytes));
    long offset = input.readLong();
    while (input.available() > 0) {
      rows.put(input.readUTF(), input.readLong());
    }
    return offset;
  }
}
