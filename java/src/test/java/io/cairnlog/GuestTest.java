package io.cairnlog;

import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.io.InputStream;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.net.URL;
import java.net.URLClassLoader;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.ZoneId;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.LinkedList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Semaphore;
import java.util.concurrent.locks.LockSupport;
import org.junit.jupiter.api.Test;

/** What a server expects of a library: bounded resources, and its own settings respected. */
class GuestTest extends StoreTestCase {
  /** Many threads append and stay alive. Then the program needs most of the direct memory. */
  static final class Appending {
    public static void main(String[] arguments) throws Exception {
      CairnStore store = CairnStore.open(Path.of(arguments[0]), small().build());
      Message job = Message.of(TOPIC, new byte[40_000]);
      Semaphore appended = new Semaphore(0);
      for (int number = 0; number < 300; number++) {
        Runnable work =
            () -> {
              store.append(job);
              appended.release();
              new Semaphore(0).acquireUninterruptibly();
            };
        Thread thread = new Thread(work);
        thread.setDaemon(true);
        thread.start();
        appended.acquire();
      }
      store.appendAll(Collections.nCopies(300, job));
      System.out.println(ByteBuffer.allocateDirect(8 << 20).capacity());
    }
  }

  @Test
  void appendsNeedLittleDirectMemory() throws Exception {
    List<String> limit = List.of("-XX:MaxDirectMemorySize=10M", "-XX:+DisableExplicitGC");
    assertEquals("8388608\n", runJvm(0, limit, Appending.class, "" + directory).output());
  }

  /** The test keeps the messages, so the garbage collector cannot be what frees their file. */
  @Test
  @NeedsLinux("/proc")
  void messagesOutliveTheirFileWithoutItsDiskSpace() {
    byte[] body = new byte[400_000];
    body[7] = 7;
    try (CairnStore store = openSmall();
        Consumer consumer = store.groups().consumer(GroupTest.first("g").build())) {
      String id = store.append(Message.of(TOPIC, body)).offsetMessageId();
      Delivery job = consumer.poll(1, LONG).get(0);
      MessageView scanned = store.scan().next();
      MessageBatch batch = store.readAt(0);
      store.appendAll(Collections.nCopies(5, Message.of("other", body)));
      assertTrue(consumer.acknowledge(job));
      assertTrue(store.waitDispatched(store.maxOffset(), LONG));
      assertEquals(2, store.removeBefore(store.maxOffset()).files());
      eventually("a deleted file is mapped", () -> !hasDeletedFile());

      for (MessageView message : List.of(job.message(), scanned, batch.get(0))) {
        assertArrayEquals(body, message.body());
        assertArrayEquals(body, message.content());
        assertEquals(ByteBuffer.wrap(body), message.bodyBuffer());
      }
      assertEquals(id, job.id());
      assertFalse(consumer.acknowledge(job) || job.giveUp() || job.extend(LONG));
      assertFalse(batch.isClosed());
      batch.close();
      refused(Status.STORE_CLOSED, batch.get(0)::body);
    }
  }

  private boolean hasDeletedFile() {
    try {
      return Files.readAllLines(Path.of("/proc/self/maps")).stream()
          .anyMatch(line -> line.contains(directory + "/commitlog") && line.endsWith("(deleted)"));
    } catch (IOException e) {
      throw new AssertionError(e);
    }
  }

  static final class Scheduling {
    public static void main(String[] arguments) {
      try (CairnStore store = CairnStore.open(Path.of(arguments[0]), small().build())) {
        store.every("0 3 * * *", "nightly", message("x"));
        System.out.println(scheduleOf(store));
      }
    }
  }

  private static String scheduleOf(CairnStore store) {
    try (DelayedMessages waiting = store.delays(1)) {
      return waiting.first().get(0).every().orElseThrow();
    }
  }

