/*
 * A producer and worker of a shared store. worker.py describes its commands.
 *
 * SPDX-License-Identifier: Apache-2.0
 */

import io.cairnlog.AppendResult;
import io.cairnlog.Backlog;
import io.cairnlog.CairnException;
import io.cairnlog.CairnStore;
import io.cairnlog.ConsumeStatus;
import io.cairnlog.Consumer;
import io.cairnlog.ConsumerOptions;
import io.cairnlog.Delivery;
import io.cairnlog.Message;
import io.cairnlog.PushConsumer;
import io.cairnlog.PushOptions;
import io.cairnlog.Status;
import io.cairnlog.StoreOptions;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.concurrent.locks.LockSupport;

/** An open store with its consumer. */
public final class Worker {
  private static final String GROUP = "workers";
  private static final String TOPIC = "jobs";
  private static final List<Status> NO_ROOM =
      List.of(Status.DISK_FULL, Status.DISK_USAGE_HIGH, Status.DISPATCH_BLOCKED);

  private final CairnStore store;
  private final Delivery[] slots = new Delivery[2];
  private final Thread thread = new Thread(this::work);
  private Consumer consumer;
  private PushConsumer listener;
  private Duration workTime;
  private volatile boolean isClosing;

  private Worker(Path directory, List<String> options) {
    StoreOptions.Builder named = StoreOptions.builder();
    options.forEach(option -> named.set(option.split("=")[0], option.split("=")[1]));
    store = CairnStore.open(directory, named.build());
  }

  private static Duration millis(String text) {
    return Duration.ofMillis(Long.parseLong(text));
  }

  private static List<String> after(int count, List<String> words) {
    return words.subList(count, words.size());
  }

  /** Returns the status if a full disk can cause it. Otherwise it throws the error. */
  private static Status lackOfRoom(CairnException error) {
    if (!NO_ROOM.contains(error.status())) {
      throw error;
    }
    return error.status();
  }

  private static String name(Delivery job) {
    return job.message().text().stripTrailing();
  }

  private static void report(String what, Delivery job) {
    System.out.println(what + " " + name(job) + " " + job.reconsumeTimes());
  }

  private static boolean fails(Delivery job) {
    return name(job).endsWith("!") && job.reconsumeTimes() == 0;
  }

  private static ConsumerOptions subscription(String group, String topic, List<String> options) {
    ConsumerOptions.Builder named = ConsumerOptions.builder(group).subscribe(topic);
    options.forEach(option -> named.set(option.split("=")[0], option.split("=")[1]));
    return named.build();
  }

  private void work() {
    List<Delivery> kept = new ArrayList<>();
    while (!isClosing) {
      List<Delivery> jobs = poll();
      jobs.forEach(job -> report("got", job));
      LockSupport.parkNanos(workTime.toNanos());
      kept.addAll(jobs);
      kept.removeIf(this::finish);
    }
  }

  private List<Delivery> poll() {
    try {
      return consumer.poll(8, Duration.ofMillis(100));
    } catch (CairnException error) {
      System.out.println("waits poll " + lackOfRoom(error));
      LockSupport.parkNanos(Duration.ofMillis(100).toNanos());
      return List.of();
    }
  }

  /** Returns false if the disk has no room. */
  private boolean finish(Delivery job) {
    try {
      boolean wasHeld = fails(job) ? consumer.retryLater(job) : consumer.acknowledge(job);
      report(wasHeld ? "finished" : "refused", job);
      return true;
    } catch (CairnException error) {
      System.out.println("waits " + (fails(job) ? "retry " : "acknowledge ") + lackOfRoom(error));
      return false;
    }
  }

  private ConsumeStatus listen(List<Delivery> jobs) throws InterruptedException {
    Delivery job = jobs.get(0);
    report("begins", job);
    Thread.sleep(workTime.toMillis());
    report("returns", job);
    return fails(job) ? ConsumeStatus.RETRY_LATER : ConsumeStatus.SUCCESS;
  }

