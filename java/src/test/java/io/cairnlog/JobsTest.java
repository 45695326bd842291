package io.cairnlog;

import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.FutureTask;
import org.junit.jupiter.api.Test;

/** A job queue: the preset, the ends of an attempt, counts, states, keys and stops. */
class JobsTest extends StoreTestCase {
  private static final String GROUP = "senders";

  private static CairnStore openJobs(Path directory) {
    return CairnStore.open(directory, small().preset(Preset.JOBS).build());
  }

  private static ConsumerOptions.Builder of(String group) {
    return ConsumerOptions.builder(group).subscribe(TOPIC);
  }

  /** Appends a job, waits until its queue has it, and returns its id. */
  private static String append(CairnStore store, Message job) {
    AppendResult placed = store.append(job);
    assertFalse(placed.repeated());
    assertTrue(store.waitDispatched(placed.endOffset(), LONG));
    return placed.offsetMessageId();
  }

  private static Delivery take(Consumer consumer) {
    List<Delivery> jobs = consumer.poll(8, LONG);
    assertEquals(1, jobs.size());
    return jobs.get(0);
  }

  private static List<Long> counts(CairnStore store) {
    Backlog jobs = store.groups().backlog(GROUP, TOPIC);
    return List.of(jobs.ready(), jobs.running(), jobs.scheduled(), jobs.dead());
  }

  private static void awaitOneDeadLetter(CairnStore store) {
    eventually("no dead letter", () -> counts(store).equals(List.of(0L, 0L, 0L, 1L)));
  }

  @Test
  void thePresetSetsOnlyWhatIsNotNamed() {
    try (CairnStore store = openJobs(directory);
        CairnStore other = openSmall()) {
      append(store, message("first"));
      append(store, message("second"));
      ConsumerOptions all = of("greedy").maxPerPoll(0).competing(false).groupRate("9/s").build();
      try (Consumer plain = other.groups().consumer(of(GROUP).build());
          Consumer greedy = store.groups().consumer(all);
          Consumer late = store.groups().consumer(of("late").startFromLast().build())) {
        assertEquals("first", take(plain).message().text());
        assertEquals(2, greedy.poll(8, LONG).size());
        append(store, message("third"));
        assertEquals("third", take(late).message().text());
      }
      ConsumerOptions wrong = of(GROUP).groupRate("often").build();
      refused(Status.INVALID_ARGUMENT, () -> store.groups().consumer(wrong));
    }
  }

  @Test
  void attemptsAndDeadLetters() {
    try (CairnStore store = openJobs(directory);
        Consumer worker = store.groups().consumer(of(GROUP).build())) {
      ConsumerGroups groups = store.groups();
      String id = append(store, message("mail"));
      assertEquals(List.of(1L, 0L, 0L, 0L), counts(store));
      Delivery first = take(worker);
      assertFalse(first.isRedelivery());
      assertEquals(List.of(0L, 1L, 0L, 0L), counts(store));
      String lines = store.backlogsToPrometheus("shop");
      assertTrue(lines.contains("\"shop\"") && lines.contains("state=\"running\"} 1\n"), lines);
      assertEquals(JobState.RUNNING, groups.jobState(GROUP, id));
      refused(Status.INVALID_ARGUMENT, () -> first.retryLater(Duration.ofSeconds(-1)));
      assertTrue(first.setStarted(false) && first.retryLater(Duration.ofMillis(1)));
      assertFalse(first.setStarted(true));
      assertFalse(first.giveUp() || first.giveBack() || worker.acknowledge(first));

      Delivery second = take(worker);
      assertTrue(second.isRedelivery() && second.giveUp());
      awaitOneDeadLetter(store);
      assertEquals(JobState.DEAD, groups.jobState(GROUP, id));
      assertTrue(groups.retryDeadLetter(GROUP, id) && take(worker).giveUp());
      awaitOneDeadLetter(store);
      assertTrue(groups.deleteDeadLetter(GROUP, id));
      assertFalse(groups.retryDeadLetter(GROUP, id));
      assertEquals(JobState.FINISHED, groups.jobState(GROUP, id));
      refused(Status.INVALID_ARGUMENT, () -> groups.jobState(GROUP, "no id"));
    }
  }

