/*
 * A producer and consumer of a shared store. worker.py describes its commands.
 *
 * SPDX-License-Identifier: Apache-2.0
 */

import io.cairnlog.AppendResult;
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
import java.util.List;
import java.util.stream.Collectors;

/** An open store with its consumer. */
public final class Worker {
  private static final String TOPIC = "jobs";

  private final CairnStore store;
  private final Consumer consumer;
  private final Thread thread = new Thread(this::consume);
  private volatile boolean isClosing;

  private Worker(Path directory, List<String> options) {
    StoreOptions.Builder named = StoreOptions.builder();
    options.forEach(option -> named.set(option.split("=")[0], option.split("=")[1]));
    store = CairnStore.open(directory, named.build());
    ConsumerOptions.Builder jobs = ConsumerOptions.builder("workers").subscribe(TOPIC);
    jobs.startFromFirst().retryDelays(Duration.ofMillis(50));
    consumer = store.groups().consumer(jobs.build());
    thread.setDaemon(true);
    thread.start();
  }

  private void consume() {
    while (!isClosing) {
      List<Delivery> deliveries = consumer.poll(8, Duration.ofMillis(100));
      deliveries.forEach(one -> say("got", one));
      for (Delivery one : deliveries) {
        boolean fails = one.message().text().endsWith("!") && one.reconsumeTimes() == 0;
        boolean wasHeld = fails ? consumer.retryLater(one) : consumer.acknowledge(one);
        say(wasHeld ? "finished" : "refused", one);
      }
    }
  }

  private static void say(String what, Delivery one) {
    System.out.println(what + " " + one.message().text() + " " + one.reconsumeTimes());
  }

  private static Message message(String text) {
    String[] fields = text.split(",", -1);
    Message.Builder message = Message.builder(TOPIC, fields[0]);
    if (!fields[1].isEmpty()) {
      message.delay(Duration.ofMillis(Long.parseLong(fields[1])));
    }
    if (!fields[2].isEmpty()) {
      message.keys(fields[2]);
    }
    if (!fields[3].isEmpty()) {
      message.uniqueKey(fields[3]);
    }
    return message.build();
  }

  private String append(List<String> texts) {
    List<Message> messages = texts.stream().map(Worker::message).collect(Collectors.toList());
    List<AppendResult> results =
        messages.size() == 1 ? List.of(store.append(messages.get(0))) : store.appendAll(messages);
    StringBuilder answer = new StringBuilder();
    for (AppendResult one : results) {
      answer.append(' ').append(one.physicalOffset()).append(',').append(one.queueId());
      answer.append(',').append(one.queueOffset()).append(',').append(one.repeated());
    }
    return answer.toString();
  }

  private String obey(String command, List<String> arguments) throws InterruptedException {
    switch (command) {
      case "append":
        return append(arguments);
      case "cancel":
        return " " + store.cancel(TOPIC, arguments.get(0));
      case "join":
        consumer.assigned();
        return "";
      case "close":
        isClosing = true;
        thread.join();
        store.close();
        return "";
      default:
        throw new IllegalArgumentException("no command: " + command);
    }
  }

  /**
   * Runs the program.
   *
   * @param arguments the store's directory
   */
  public static void main(String[] arguments) throws IOException, InterruptedException {
    Thread.setDefaultUncaughtExceptionHandler(
        (thread, error) -> {
          error.printStackTrace();
          Runtime.getRuntime().halt(1);
        });
    BufferedReader input =
        new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
    System.out.println("ok");
    Worker worker = null;
    for (String line = input.readLine(); line != null; line = input.readLine()) {
      List<String> words = List.of(line.split(" "));
      List<String> rest = words.subList(1, words.size());
      if (words.get(0).equals("open")) {
        worker = new Worker(Path.of(arguments[0]), rest);
        System.out.println("ok");
      } else {
        System.out.println("ok" + worker.obey(words.get(0), rest));
      }
    }
  }
}