  @Test
  void aScheduleHasTheZoneOfTheVirtualMachine() throws Exception {
    List<String> tokyo = List.of("-Duser.timezone=Asia/Tokyo");
    Said said = runJvm(0, tokyo, Scheduling.class, "" + directory);
    assertEquals("0 3 * * * Asia/Tokyo\n", said.output());
    Map<String, String> names =
        Map.of("Europe/Berlin", "Europe/Berlin", "Z", "UTC", "GMT+09:00", "Etc/GMT-9");
    try (CairnStore store = openSmall()) {
      names.forEach(
          (zone, name) -> {
            store.every("0 3 * * *", ZoneId.of(zone), "nightly", message("x"));
            assertEquals("0 3 * * * " + name, scheduleOf(store));
          });
      for (String zone : List.of("GMT+05:30", "GMT-03:30", "GMT-13:00")) {
        store.every("0 3 * * *", ZoneId.of(zone), "nightly", message("x"));
        assertEquals("0 3 * * * " + zone, scheduleOf(store));
      }
      store.every("0 3 * * * America/Lima", ZoneId.of("+05:30"), "nightly", message("x"));
      assertEquals("0 3 * * * America/Lima", scheduleOf(store));
    }
  }

  /** Takes the memory that is left, and gives it back piece by piece. */
  private static final class Ballast {
    private static Object[] chain;

    static void fillHeap() {
      // A collection that fails can leave room for the next try.
      for (int round = 0; round < 3; round++) {
        try {
          while (true) {
            chain = new Object[] {chain};
          }
        } catch (OutOfMemoryError full) {
          freePiece();
        }
      }
    }

    static void freePiece() {
      chain = (Object[]) chain[0];
    }

    static void freeAll() {
      chain = null;
    }
  }

  /** Counts the calls of a native method that end with neither a result nor an exception. */
  static final class CallingWithAFullHeap {
    public static void main(String[] arguments) {
      CairnStore.open(Path.of(arguments[0]), small().build()).close();
      long outbox = Native.outboxNew(Wire.utf8("sqlite"), Wire.utf8("jobs"));
      Object[] outcomes = new Object[30];
      Native.outboxSchema(outbox);
      Ballast.fillHeap();
      for (int call = 0; call < outcomes.length; call++) {
        try {
          outcomes[call] = Native.outboxSchema(outbox);
        } catch (Throwable failure) {
          outcomes[call] = failure;
        }
        Ballast.freePiece();
      }
      Ballast.freeAll();
      System.out.println(Collections.frequency(Arrays.asList(outcomes), null));
    }
  }

  @Test
  void aNativeMethodThrowsWhenTheHeapIsFull() throws Exception {
    Said said = runJvm(0, List.of("-Xmx8m"), CallingWithAFullHeap.class, "" + directory);
    assertEquals("0\n", said.output(), said.errors());
  }

  /** Makes the first call that fails on a thread where each look-up of a class fails, too. */
  static final class FailingWithoutAClassLoader extends Thread {
    public static void main(String[] arguments) {
      CairnStore.open(Path.of(arguments[0]), small().build()).close();
      new FailingWithoutAClassLoader().start();
    }

    @Override
    public ClassLoader getContextClassLoader() {
      throw new OutOfMemoryError("on purpose");
    }

    @Override
    public void run() {
      try {
        Native.outboxNew(Wire.utf8("no such database"), Wire.utf8("jobs"));
      } catch (CairnException error) {
        System.out.println(error.status());
      }
    }
  }

  @Test
  void aNativeMethodThrowsWhenTheLookUpOfAClassFails() throws Exception {
    Said said = runJvm(0, List.of(), FailingWithoutAClassLoader.class, "" + directory);
    assertEquals("INVALID_ARGUMENT\n", said.output(), said.errors());
  }

  /** Some jobs fill the heap, while the other threads of the listener work. */
  static final class FillingTheHeap {
    public static void main(String[] arguments) {
      CairnStore store = CairnStore.open(Path.of(arguments[0]), small().build());
      CountDownLatch appended = new CountDownLatch(1);
      MessageListener listener =
          deliveries -> {
            String kind = deliveries.get(0).message().text();
            if (kind.equals("failing")) {
              throw new OutOfMemoryError();
            }
            for (List<long[]> rows = new LinkedList<>(); kind.equals("huge"); ) {
              appended.await();
              rows.add(new long[8]);
            }
            Thread.sleep(2);
            return ConsumeStatus.SUCCESS;
          };
      ConsumerOptions options = GroupTest.first("g").maxReconsumeTimes(0).build();
      PushOptions push = PushOptions.defaults().errorHandler((jobs, failure) -> {});
      PushConsumer consumer = store.groups().pushConsumer(options, push, listener);
      // A class that is first used with a full heap can stay unusable, so each path runs before.
      store.appendAll(List.of(message("small"), message("failing")));
      awaitFinished(store);
      for (int number = 0; number < 1500; number++) {
        store.append(message(number % 150 == 50 ? "huge" : "small"));
      }
      appended.countDown();
      awaitFinished(store);
      System.out.println(consumer.state().threads());
    }

