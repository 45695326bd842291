package io.cairnlog;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.io.RandomAccessFile;
import java.lang.ProcessBuilder.Redirect;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.function.BooleanSupplier;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.function.Executable;
import org.junit.jupiter.api.io.TempDir;

/**
 * The base class of tests. Each test has its own directory. After it, there must be no engine
 * object, future, thread, mapping or open file left.
 */
abstract class StoreTestCase {
  static final String TOPIC = "orders";

  /** The limit of each wait that must end. It only guards against a hang. */
  static final Duration LONG = Duration.ofMinutes(2);

  /** The limit of a call that something else must end first. */
  static final Duration NEVER = Duration.ofDays(1);

  /** Where a record has its system flag. */
  private static final int SYS_FLAG_INDEX = 36;

  @TempDir Path directory;

  private int waitingBefore;

  @BeforeEach
  void loadLibrary() {
    NativeLoader.load();
    waitingBefore = Completions.waiting();
  }

  @AfterEach
  void nothingIsLeft() {
    eventually(
        "handles were left: " + Native.liveObjectCount(),
        () -> {
          System.gc();
          return Native.liveObjectCount() == 0;
        });
    assertEquals(waitingBefore, Completions.waiting(), "futures were left");
    // A thread can need a moment to end.
    long deadline = System.nanoTime() + LONG.toNanos();
    List<String> left = Leftovers.of(directory);
    while (!left.isEmpty() && System.nanoTime() < deadline) {
      pause();
      left = Leftovers.of(directory);
    }
    assertEquals(List.of(), left, "the system still has something of the store");
  }

  static void eventually(String otherwise, BooleanSupplier condition) {
    long deadline = System.nanoTime() + LONG.toNanos();
    while (!condition.getAsBoolean()) {
      assertTrue(System.nanoTime() < deadline, otherwise);
      pause();
    }
  }

  private static void pause() {
    try {
      Thread.sleep(5);
    } catch (InterruptedException e) {
      throw new AssertionError(e);
    }
  }

  /** Checks that a call fails with this status and an error text. */
  static void refused(Status expected, Executable call) {
    CairnException thrown = assertThrows(CairnException.class, call, expected.name());
    assertEquals(expected, thrown.status(), thrown.getMessage());
    assertTrue(thrown.getMessage().length() > 10, thrown.getMessage());
  }

  /** Waits for a future that must complete. */
  static <T> T get(Future<T> future) throws Exception {
    return future.get(LONG.toSeconds(), TimeUnit.SECONDS);
  }

  /** Waits for a latch that must open. */
  static void await(CountDownLatch latch) throws InterruptedException {
    assertTrue(latch.await(LONG.toSeconds(), TimeUnit.SECONDS), "the latch stays closed");
  }

  /** Options for small files. With them an append does not fail because the machine is slow. */
  static StoreOptions.Builder small() {
    return StoreOptions.builder()
        .segmentSizeBytes(1 << 20)
        .syncFlushTimeoutMs(LONG.toMillis())
        .pageCacheBusyTimeoutMs(LONG.toMillis());
  }

  CairnStore openSmall() {
    return CairnStore.open(directory, small().build());
  }

  CairnStore openWithoutRecordCrc() {
    return CairnStore.open(directory, small().appendRecordCrc(false).build());
  }

  /** Stores a body that is wrongly marked as compressed, as a broker can. */
  void appendUnreadable(CairnStore withoutRecordCrc) throws IOException {
    Message unmarked = Message.builder(TOPIC, "no zstd").sysFlag(0x200).build();
    long offset = withoutRecordCrc.append(unmarked).physicalOffset();
    withoutRecordCrc.flush();
    Path path = directory.resolve("commitlog").resolve("0".repeat(20));
    try (RandomAccessFile file = new RandomAccessFile(path.toFile(), "rw")) {
      file.seek(offset + SYS_FLAG_INDEX);
      file.writeInt(0x201);
    }
  }

  static int storedSysFlag(MessageView message) {
    return ByteBuffer.wrap(message.record()).getInt(SYS_FLAG_INDEX);
  }

  static Message message(String body) {
    return Message.of(TOPIC, body.getBytes(UTF_8));
  }

  static List<String> bodies(CairnStore store) {
    List<String> bodies = new ArrayList<>();
    for (MessageView message : store.scan(store.positions().minOffset())) {
      bodies.add(message.text());
    }
    return bodies;
  }

  /** Starts a consumer that begins at the first message of {@link #TOPIC}. */
  static PushConsumer push(CairnStore store, String group, MessageListener listener) {
    return store.groups().pushConsumer(GroupTest.first(group).build(), listener);
  }

  /** The command that starts the JVM of these tests. */
  static final List<String> JAVA = List.of(System.getProperty("java.home") + "/bin/java");

  /** The same with options that make a short-lived JVM cheaper. */
  static final List<String> QUICK_JAVA =
      List.of(JAVA.get(0), "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData");

  /** Starts another JVM with the same class path. */
  static Process startJvm(
      List<String> java, Redirect errors, List<String> options, Class<?> main, String... arguments)
      throws IOException {
    List<String> command = new ArrayList<>(java);
    command.add("--enable-native-access=ALL-UNNAMED");
    command.addAll(List.of("-Xmx64m", "-cp", System.getProperty("java.class.path")));
    // Without the path, each JVM computes two digests of the library to extract it.
    if (main != NativeLoaderTest.Loader.class) {
      command.add("-Dio.cairnlog.library.path=" + System.getProperty("cairnlog.test.native"));
    }
    command.addAll(options);
    command.add(main.getName());
    command.addAll(Arrays.asList(arguments));
    return new ProcessBuilder(command).redirectError(errors).start();
  }

  /** The output and the error output of another JVM. Loggers write to the error output. */
  record Said(String output, String errors) {
    boolean contains(String part) {
      return output.contains(part);
    }

    @Override
    public String toString() {
      return output + "\n--- errors ---\n" + errors;
    }
  }

  /** Makes a JVM check the use of JNI, but allow the signal handlers of libraries. */
  static final List<String> CHECKED = List.of("-Xcheck:jni", "-XX:+AllowUserSignalHandlers");

  /** Runs another JVM for at most 5 minutes, checks its exit code, and returns its output. */
  static Said runJvm(int expectedExit, List<String> options, Class<?> main, String... arguments)
      throws IOException, InterruptedException {
    return runJvm(QUICK_JAVA, expectedExit, options, main, arguments);
  }

  /** Like the method above, with another command that starts a JVM. */
  static Said runJvm(
      List<String> java, int expectedExit, List<String> options, Class<?> main, String... arguments)
      throws IOException, InterruptedException {
    Path errors = Files.createTempFile("cairnlog-errors-", ".txt");
    try {
      Process process = startJvm(java, Redirect.to(errors.toFile()), options, main, arguments);
      process.getOutputStream().close();
      CompletableFuture<Void> watchdog =
          CompletableFuture.runAsync(
              process::destroyForcibly,
              CompletableFuture.delayedExecutor(300, TimeUnit.SECONDS));
      String output = new String(process.getInputStream().readAllBytes(), UTF_8);
      int exit = process.waitFor();
      watchdog.cancel(false);
      Said said = new Said(output, Files.readString(errors));
      assertEquals(expectedExit, exit, said.toString());
      return said;
    } finally {
      Files.delete(errors);
    }
  }
}