  private static Message message(String job) {
    String[] fields = job.split(",", -1);
    String spaces = fields.length > 4 ? " ".repeat(Integer.parseInt(fields[4])) : "";
    Message.Builder message = Message.builder(TOPIC, fields[0] + spaces);
    if (!fields[1].isEmpty()) {
      message.delay(millis(fields[1]));
    }
    if (!fields[2].isEmpty()) {
      message.keys(fields[2]);
    }
    if (!fields[3].isEmpty()) {
      message.uniqueKey(fields[3]);
    }
    return message.build();
  }

  private String append(List<String> jobs) {
    List<Message> messages = jobs.stream().map(Worker::message).toList();
    List<AppendResult> results =
        messages.size() == 1 ? List.of(store.append(messages.get(0))) : store.appendAll(messages);
    StringBuilder answer = new StringBuilder();
    for (AppendResult one : results) {
      answer.append(' ').append(one.physicalOffset()).append(',').append(one.queueId());
      answer.append(',').append(one.queueOffset()).append(',').append(one.repeated());
      answer.append(',').append(one.offsetMessageId());
    }
    return answer.toString();
  }

  private String obey(List<String> words) throws InterruptedException {
    switch (words.get(0)) {
      case "append":
        return append(after(1, words));
      case "cancel":
        return String.valueOf(store.cancel(TOPIC, words.get(1)));
      case "backlog":
        Backlog all = store.groups().backlog(GROUP, TOPIC);
        return all.ready() + " " + all.running() + " " + all.scheduled() + " " + all.dead();
      case "state":
        return store.groups().jobState(GROUP, words.get(1)).name().toLowerCase(Locale.ROOT);
      case "subscribe":
        consumer = store.groups().consumer(subscription(GROUP, TOPIC, after(1, words)));
        return "";
      case "join":
        consumer.assigned();
        return "";
      case "poll":
        for (Delivery job : consumer.poll(32, millis(words.get(2)))) {
          slots[Integer.parseInt(words.get(1))] = job;
          return name(job) + " " + job.reconsumeTimes() + (job.isRedelivery() ? " 1" : " 0");
        }
        return "";
      case "work":
        workTime = millis(words.get(1));
        thread.setDaemon(true);
        thread.start();
        return "";
      case "listen":
        workTime = millis(words.get(1));
        ConsumerOptions jobs = subscription(words.get(2), words.get(3), after(4, words));
        PushOptions push = PushOptions.defaults().threads(1).keepAlive(true);
        listener = store.groups().pushConsumer(jobs, push, this::listen);
        return "";
      case "close":
        isClosing = true;
        thread.join();
        if (listener != null) {
          listener.close();
        }
        store.close();
        return "";
      default:
        return end(slots[Integer.parseInt(words.get(1))], words) ? "1" : "0";
    }
  }

  private boolean end(Delivery job, List<String> words) {
    switch (words.get(0)) {
      case "acknowledge":
        return consumer.acknowledge(job);
      case "retry":
        return consumer.retryLater(job);
      case "retry_after":
        return job.retryLater(millis(words.get(2)));
      case "give_up":
        job.noteError("hopeless");
        return job.giveUp();
      case "give_back":
        return job.giveBack();
      default:
        throw new IllegalArgumentException("no command: " + words);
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
      try {
        if (words.get(0).equals("open")) {
          worker = new Worker(Path.of(arguments[0]), after(1, words));
          System.out.println("ok");
        } else if (words.get(0).equals("wait")) {
          // The listener keeps the virtual machine alive. After a signal, that waits for its job.
          System.out.println("ok");
          return;
        } else {
          System.out.println("ok " + worker.obey(words));
        }
      } catch (CairnException error) {
        System.err.println(words.get(0) + ": " + error.getMessage());
        System.out.println("full " + lackOfRoom(error));
      }
    }
  }
}