    private static void awaitFinished(CairnStore store) {
      do {
        LockSupport.parkNanos(50_000_000);
      } while (!isFinished(store));
    }

    private static boolean isFinished(CairnStore store) {
      try {
        store.waitDispatched(store.maxOffset(), LONG);
        Backlog jobs = store.groups().backlog("g", TOPIC);
        return jobs.ready() + jobs.running() == 0;
      } catch (VirtualMachineError | CairnException withAFullHeap) {
        return false;
      }
    }
  }

  @Test
  void aListenerKeepsItsThreadsWhenAJobFillsTheHeap() throws Exception {
    Said said = runJvm(0, List.of("-Xmx24m"), FillingTheHeap.class, "" + directory);
    assertEquals("4\n", said.output(), said.errors());
  }

  /** Its own hook needs a listener that still works. */
  static final class OwnHook {
    public static void main(String[] arguments) {
      CairnStore store = CairnStore.open(Path.of(arguments[0]), small().exitHook(false).build());
      CountDownLatch called = new CountDownLatch(1);
      MessageListener listener =
          deliveries -> {
            called.countDown();
            return ConsumeStatus.SUCCESS;
          };
      PushConsumer consumer = push(store, "billing", listener);
      Runnable end =
          () -> {
            store.waitReadable(0, GroupTest.SHORT.multipliedBy(10));
            store.append(message("last"));
            eventually("no call", () -> called.getCount() == 0 || consumer.state().stopped());
            System.out.println(consumer.state().stopped() ? "stopped" : "worked");
            store.close();
          };
      Runtime.getRuntime().addShutdownHook(new Thread(end));
    }
  }

  @Test
  void theExitHookCanBeTurnedOff() throws Exception {
    assertEquals("worked\n", runJvm(0, List.of(), OwnHook.class, "" + directory).output());
  }

  /** Opens a store in each of two class loaders. */
  static final class TwoLoaders {
    public static void main(String[] arguments) throws Exception {
      List<ClassLoader> kept = new ArrayList<>();
      URL[] classes = {CairnStore.class.getProtectionDomain().getCodeSource().getLocation()};
      for (int number = 0; number < 2; number++) {
        kept.add(new URLClassLoader(classes, ClassLoader.getPlatformClassLoader()));
        Class<?> store = kept.get(number).loadClass(CairnStore.class.getName());
        Method open = store.getMethod("open", Path.class);
        ((AutoCloseable) open.invoke(null, Path.of(arguments[0], "store"))).close();
      }
    }
  }

  @Test
  void aSecondClassLoaderCopiesTheLibraryThatThePropertyNames() throws Exception {
    runJvm(0, List.of("-Djava.io.tmpdir=" + directory), TwoLoaders.class, "" + directory);
    List<String> nowhere = List.of("-Djava.io.tmpdir=/nowhere");
    Said said = runJvm(1, nowhere, TwoLoaders.class, "" + directory);
    assertTrue(said.errors().contains("into a parent class loader"), said.toString());
  }

  /** Loads the classes as {@code my.cairnlog}, as a tool that shades them would write them. */
  private static final class Relocating extends ClassLoader {
    @Override
    protected Class<?> findClass(String name) throws ClassNotFoundException {
      String file = "/io" + name.substring(2).replace('.', '/') + ".class";
      try (InputStream stream = CairnStore.class.getResourceAsStream(file)) {
        String code = new String(stream.readAllBytes(), StandardCharsets.ISO_8859_1);
        byte[] moved = code.replaceAll("io([./])cairnlog", "my$1cairnlog").getBytes("ISO-8859-1");
        return defineClass(name, moved, 0, moved.length);
      } catch (IOException e) {
        throw new ClassNotFoundException(name, e);
      }
    }
  }

  @Test
  void aRelocatedPackageSaysWhatToDo() throws Exception {
    Class<?> store = new Relocating().loadClass("my.cairnlog.CairnStore");
    Method open = store.getMethod("open", Path.class);
    Throwable thrown =
        assertThrows(InvocationTargetException.class, () -> open.invoke(null, directory));
    String text = thrown.getCause().getMessage();
    assertTrue(text.contains("exclude io.cairnlog from the relocation"), text);
  }
}