  @Test
  void snoozesAndResults() throws Exception {
    try (CairnStore store = openJobs(directory);
        Consumer worker = store.groups().consumer(of(GROUP).keyMaxInFlight(1).build())) {
      ConsumerGroups groups = store.groups();
      String id = append(store, message("mail"));
      refused(Status.WAIT_TIMEOUT, () -> groups.result(GROUP, id, Duration.ofMillis(1)));
      Thread.currentThread().interrupt();
      refused(Status.INTERRUPTED, () -> groups.result(GROUP, id, LONG));
      assertTrue(Thread.interrupted());
      FutureTask<byte[]> caller =
          new FutureTask<>(() -> groups.result(GROUP, id, LONG).orElseThrow());
      new Thread(caller).start();
      assertTrue(take(worker).snooze(Duration.ofMillis(1)));
      Delivery again = take(worker);
      assertEquals(0, again.reconsumeTimes());
      assertTrue(again.acknowledgeWithResult(new byte[] {4, 2}));
      assertArrayEquals(new byte[] {4, 2}, caller.get());

      String plain = append(store, message("plain"));
      assertTrue(take(worker).acknowledge() && groups.result(GROUP, plain, LONG).isEmpty());
      String dead = append(store, message("dead"));
      assertTrue(take(worker).giveUp());
      refused(Status.JOB_DEAD, () -> groups.result(GROUP, dead, LONG));
    }
  }

  @Test
  void aListenerEndsAttemptsAndItsStatusDoesNotCount() {
    List<Integer> failures = new CopyOnWriteArrayList<>();
    MessageListener listener =
        jobs -> {
          Delivery job = jobs.get(0);
          failures.add(job.reconsumeTimes());
          if (failures.size() == 3) {
            job.giveUp();
            return ConsumeStatus.RETRY_LATER;
          }
          assertTrue(failures.size() == 1 ? job.giveBack() : job.retryLater(Duration.ZERO));
          return ConsumeStatus.SUCCESS;
        };
    try (CairnStore store = openJobs(directory)) {
      PushOptions alone = PushOptions.defaults().threads(1);
      try (PushConsumer push = store.groups().pushConsumer(of(GROUP).build(), alone, listener)) {
        push.consumer().interrupt();
        append(store, message("mail"));
        awaitOneDeadLetter(store);
      }
      awaitOneDeadLetter(store);
      assertEquals(List.of(0, 0, 1), failures);
    }
  }

  @Test
  void keys() {
    try (CairnStore store = openJobs(directory);
        Consumer worker = store.groups().consumer(of(GROUP).build())) {
      Message.Builder digest = Message.builder(TOPIC, "digest").delay(NEVER).debounceKey("ada");
      String replaced = append(store, digest.build());
      String latest = append(store, digest.build());
      assertEquals(JobState.SCHEDULED, store.groups().jobState(GROUP, latest));
      assertEquals(JobState.CANCELLED, store.groups().jobState(GROUP, replaced));
      assertEquals(List.of(0L, 0L, 1L, 0L), counts(store));
      refused(Status.INVALID_ARGUMENT, () -> digest.uniqueKey("ada"));

      Message once = Message.builder(TOPIC, "invoice").uniqueUntilFinished("42").sysFlag(0).build();
      append(store, once);
      assertTrue(store.append(once).repeated());
      assertTrue(worker.acknowledge(take(worker)));
      append(store, once);

      Message.Builder report = Message.builder("reports", "report");
      store.every("1h", "hourly", report.build());
      assertFalse(store.every("1h", "hourly", report.noOverlap().build()).repeated());
      assertTrue(store.every("1h", "hourly", report.build()).repeated());
    }
  }

