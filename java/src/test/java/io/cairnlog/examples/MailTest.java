package io.cairnlog.examples;

import static org.junit.jupiter.api.Assertions.assertEquals;

import io.cairnlog.CairnStore;
import io.cairnlog.ConsumeStatus;
import io.cairnlog.ConsumerOptions;
import io.cairnlog.Message;
import io.cairnlog.MessageListener;
import io.cairnlog.Preset;
import io.cairnlog.StoreOptions;
import io.cairnlog.Testing;
import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** The test of a job with retries, as a program would write it. */
class MailTest {
  @Test
  void aMailIsSentWhenTheServerIsBack(@TempDir Path directory) {
    MessageListener send =
        jobs -> {
          if (jobs.get(0).reconsumeTimes() < 2) {
            throw new IOException("the server is down");
          }
          return ConsumeStatus.SUCCESS;
        };
    StoreOptions options = StoreOptions.builder().preset(Preset.JOBS).build();
    try (CairnStore store = CairnStore.open(directory, options)) {
      store.append(Message.builder("mails", "remind Ada").delay(Duration.ofHours(1)).build());
      ConsumerOptions senders = ConsumerOptions.builder("senders").subscribe("mails").build();
      Testing.Drained drained = Testing.drain(store, senders, send);
      assertEquals(3, drained.attempts());
      assertEquals(2, drained.errors().size());
    }
  }
}
