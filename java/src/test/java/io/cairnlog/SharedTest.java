package io.cairnlog;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.lang.ProcessBuilder.Redirect;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;

/**
 * A client of a shared store fails over when its leader closes, and can give up if it is stopped.
 */
class SharedTest extends StoreTestCase {
  private static CairnStore openShared(Path directory) {
    return CairnStore.open(directory, small().shared(true).build());
  }

  /** Leads until its input ends. Then it closes the store while one of its listeners works. */
  static final class Leading {
    public static void main(String[] arguments) throws Exception {
      CairnStore store = openShared(Path.of(arguments[0]));
      CountDownLatch began = new CountDownLatch(1);
      Consumer idle =
          store.groups().consumer(ConsumerOptions.builder("idle").subscribe("x").build());
      MessageListener listener =
          deliveries -> {
            began.countDown();
            // This poll ends when closing has begun.
            refused(Status.STORE_CLOSED, () -> idle.poll(1, NEVER));
            store.append(Message.of("slow-done", "finished"));
            return ConsumeStatus.SUCCESS;
          };
      store
          .groups()
          .pushConsumer(
              ConsumerOptions.builder("slow").subscribe("slow").startFromFirst().build(), listener);
      System.out.println("ready");
      System.in.read();
      store.append(Message.of("slow", "a job that runs while the program stops"));
      began.await();
      store.close();
    }
  }

  /** The process of the leader. */
  private static final class Leader implements AutoCloseable {
    private final Process process;

    Leader(Path directory) throws Exception {
      process = startJvm(QUICK_JAVA, Redirect.INHERIT, List.of(), Leading.class, "" + directory);
      BufferedReader output =
          new BufferedReader(new InputStreamReader(process.getInputStream(), UTF_8));
      assertEquals("ready", get(inThread(output::readLine)));
    }

    void closeStore() throws Exception {
      process.getOutputStream().close();
      assertTrue(process.waitFor(LONG.toSeconds(), TimeUnit.SECONDS));
      assertEquals(0, process.exitValue());
    }

    void stop() throws Exception {
      assertEquals(0, shell("kill -STOP " + process.pid()));
      // The signal takes a moment to reach all threads.
      String states =
          NeedsLinux.USES_LINUX
              ? "cat /proc/" + process.pid() + "/task/*/stat | grep -qv ') T '"
              : "ps -o state= -p " + process.pid() + " | grep -qv T";
      eventually("the leader still runs", () -> shell(states) != 0);
    }

    void resume() {
      assertEquals(0, shell("kill -CONT " + process.pid()));
    }

    @Override
    public void close() {
      process.destroyForcibly().onExit().join();
    }
  }

  private static int shell(String command) {
    try {
      return new ProcessBuilder("sh", "-c", command).start().onExit().join().exitValue();
    } catch (IOException e) {
      throw new AssertionError(e);
    }
  }

  private static <T> Future<T> inThread(Callable<T> work) {
    FutureTask<T> task = new FutureTask<>(work);
    Thread thread = new Thread(task);
    thread.setDaemon(true);
    thread.start();
    return task;
  }

  @Test
  void theLeaderClosesWhileOthersAppendAndConsume() throws Exception {
    List<Integer> heard = new CopyOnWriteArrayList<>();
    MessageListener listener =
        deliveries -> {
          deliveries.forEach(delivery -> heard.add(GroupTest.number(delivery)));
          return ConsumeStatus.SUCCESS;
        };
    try (Leader leader = new Leader(directory);
        CairnStore store = openShared(directory);
        PushConsumer billing = push(store, "billing", listener);
        Consumer shipping = store.groups().consumer(GroupTest.first("shipping").build())) {
      Future<Void> closed =
          inThread(
              () -> {
                eventually("the listener gets nothing", () -> !heard.isEmpty());
                leader.closeStore();
                return null;
              });
      int count = 0;
      for (int left = 50; left > 0; left -= closed.isDone() ? 1 : 0) {
        store.append(message("" + count));
        Delivery delivery = shipping.poll(1, LONG).get(0);
        assertEquals(count++, GroupTest.number(delivery));
        assertTrue(shipping.acknowledge(delivery));
      }
      get(closed);
      List<Integer> all = IntStream.range(0, count).boxed().toList();
      eventually("the listener has stopped", () -> heard.size() >= all.size());
      assertEquals(all, heard.stream().sorted().toList());
      assertFalse(billing.isClosed());
      assertEquals(count, store.nextQueueOffset(TOPIC, 0));
      assertEquals(1, store.nextQueueOffset("slow-done", 0), "the leader's own listener finishes");
      assertEquals(0, GroupTest.lag(store, "slow"));
    }
  }

  /** Interrupts a call when it is in the engine. The thread must stay interrupted. */
  private static void interrupt(Status expected, Executable call) throws Exception {
    FutureTask<Boolean> task =
        new FutureTask<>(
            () -> {
              refused(expected, call);
              return Thread.currentThread().isInterrupted();
            });
    Thread thread = new Thread(task);
    thread.setDaemon(true);
    thread.start();
    eventually("the call does not begin", () -> task.isDone() || isInEngine(thread));
    thread.interrupt();
    assertTrue(get(task));
  }

