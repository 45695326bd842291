package io.cairnlog;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.cairnlog.VirtualThreads.Running;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ThreadFactory;
import java.util.concurrent.locks.LockSupport;
import org.junit.jupiter.api.Test;

/** Virtual threads wait in each way without a platform thread, and without their carrier. */
class VirtualWaitsTest extends StoreTestCase {
  @Test
  void virtualThreadsWaitWithoutPlatformThreads() throws Exception {
    VirtualThreads.runProgram(InEachKind.class, directory);
  }

  static final class InEachKind {
    public static void main(String[] arguments) throws Exception {
      for (StoreKind kind : StoreKind.values()) {
        try (StoreKind.Opened opened = kind.open(Path.of(arguments[0], kind.name()), small())) {
          new Scenario(kind, opened.store, opened.store).run();
        }
      }
      for (StoreKind kind : List.of(StoreKind.EXCLUSIVE, StoreKind.LEADER, StoreKind.CLIENT)) {
        try (StoreKind.Opened opened = kind.open(Path.of(arguments[0], kind + "-jobs"), small())) {
          listen(opened.store);
          retry(opened.store);
        }
      }
      Path path = Path.of(arguments[0], "read");
      try (StoreKind.Opened opened = StoreKind.SYNC.open(path, small())) {
        new Scenario(StoreKind.SYNC, opened.store, CairnStore.openReader(path)).run();
      }
      assertEquals(0, Completions.waiting(), "wakers were left");
    }
  }

  @Test
  void onlyAScanThatSavesANameLeavesTheCarrier() throws Exception {
    VirtualThreads.runProgram(OpensScans.class, directory);
  }

  static final class OpensScans {
    public static void main(String[] arguments) throws Exception {
      try (CairnStore store = CairnStore.open(Path.of(arguments[0]), small().build())) {
        ScanOptions options = ScanOptions.defaults();
        ThreadFactory virtual = Thread.ofVirtual().factory();
        get(new Running<>(virtual, () -> store.scan(options)));
        assertEquals(0, lentThreads());
        Callable<Long> opensName =
            () -> {
              store.scan(options.name("uplink"));
              return lentThreads();
            };
        assertEquals(1, get(new Running<>(virtual, opensName)));
      }
    }
  }

  private static long lentThreads() {
    return Thread.getAllStackTraces().keySet().stream()
        .filter(thread -> thread.getName().equals("cairnlog-wait"))
        .count();
  }

  /** Each call waits for all others, so each thread of the listener must get a message. */
  private static void listen(CairnStore store) throws Exception {
    int threads = 30;
    CountDownLatch called = new CountDownLatch(threads);
    MessageListener listener =
        deliveries -> {
          called.countDown();
          await(called);
          return ConsumeStatus.SUCCESS;
        };
    ConsumerOptions options = ConsumerOptions.builder("listening").subscribe("calls").build();
    PushOptions push = PushOptions.defaults().threads(threads);
    try (PushConsumer consumer =
        store
            .groups()
            .pushConsumer(options, push.threadFactory(Thread.ofVirtual().factory()), listener)) {
      eventually("no thread waits", () -> consumer.threads().stream().allMatch(Scenario::sleeps));
      eventually("the listener keeps platform threads", () -> lentThreads() == 1);
      for (int number = 0; number < threads; number++) {
        store.append(Message.of("calls", "x"));
      }
      await(called);
    }
  }

  /** No append wakes this poll, but the end of a visibility timeout. */
  private static void retry(CairnStore store) throws Exception {
    ConsumerOptions options =
        ConsumerOptions.builder("forgetful")
            .subscribe("forgotten")
            .consumeTimeoutMs(200)
            .retryDelays(Duration.ofMillis(1))
            .build();
    try (Consumer consumer = store.groups().consumer(options)) {
      store.append(Message.of("forgotten", "x"));
      assertEquals(1, consumer.poll(1, LONG).size());
      Callable<Integer> poll = () -> consumer.poll(1, NEVER).size();
      assertEquals(1, get(new Running<>(Thread.ofVirtual().factory(), poll)));
    }
  }

  private static final class Scenario {
    /** How many threads wait in each way. */
    private static final int THREADS = 10;

    private final ThreadFactory virtual = Thread.ofVirtual().factory();
    private final StoreKind kind;
    private final CairnStore writer;
    private final ReadableStore store;

    /** Those that wait in a tail, a cursor or a consumer, which {@link #owners} has. */
    private final List<Running<Boolean>> inOwners = new ArrayList<>();

    private final List<AutoCloseable> owners = new ArrayList<>();
    private final List<Running<Boolean>> all = new ArrayList<>();
    private int round;

    Scenario(StoreKind kind, CairnStore writer, ReadableStore store) {
      this.kind = kind;
      this.writer = writer;
      this.store = store;
    }