  @Test
  void withdrawals() {
    try (CairnStore store = openJobs(directory)) {
      String id = append(store, message("first"));
      append(store, message("second"));
      assertEquals(0, store.cancel(TOPIC, id));
      assertEquals(1, store.cancel(TOPIC, id, true));
      assertEquals(List.of(1L, 0L, 0L, 0L), counts(store));
      store.purgeTopic(TOPIC);
      assertEquals(List.of(0L, 0L, 0L, 0L), counts(store));
      assertTrue(store.deleteTopic(TOPIC));
      assertFalse(store.deleteTopic(TOPIC));
    }
  }

  @Test
  void anInterruptEndsAllPollsAndNoLaterOne() throws Exception {
    try (CairnStore store = openJobs(directory);
        Consumer worker = store.groups().consumer(of(GROUP).build())) {
      List<FutureTask<CancellationException>> polls = new ArrayList<>();
      for (int number = 0; number < 3; number++) {
        polls.add(
            new FutureTask<>(
                () -> assertThrows(CancellationException.class, () -> worker.poll(1, NEVER))));
        Thread thread = new Thread(polls.get(number));
        thread.start();
        eventually("no poll", () -> isInEngine(thread));
      }
      worker.interrupt();
      for (FutureTask<CancellationException> poll : polls) {
        get(poll);
      }
      append(store, message("mail"));
      Delivery job = take(worker);
      worker.interrupt();
      assertThrows(CancellationException.class, () -> worker.poll(1, NEVER));
      assertTrue(worker.acknowledge(job));
    }
  }

  private static boolean isInEngine(Thread thread) {
    StackTraceElement[] frames = thread.getStackTrace();
    return frames.length > 0 && frames[0].getMethodName().equals("consumerPoll");
  }

  /** With two crashes the job would be dead. */
  @Test
  void onlyAnEndWithoutShutdownHooksIsACrash() throws Exception {
    try (CairnStore store = openJobs(directory)) {
      append(store, message("mail"));
    }
    String path = directory.toString();
    runJvm(3, List.of(), Ending.class, path, "halt");
    runJvm(0, CHECKED, Ending.class, path, "return");
    runJvm(128 + 15, CHECKED, Ending.class, path, "SIGTERM");
    runJvm(3, List.of(), Ending.class, path, "halt");
    try (CairnStore store = openJobs(directory);
        Consumer worker = store.groups().consumer(of(GROUP).maxCrashes(2).build())) {
      eventually("no dead letter", () -> worker.poll(1, Duration.ZERO).isEmpty() && isDead(store));
    }
  }

  private static boolean isDead(CairnStore store) {
    return store.groups().backlog(GROUP, TOPIC).dead() == 1;
  }

  /** Takes a job and ends. Its own shutdown hook can still use the consumer. */
  static final class Ending {
    public static void main(String[] arguments) throws Exception {
      CairnStore store = openJobs(Path.of(arguments[0]));
      Delivery job = take(store.groups().consumer(of(GROUP).maxCrashes(2).build()));
      Runnable check =
          () -> {
            eventually("cairnlog's hook does not end", () -> !isRunning("cairnlog-exit"));
            if (!job.extend(NEVER)) {
              Runtime.getRuntime().halt(4);
            }
          };
      Runtime.getRuntime().addShutdownHook(new Thread(check));
      if (arguments[1].equals("halt")) {
        Runtime.getRuntime().halt(3);
      } else if (arguments[1].equals("SIGTERM")) {
        new ProcessBuilder("sh", "-c", "kill " + ProcessHandle.current().pid()).start();
        Thread.sleep(NEVER.toMillis());
      }
    }

    private static boolean isRunning(String name) {
      return Thread.getAllStackTraces().keySet().stream()
          .anyMatch(thread -> thread.getName().equals(name));
    }
  }
}
