package io.cairnlog;

import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.lang.ref.Reference;
import java.nio.ByteBuffer;
import java.nio.MappedByteBuffer;
import java.nio.channels.FileChannel;
import java.nio.channels.FileChannel.MapMode;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.Test;

/**
 * If another program shortens a mapped log file, the JVM must live, and its own signal handler must
 * still work. This also holds with libjsig, which puts the JVM's handler before all others.
 */
class ShortenedFileTest extends StoreTestCase {
  @Test
  void theJvmLives() throws Exception {
    survives(List.of(), "");
  }

  @Test
  void theJvmLivesUnderCheckJni() throws Exception {
    survives(List.of("-Xcheck:jni"), "");
  }

  @Test
  @NeedsLinux("LD_PRELOAD")
  void theJvmLivesWithSignalChaining() throws Exception {
    Path chaining = Path.of(System.getProperty("java.home"), "lib", "libjsig.so");
    assertTrue(Files.exists(chaining), chaining + " belongs to every JDK");
    survives(List.of(), chaining.toString());
  }

  private void survives(List<String> options, String preload) throws Exception {
    List<String> java = new ArrayList<>(List.of("env", "LD_PRELOAD=" + preload));
    java.addAll(JAVA);
    List<String> all = new ArrayList<>(options);
    all.add("-XX:ErrorFile=" + directory.resolve("died.log"));
    Said said = runJvm(java, 0, all, Shortening.class, directory.toString());
    assertTrue(said.contains("alive"), said.toString());
  }

  /** The program of the other JVM. */
  static final class Shortening {
    public static void main(String[] arguments) throws IOException {
      Path path = Path.of(arguments[0], "store");
      StoreOptions options = StoreOptions.builder().segmentSizeBytes(1 << 16).build();
      CairnStore store = CairnStore.open(path, options);
      long last = 0;
      byte[] body = new byte[1000];
      java.util.Arrays.fill(body, (byte) 'x');
      for (int i = 0; i < 30; i++) {
        last = store.append(Message.of(TOPIC, body)).physicalOffset();
      }
      // Otherwise the periodic flush could be the first to notice the shortened file.
      store.flush();
      MessageBatch batch = store.readAt(last);
      MessageView view = batch.get(0);
      ByteBuffer buffer = view.bodyBuffer();
      // Repeat this until the JVM has compiled the loop.
      for (int i = 0; i < 20_000; i++) {
        check(sum(buffer) == 1000L * 'x', "the body");
      }
      Path file = path.resolve("commitlog").resolve("0".repeat(20));
      shorten(file);
      try {
        check(sum(buffer) == 0, "a shortened body");
        byte[] copy = new byte[1000];
        buffer.duplicate().get(copy);
        check(java.util.Arrays.equals(copy, new byte[1000]), "a copy of a shortened body");
      } catch (InternalError error) {
        // With libjsig, the JVM's handler gets the signal first. It throws this error, as for
        // Java's own buffers.
        check(!System.getenv("LD_PRELOAD").isEmpty(), error.toString());
      }
      Reference.reachabilityFence(buffer);
      long gone = last;
      fails(Status.WRONG_FILE_SIZE, () -> store.readAt(gone));
      fails(Status.WRONG_FILE_SIZE, () -> store.append(Message.of(TOPIC, body)));
      fails(Status.FENCED, () -> store.append(Message.of(TOPIC, body)));
      check(store.failure().orElseThrow().status() == Status.WRONG_FILE_SIZE, "the failure");
      check(store.metrics().fenced(), "the metric");
      theJvmsOwnHandlerWorks(Path.of(arguments[0], "own"));
      System.out.println("alive");
      System.out.flush();
      Runtime.getRuntime().halt(0);
    }

    private static long sum(ByteBuffer buffer) {
      long sum = 0;
      for (int i = 0; i < buffer.limit(); i++) {
        sum += buffer.get(i);
      }
      return sum;
    }

    private static void shorten(Path file) throws IOException {
      try (FileChannel channel = FileChannel.open(file, StandardOpenOption.WRITE)) {
        // The file keeps whole pages, which have 16 KiB on some systems.
        channel.truncate(16384);
      }
    }

    /** Shortens a file that Java has mapped. The JVM must turn the signal into an error. */
    private static void theJvmsOwnHandlerWorks(Path file) throws IOException {
      Files.write(file, new byte[1 << 16]);
      MappedByteBuffer mapped;
      try (FileChannel channel = FileChannel.open(file, StandardOpenOption.READ)) {
        mapped = channel.map(MapMode.READ_ONLY, 0, 1 << 16);
      }
      shorten(file);
      try {
        mapped.get(1 << 15);
        // After an access in compiled code, the JVM throws the error only when the thread next
        // calls it. Further accesses may never do that. An array of arrays does.
        Reference.reachabilityFence(new byte[1][1]);
      } catch (InternalError error) {
        return;
      }
      throw new AssertionError("the JVM read what is not there");
    }

    private static void fails(Status status, Runnable call) {
      try {
        call.run();
      } catch (CairnException error) {
        check(error.status() == status, error.toString());
        return;
      }
      throw new AssertionError("not " + status);
    }

    private static void check(boolean holds, String what) {
      if (!holds) {
        throw new AssertionError(what);
      }
    }
  }
}