    void run() throws Exception {
      startAll(NEVER);
      checkThatAllRest();
      for (int number = 0; number < THREADS; number++) {
        get(new Running<>(virtual, () -> writer.append(Message.of(topic(), "x"))));
      }
      for (Running<Boolean> wait : all) {
        assertTrue(get(wait), kind + ": a wait ended without its message");
      }

      startAll(GroupTest.SHORT);
      for (Running<Boolean> wait : all) {
        assertFalse(get(wait), kind + ": a wait did not run out of time");
      }

      startAll(NEVER);
      all.forEach(wait -> wait.thread.interrupt());
      for (Running<Boolean> wait : all) {
        assertTrue(givesUp(wait), kind + ": an interrupt did not end a wait");
      }

      startAll(NEVER);
      closeOwners();
      for (Running<Boolean> wait : inOwners) {
        failsWith(StoreClosedException.class, wait);
      }
      all.forEach(wait -> wait.thread.interrupt());

      interruptConsumer();

      startAll(NEVER);
      store.close();
      for (Running<Boolean> wait : all) {
        failsWith(StoreClosedException.class, wait);
      }
      closeOwners();
    }

    private String topic() {
      return "round-" + round;
    }

    private boolean hasGroups() {
      return store == writer && kind != StoreKind.WITHOUT_QUEUES;
    }

    private void startAll(Duration limit) throws Exception {
      closeOwners();
      all.clear();
      inOwners.clear();
      round++;
      String topic = topic();
      long end = writer.append(Message.of("other", "x")).endOffset();
      assertTrue(store.waitReadable(end - 1, LONG));
      Consumer common = hasGroups() ? consumer("common") : null;
      for (int number = 0; number < THREADS; number++) {
        LogScan scan = store.scan(end);
        start(() -> scan.next(limit).isPresent());
        start(() -> store.waitReadable(end, limit));
        MessageCursor cursor = store.cursor(end);
        start(cursor, () -> cursor.next(limit));
        MessageTail followed = store.follow(topic);
        start(followed, () -> followed.next(limit).isPresent());
        if (kind != StoreKind.WITHOUT_QUEUES) {
          start(() -> store.waitMessage(topic, 0, 0, limit));
          MessageTail tail = store.tail(topic, 0, 0, Filter.all());
          start(tail, () -> tail.next(limit).isPresent());
          MessageCursor ofQueue = store.cursor(topic, 0, 0, Filter.all());
          start(ofQueue, () -> ofQueue.next(limit));
        }
        if (hasGroups()) {
          start(() -> writer.waitDispatched(end + 1, limit));
          Consumer own = consumer("own-" + number);
          start(own, () -> takes(own, limit));
          start(common, () -> takes(common, limit));
        }
      }
      if (limit == NEVER) {
        eventually("a thread does not wait", () -> all.stream().allMatch(it -> sleeps(it.thread)));
      }
    }

    private Consumer consumer(String group) {
      ConsumerOptions.Builder options = ConsumerOptions.builder(group + "-" + round);
      return writer.groups().consumer(options.subscribe(topic()).startFromFirst().build());
    }

    private static boolean takes(Consumer consumer, Duration limit) {
      return consumer.poll(1, limit).size() == 1;
    }

    private Running<Boolean> start(Callable<Boolean> wait) {
      Running<Boolean> running = new Running<>(virtual, wait);
      all.add(running);
      return running;
    }

    private void start(AutoCloseable owner, Callable<Boolean> wait) {
      owners.add(owner);
      inOwners.add(start(wait));
    }

    static boolean sleeps(Thread thread) {
      Thread.State state = thread.getState();
      return state == Thread.State.WAITING || state == Thread.State.TIMED_WAITING;
    }

    /** The consumers of a shared store ask their leader from time to time, and others never. */
    private void checkThatAllRest() {
      if (kind.isShared()) {
        eventually(kind + ": too many platform threads", () -> lentThreads() <= 2 * THREADS);
        return;
      }
      eventually(kind + ": waits keep platform threads", () -> lentThreads() == 0);
      eventually(
          kind + ": threads wake up without a message",
          () -> {
            long before = nextToken();
            LockSupport.parkNanos(Duration.ofMillis(300).toNanos());
            return nextToken() == before + 1;
          });
    }

    /** A thread takes a token each time that it parks. */
    private static long nextToken() {
      long token = Completions.expect(() -> {});
      Completions.forget(token);
      return token;
    }

    private void interruptConsumer() throws Exception {
      if (!hasGroups()) {
        return;
      }
      try (Consumer consumer = consumer("interrupted")) {
        List<Running<Boolean>> polls = new ArrayList<>();
        for (int number = 0; number < THREADS; number++) {
          polls.add(start(() -> takes(consumer, NEVER)));
        }
        eventually("a poll does not wait", () -> polls.stream().allMatch(it -> sleeps(it.thread)));
        consumer.interrupt();
        polls.forEach(poll -> failsWith(CancellationException.class, poll));
      }
    }

    private void closeOwners() throws Exception {
      for (AutoCloseable owner : owners) {
        owner.close();
      }
      owners.clear();
    }

    /** A client can be asking a slow leader when it is interrupted. */
    private boolean givesUp(Running<Boolean> wait) throws Exception {
      try {
        return !get(wait);
      } catch (ExecutionException failed) {
        return kind.isClient()
            && assertInstanceOf(CairnException.class, failed.getCause()).status()
                == Status.WAIT_TIMEOUT;
      }
    }

    private void failsWith(Class<? extends Exception> expected, Running<Boolean> wait) {
      Throwable failure = assertThrows(ExecutionException.class, () -> get(wait), kind.name());
      assertInstanceOf(expected, failure.getCause(), kind.name());
    }
  }
}
