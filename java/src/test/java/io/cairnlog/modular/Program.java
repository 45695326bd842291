package io.cairnlog.modular;

import io.cairnlog.CairnStore;
import io.cairnlog.ConsumeStatus;
import io.cairnlog.ConsumerOptions;
import io.cairnlog.Message;
import io.cairnlog.MessageListener;
import io.cairnlog.StoreOptions;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.concurrent.CountDownLatch;

/** Uses a store without java.sql. Its arguments are a directory, and classes to initialize. */
public final class Program {
  private Program() {}

  public static void main(String[] arguments) throws Exception {
    if (ModuleLayer.boot().findModule("java.sql").isPresent()) {
      throw new AssertionError("the program has java.sql");
    }
    for (int opening = 0; opening < 2; opening++) {
      use(Path.of(arguments[0]));
    }
    for (String name : Arrays.asList(arguments).subList(1, arguments.length)) {
      // Frameworks look at the members of classes, which loads all types that those name.
      Class<?> type = Class.forName(name);
      type.getDeclaredConstructors();
      type.getDeclaredFields();
      type.getDeclaredMethods();
    }
  }

  private static void use(Path directory) throws InterruptedException {
    StoreOptions options = StoreOptions.builder().segmentSizeBytes(1 << 20).build();
    try (CairnStore store = CairnStore.open(directory, options)) {
      CountDownLatch called = new CountDownLatch(1);
      MessageListener listener =
          jobs -> {
            called.countDown();
            return ConsumeStatus.SUCCESS;
          };
      ConsumerOptions group =
          ConsumerOptions.builder("billing").subscribe("orders").startFromFirst().build();
      store.groups().pushConsumer(group, listener);
      store.appendAsync(Message.of("orders", "20 pears")).join();
      store.flushAsync().join();
      called.await();
      if (ModuleLayer.boot().findModule("java.management").isPresent()) {
        store.registerMetrics("modular");
      }
      System.out.println(store.scan().next().text());
    }
  }
}
