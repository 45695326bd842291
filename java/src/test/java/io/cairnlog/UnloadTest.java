package io.cairnlog;

import java.lang.ref.WeakReference;
import java.net.URL;
import java.net.URLClassLoader;
import java.nio.file.Path;
import java.time.Duration;
import java.util.concurrent.CountDownLatch;
import org.junit.jupiter.api.Test;

/**
 * A server loads a program with a class loader of its own, and stops it again. If anything still
 * refers to that loader, each new version of the program costs the memory of all its classes.
 */
class UnloadTest extends StoreTestCase {
  @Test
  void aStoppedProgramCanBeUnloaded() throws Exception {
    WeakReference<ClassLoader> loader = new WeakReference<>(runAndStop());
    eventually(
        "something still refers to the program",
        () -> {
          System.gc();
          return loader.get() == null;
        });
  }

  private ClassLoader runAndStop() throws Exception {
    URL[] classes = {
      CairnStore.class.getProtectionDomain().getCodeSource().getLocation(),
      UnloadTest.class.getProtectionDomain().getCodeSource().getLocation()
    };
    try (URLClassLoader loader =
        new URLClassLoader(classes, ClassLoader.getPlatformClassLoader())) {
      Class<?> program = loader.loadClass(Program.class.getName());
      program.getMethod("run", Path.class).invoke(null, directory);
      return loader;
    }
  }

  /** Uses everything that has threads, hooks or names. Does not need JUnit. */
  public static final class Program {
    public static void run(Path directory) throws Exception {
      StoreOptions options =
          StoreOptions.builder()
              .segmentSizeBytes(1 << 20)
              .onRecoveryProgress(progress -> {})
              .build();
      CountDownLatch done = new CountDownLatch(1);
      try (CairnStore store = CairnStore.open(directory, options)) {
        store.registerMetrics("unloaded");
        store.transactions().setChecker(check -> TransactionAnswer.UNKNOWN);
        store
            .groups()
            .pushConsumer(
                ConsumerOptions.builder("g").subscribe("t").startFromFirst().build(),
                deliveries -> {
                  done.countDown();
                  return ConsumeStatus.SUCCESS;
                });
        store.append(Message.of("t", "20 pears"));
        store.appendAsync(Message.of("t", "3 plums")).join();
        store.flushAsync().join();
        done.await();
        try {
          store.readAt(7);
        } catch (CairnException expected) {
          store.waitDurable(0, Duration.ZERO);
        }
      }
    }
  }
}
