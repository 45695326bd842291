package io.cairnlog;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.Test;

/** A message that a program keeps from a scan does not hold its neighbours. */
class KeptMessagesTest extends StoreTestCase {
  private static final int KEPT = 1000;
  private static final int ONE_OF = 128;

  @Test
  void theyFitIntoASmallHeap() throws Exception {
    List<String> options = new ArrayList<>(CHECKED);
    options.add("-Xmx16m");
    Said said = runJvm(QUICK_JAVA, 0, options, Keeps.class, directory.toString());
    assertEquals("", said.output(), said.errors());
  }

  static final class Keeps {
    public static void main(String[] arguments) {
      StoreOptions options = StoreOptions.builder().set("segment_size_bytes", "8M").build();
      // A large body stays in its file.
      for (int bytes : new int[] {100, 520}) {
        try (CairnStore store = CairnStore.open(Path.of(arguments[0], "of" + bytes), options)) {
          for (int count = 0; count < KEPT * ONE_OF; count++) {
            store.append(Message.builder(TOPIC, new byte[bytes]).build());
          }
          List<MessageView> kept =
              store.scan().stream().filter(it -> it.queueOffset() % ONE_OF == 0).toList();
          for (int index = 0; index < KEPT; index++) {
            assertEquals((long) index * ONE_OF, kept.get(index).queueOffset());
            assertEquals(bytes, kept.get(index).body().length);
          }
        }
      }
    }
  }
}
