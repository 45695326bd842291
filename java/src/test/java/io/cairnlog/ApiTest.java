package io.cairnlog;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.lang.reflect.Modifier;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;

/** What holds for all public classes. */
class ApiTest extends StoreTestCase {
  @Test
  void everyObjectHasAText() throws Exception {
    Path classes =
        Path.of(CairnStore.class.getProtectionDomain().getCodeSource().getLocation().toURI());
    int found = 0;
    try (Stream<Path> files = Files.list(classes.resolve("io/cairnlog"))) {
      for (Path file : (Iterable<Path>) files::iterator) {
        String name = file.getFileName().toString().replace(".class", "");
        Class<?> type = Class.forName("io.cairnlog." + name);
        if (!Modifier.isPublic(type.getModifiers()) || type.isInterface()) {
          continue;
        }
        found++;
        if (!name.endsWith("Builder") && type != Testing.class) {
          assertNotEquals(Object.class, type.getMethod("toString").getDeclaringClass(), name);
        }
      }
    }
    assertTrue(found > 40, "only " + found);
  }

  @Test
  void textsHaveWhatAReaderOfALogNeeds() {
    assertEquals(
        "StoreOptions[segment_size_bytes=1048576, flush_mode=SYNC]",
        StoreOptions.builder()
            .segmentSizeBytes(1 << 20)
            .flushMode(FlushMode.SYNC)
            .build()
            .toString());
    assertEquals(
        "StoreOptions[secret_key=(hidden)]",
        StoreOptions.builder().secretKey("pears").build().toString());
    StoreOptions options = small().flushMode(FlushMode.SYNC).build();
    ConsumerOptions billing =
        ConsumerOptions.builder("billing").subscribe(TOPIC, Filter.tags("new || paid")).build();
    assertEquals(
        "ConsumerOptions[group=billing, subscriptions={orders=new || paid}, mode=CLUSTERING,"
            + " order=CONCURRENT]",
        billing.toString());
    try (CairnStore store = CairnStore.open(directory, options);
        MessageTail tail = store.tail(TOPIC, 0, 0, Filter.all());
        PushConsumer consumer =
            store.groups().pushConsumer(billing, all -> ConsumeStatus.SUCCESS)) {
      assertTrue(store.waitDispatched(store.append(message("x")).endOffset(), LONG));
      assertTrue(tail.hasNext());
      assertEquals("MessageTail[topic=orders, offset=0, open]", tail.toString());
      tail.next();
      assertEquals("MessageTail[topic=orders, offset=1, open]", tail.toString());
      assertEquals("PushConsumer[group=billing, open]", consumer.toString());
      String stats = store.stats().toString();
      assertTrue(stats.startsWith("StoreStats[messages=1, bytes="), stats);
      String metrics = store.metrics().toString();
      assertTrue(metrics.contains("sync=Histogram[count=1, median="), metrics);
    }
  }

  @Test
  void checkersSeeWhichResultsCanBeNull() throws Exception {
    for (String name : new String[] {"metrics", "replicationStatus"}) {
      assertTrue(
          ReadableStore.class
              .getMethod(name)
              .getAnnotatedReturnType()
              .isAnnotationPresent(Nullable.class),
          name);
    }
  }
}
