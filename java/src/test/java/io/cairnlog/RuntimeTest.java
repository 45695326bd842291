package io.cairnlog;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotSame;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.lang.reflect.Method;
import java.net.URL;
import java.net.URLClassLoader;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.Semaphore;
import org.junit.jupiter.api.Test;

/** Class loaders, direct memory, and programs that live for their listener. */
class RuntimeTest extends StoreTestCase {
  /** As in a server that loads an application anew. */
  @Test
  void aSecondClassLoaderHasAStoreOfItsOwn() throws Exception {
    URL classes = CairnStore.class.getProtectionDomain().getCodeSource().getLocation();
    try (CairnStore store = openSmall();
        URLClassLoader loader =
            new URLClassLoader(new URL[] {classes}, ClassLoader.getPlatformClassLoader())) {
      store.append(message("first"));
      Class<?> second = loader.loadClass(CairnStore.class.getName());
      assertNotSame(CairnStore.class, second);
      Method open = second.getMethod("open", Path.class);
      try (AutoCloseable other = (AutoCloseable) open.invoke(null, directory.resolve("other"))) {
        assertTrue(other.toString().endsWith("other, open]"), other.toString());
      }
      assertEquals(List.of("first"), bodies(store));
    }
  }

  /** More than the direct memory of this virtual machine. */
  @Test
  void manyThreadsWithLargeMessagesShareMemory() throws Exception {
    ExecutorService threads = Executors.newFixedThreadPool(100);
    CountDownLatch all = new CountDownLatch(100);
    // Each running call needs memory of its own.
    Semaphore turns = new Semaphore(16);
    byte[] body = new byte[2 << 20];
    try (CairnStore store = CairnStore.open(directory, small().segmentSizeBytes(1 << 26).build())) {
      List<Future<?>> appends = new ArrayList<>();
      for (int number = 0; number < 100; number++) {
        appends.add(
            threads.submit(
                () -> {
                  turns.acquire();
                  try {
                    store.append(Message.of(TOPIC, body));
                  } finally {
                    turns.release();
                    all.countDown();
                  }
                  // Each thread lives until all have appended.
                  all.await();
                  return null;
                }));
      }
      for (Future<?> append : appends) {
        append.get();
      }
    } finally {
      threads.shutdown();
    }
  }

  /** Listens until the message has come. Then it closes the consumer, and the program ends. */
  static final class Listening {
    public static void main(String[] arguments) {
      CairnStore store = CairnStore.open(Path.of(arguments[0]), small().build());
      CountDownLatch started = new CountDownLatch(1);
      PushConsumer[] consumer = new PushConsumer[1];
      ConsumerOptions billing = ConsumerOptions.builder("billing").subscribe(TOPIC).build();
      MessageListener listener =
          deliveries -> {
            System.out.println(deliveries.get(0).message().text());
            started.countDown();
            consumer[0].close();
            return ConsumeStatus.SUCCESS;
          };
      PushOptions push = PushOptions.defaults().keepAlive(true);
      consumer[0] = store.groups().pushConsumer(billing, push, listener);
      store.append(Message.builder(TOPIC, "it lives").delayLevel(1).build());
    }
  }

  @Test
  void aListenerCanKeepTheProgramAlive() throws Exception {
    Said said = runJvm(0, List.of(), Listening.class, directory.toString());
    assertTrue(said.contains("it lives"), said.toString());
  }
}
