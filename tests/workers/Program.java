/*
 * A producer or worker of a job queue. program.py describes its commands.
 *
 * SPDX-License-Identifier: Apache-2.0
 */

import io.cairnlog.Backlog;
import io.cairnlog.CairnStore;
import io.cairnlog.Consumer;
import io.cairnlog.ConsumerOptions;
import io.cairnlog.Delivery;
import io.cairnlog.Message;
import io.cairnlog.StoreOptions;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Locale;

/** An open store with its consumer. */
public final class Program {
  private static final String GROUP = "workers";
  private static final String TOPIC = "jobs";

  private final Delivery[] jobs = new Delivery[2];
  private final Path directory;
  private CairnStore store;
  private Consumer consumer;

  private Program(Path directory) {
    this.directory = directory;
  }

  private static Duration millis(String text) {
    return Duration.ofMillis(Long.parseLong(text));
  }

  private String obey(String[] words) {
    switch (words[0]) {
      case "open":
        StoreOptions.Builder options = StoreOptions.builder();
        for (int at = 1; at < words.length; at++) {
          options.set(words[at].split("=")[0], words[at].split("=")[1]);
        }
        store = CairnStore.open(directory, options.build());
        return "";
      case "append":
        String body = words[1] + " ".repeat(Integer.parseInt(words[3]));
        Message.Builder job = Message.builder(TOPIC, body).uniqueKey(words[1]);
        return store.append(job.delay(millis(words[2])).build()).offsetMessageId();
      case "backlog":
        Backlog all = store.groups().backlog(GROUP, TOPIC);
        return all.ready() + " " + all.running() + " " + all.scheduled() + " " + all.dead();
      case "state":
        return store.groups().jobState(GROUP, words[1]).name().toLowerCase(Locale.ROOT);
      case "join":
        ConsumerOptions.Builder worker = ConsumerOptions.builder(GROUP).subscribe(TOPIC);
        consumer = store.groups().consumer(worker.retryDelays(millis("100")).build());
        return "";
      case "poll":
        for (Delivery one : consumer.poll(32, millis(words[2]))) {
          jobs[Integer.parseInt(words[1])] = one;
          String name = one.message().text().trim();
          return name + " " + one.reconsumeTimes() + (one.isRedelivery() ? " 1" : " 0");
        }
        return "";
      default:
        return end(jobs[Integer.parseInt(words[1])], words) ? "1" : "0";
    }
  }

  private boolean end(Delivery job, String[] words) {
    switch (words[0]) {
      case "acknowledge":
        return consumer.acknowledge(job);
      case "retry":
        return consumer.retryLater(job);
      case "retry_after":
        return job.retryLater(millis(words[2]));
      case "give_up":
        job.noteError("hopeless");
        return job.giveUp();
      case "give_back":
        return job.giveBack();
      default:
        throw new IllegalArgumentException("no command: " + words[0]);
    }
  }

  /**
   * Runs the program.
   *
   * @param arguments the store's directory
   */
  public static void main(String[] arguments) throws IOException {
    BufferedReader input =
        new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
    Program program = new Program(Path.of(arguments[0]));
    for (String line = input.readLine(); line != null; line = input.readLine()) {
      System.out.println(program.obey(line.split(" ")) + " ok");
    }
  }
}