  private static boolean isInEngine(Thread thread) {
    return Arrays.stream(thread.getStackTrace())
        .anyMatch(frame -> frame.getClassName().equals(Native.class.getName()));
  }

  @Test
  void anInterruptEndsTheWaitForAStoppedLeader() throws Exception {
    try (Leader leader = new Leader(directory);
        CairnStore store = openShared(directory);
        Consumer consumer = store.groups().consumer(GroupTest.first("billing").build())) {
      store.append(message("0"));
      Delivery delivery = consumer.poll(1, LONG).get(0);
      // Now only the leader knows whether the message is still unacknowledged.
      assertTrue(delivery.extend(NEVER));
      leader.stop();
      assertEquals(List.of(), consumer.poll(1, GroupTest.SHORT));
      List<Executable> calls =
          List.of(
              () -> store.append(message("1")),
              () -> store.appendAsync(message("2")),
              () -> store.appendAll(List.of(message("3"))),
              store::flush,
              consumer::commit,
              // The engine has no error for these.
              store::positions,
              store::stats,
              store::dispatchError,
              () -> store.nextQueueOffset(TOPIC, 0),
              consumer::assigned,
              () -> consumer.seek(TOPIC, 0, 0),
              () -> delivery.extend(NEVER),
              () -> consumer.giveBack(delivery),
              () -> consumer.acknowledge(delivery));
      for (Executable call : calls) {
        interrupt(Status.WAIT_TIMEOUT, call);
      }
      interrupt(Status.STORE_LOCKED, () -> openShared(directory));
      leader.resume();
      store.append(message("4"));
    }
  }

  /** A client lists the log files only at intervals, unless it knows that it lacks a record. */
  @Test
  void aClientReadsItsDurableAppendInANewFileAtOnce() {
    StoreOptions.Builder options = small().segmentSizeBytes(1 << 16);
    try (StoreKind.Opened opened = StoreKind.SYNC_CLIENT.open(directory, options)) {
      for (int file = 0; file < 20; file++) {
        long offset = opened.store.append(Message.of(TOPIC, new byte[40_000])).physicalOffset();
        try (MessageBatch batch = opened.store.readAt(offset)) {
          assertEquals(40_000, batch.get(0).bodySizeBytes());
        }
      }
    }
  }

  /** Interrupts calls beside a stopped leader, on virtual threads. */
  static final class GivingUp {
    public static void main(String[] arguments) throws Exception {
      CairnStore store = openShared(Path.of(arguments[0]));
      push(store, "billing", deliveries -> ConsumeStatus.SUCCESS);
      QueueAppender queue = store.queue(TOPIC, 0);
      Message job = message("x");
      List<Executable> calls =
          List.of(
              store::flush,
              store::stats,
              () -> store.append(job),
              () -> store.appendAsync(job),
              () -> queue.append(job),
              () -> queue.appendAsync(job),
              () -> store.beginTransaction(job),
              () -> store.every("1h", "hourly", job),
              () -> store.groups().consumer(GroupTest.first("late").build()),
              () -> store.groups().backlog("billing", TOPIC));
      System.out.println("ready");
      System.in.read();
      ExecutorService threads = Executors.newVirtualThreadPerTaskExecutor();
      CountDownLatch began = new CountDownLatch(calls.size());
      List<Future<Boolean>> areInterrupted = new ArrayList<>();
      for (Executable call : calls) {
        areInterrupted.add(
            threads.submit(
                () -> {
                  began.countDown();
                  refused(Status.WAIT_TIMEOUT, call);
                  return Thread.currentThread().isInterrupted();
                }));
      }
      // With one carrier, a call begins only if none of those before holds it.
      began.await();
      // More appends than the store lends threads to do not keep a wait beyond its limit.
      for (int number = 0; number < 300; number++) {
        threads.submit(() -> store.append(job));
      }
      assertFalse(get(threads.submit(() -> store.waitReadable(1L << 40, Duration.ofMillis(1)))));
      threads.shutdownNow();
      for (Future<Boolean> isInterrupted : areInterrupted) {
        assertTrue(get(isInterrupted));
      }
    }
  }

  @Test
  void aStoppedLeaderHoldsNoVirtualThreadAndNoExit() throws Exception {
    List<String> options = new ArrayList<>(CHECKED);
    options.addAll(VirtualThreads.ONE_CARRIER);
    try (Leader leader = new Leader(directory)) {
      Process client = startJvm(JAVA, Redirect.INHERIT, options, GivingUp.class, "" + directory);
      try {
        BufferedReader output =
            new BufferedReader(new InputStreamReader(client.getInputStream(), UTF_8));
        assertEquals("ready", get(inThread(output::readLine)));
        leader.stop();
        client.getOutputStream().close();
        assertEquals(0, get(client.onExit()).exitValue());
      } finally {
        client.destroyForcibly();
      }
    }
  }
}
