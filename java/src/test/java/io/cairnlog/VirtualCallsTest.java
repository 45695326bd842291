package io.cairnlog;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertIterableEquals;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.AbstractList;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ThreadFactory;
import java.util.function.Supplier;
import java.util.stream.Collectors;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;

/** One table of calls has the same results and errors on a platform thread and a virtual one. */
class VirtualCallsTest extends StoreTestCase {
  @Test
  void eachCallHasTheSameOutcomeOnBothKindsOfThread() throws Exception {
    VirtualThreads.runProgram(Comparing.class, directory);
  }

  @Test
  @NeedsLinux("LD_PRELOAD")
  void aFailedSyncHasTheSameErrorsOnBothKindsOfThread() throws Exception {
    Path store = directory.resolve("store");
    VirtualThreads.runProgram(FailingCalls.command("fdatasync", store), Failing.class, store);
  }

  static final class Failing {
    public static void main(String[] arguments) throws Exception {
      Path store = Path.of(arguments[0]);
      Callable<List<String>> calls = () -> new Table(StoreKind.SYNC, store).failSync();
      List<String> expected = get(new VirtualThreads.Running<>(Thread::new, calls));
      assertTrue(expected.get(0).contains("StorageException"), expected.get(0));
      Files.move(store, store.resolveSibling("first"));
      List<String> found = get(new VirtualThreads.Running<>(Thread.ofVirtual().factory(), calls));
      assertIterableEquals(expected, found);
    }
  }

  static final class Comparing {
    public static void main(String[] arguments) throws Exception {
      for (StoreKind kind : StoreKind.values()) {
        List<String> expected = outcomes(kind, Thread::new, Path.of(arguments[0], kind + "-1"));
        List<String> found =
            outcomes(kind, Thread.ofVirtual().factory(), Path.of(arguments[0], kind + "-2"));
        assertIterableEquals(expected, found, kind.name());
      }
    }

    private static List<String> outcomes(StoreKind kind, ThreadFactory threads, Path directory)
        throws Exception {
      return get(new VirtualThreads.Running<>(threads, () -> new Table(kind, directory).run()));
    }
  }

  private static final class Table {
    private static final Duration SHORT = GroupTest.SHORT;
    private static final String EMPTY = "empty";

    private final List<String> outcomes = new ArrayList<>();
    private final Thread thread = Thread.currentThread();
    private final StoreKind kind;
    private final Path directory;
    private CairnStore store;
    private QueueAppender queue;

    Table(StoreKind kind, Path directory) {
      this.kind = kind;
      this.directory = directory;
    }

    List<String> run() {
      try (StoreKind.Opened opened = kind.open(directory, small())) {
        store = opened.store;
        queue = store.queue(TOPIC, 0);
        appendEachBody();
        refuse();
        waitAndRead();
        if (kind != StoreKind.WITHOUT_QUEUES) {
          consume();
          checkTransaction();
        }
        // In a client, the outcome depends on how soon its leader answers.
        if (kind != StoreKind.WITHOUT_QUEUES && !kind.isClient()) {
          interrupt();
        }
        callFromCallback();
        callAfterClose();
      }
      reportProgress();
      return outcomes;
    }

    List<String> failSync() {
      store = kind.open(directory, small()).store;
      note("failed append", () -> store.append(message("x")));
      note("fenced append", () -> store.append(message("x")));
      noteEnd("fenced flush", store::flush);
      note("fenced flush async", store::flushAsync);
      note("fenced wait", () -> store.waitDurable(store.maxOffset(), LONG));
      note("fenced follow", () -> next(store.follow(TOPIC), SHORT));
      noteEnd("fenced close", store::close);
      return outcomes;
    }

    private void appendEachBody() {
      byte[] bytes = Body.TEXT.getBytes(UTF_8);
      append("text", () -> Message.of(TOPIC, Body.TEXT));
      append("array", () -> Message.of(TOPIC, bytes));
      stored("array as body", () -> queue.appendBody(bytes));
      stored("part as body", () -> queue.appendBody(("<" + Body.TEXT).getBytes(UTF_8), 1, 8));
      for (Body body : Body.values()) {
        ByteBuffer buffer = body.make();
        String before = buffer.toString();
        append(body.name(), () -> Message.of(TOPIC, buffer));
        append(body + " with tag", () -> Message.builder(TOPIC, buffer).tag("new").build());
        stored(body + " as body", () -> queue.appendBody(buffer));
        note(body + " recurring", () -> store.every("1d", "daily", Message.of("series", buffer)));
        note(body + " half", () -> store.transactions().begin(Message.of("halves", buffer)));
        noteEnd(body + " for an outbox", () -> Outbox.check(store, Message.of(TOPIC, buffer)));
        assertEquals(before, buffer.toString());
      }
    }

    private void append(String name, Supplier<Message> messages) {
      Message message = messages.get();
      appended(name, () -> store.append(message));
      appended(name + " async", () -> get(store.appendAsync(message)));
      appended(name + " to a queue", () -> queue.append(message));
      appended(name + " to a queue async", () -> get(queue.appendAsync(message)));
      appended(name + " in a list", () -> store.appendAll(ofThisThread(message)).get(0));
      appended(name + " if", () -> store.appendIf(message, store.nextQueueOffset(TOPIC, 0)));
      EncodedBatch batch = EncodedBatch.of(Message.builder(TOPIC).build(), List.of(message));
      appended(name + " batch", () -> store.appendBatch(batch));
      long next = store.nextQueueOffset(TOPIC, 0);
      appended(name + " batch if", () -> store.appendBatchIf(batch, next));
    }

    /** A list like the lazy ones of a database session. */
    private List<Message> ofThisThread(Message message) {
      return new AbstractList<>() {
        @Override
        public Message get(int index) {
          assertSame(thread, Thread.currentThread());
          return message;
        }

        @Override
        public int size() {
          return 1;
        }
      };
    }

    private void refuse() {
      Message empty = Message.of(TOPIC, new byte[0]);
      Message large = Message.of(TOPIC, new byte[2 << 20]);
      for (Message wrong : Arrays.asList(empty, large, Message.of("no/slash", "x"), null)) {
        note("wrong", () -> store.append(wrong));
        note("wrong async", () -> get(store.appendAsync(wrong)));
        note("wrong to a queue", () -> queue.append(wrong));
        note("wrong in a list", () -> store.appendAll(Arrays.asList(message("x"), wrong)));
      }
      note("empty body", () -> queue.appendBody(ByteBuffer.allocate(0)));
      note("no body", () -> queue.appendBody((ByteBuffer) null));
      note("outside the array", () -> queue.appendBody(new byte[1], 1, 1));
      note("conflict", () -> store.appendIf(message("x"), 0));
      Message unique = Message.builder("unique", "x").uniqueKey("once").build();
      note("first", () -> store.append(unique));
      note("repeated", () -> store.append(unique));
      Message hasty = Message.builder(TOPIC, "x").waitStoreOk(false).build();
      note("not waiting", () -> store.append(hasty));
      note("no record", () -> store.readAt(7));
    }

    private void waitAndRead() {
      long end = store.append(message("last")).endOffset();
      noteEnd("flush", store::flush);
      note("flush async", () -> get(store.flushAsync()));
      note("durable", () -> store.waitDurable(end, LONG));
      note("durable after the end", () -> store.waitDurable(1 << 30, LONG));
      note("dispatched", () -> store.waitDispatched(end, LONG));
      note("not dispatched", () -> store.waitDispatched(1 << 30, SHORT));
      note("readable", () -> store.waitReadable(0, LONG));
      note("not readable", () -> store.waitReadable(1 << 30, SHORT));
      note("negative offset", () -> store.waitReadable(-1, LONG));
      note("message", () -> store.waitMessage(TOPIC, 0, 0, LONG));
      note("no message", () -> store.waitMessage(EMPTY, 0, 0, SHORT));
      note("no such topic", () -> store.waitMessage("no/slash", 0, 0, LONG));
      note("scan", () -> store.scan().next(LONG).map(MessageView::text));
      note("follow", () -> next(store.follow(TOPIC), LONG));
      note("follow nothing", () -> next(store.follow(EMPTY), SHORT));
      note("tail", () -> next(store.tail(TOPIC, 0, 0, Filter.tags("new")), LONG));
      note("tail without a match", () -> next(store.tail(TOPIC, 0, 0, Filter.tags("no")), SHORT));
      note("negative limit", () -> next(store.follow(EMPTY), Duration.ofSeconds(-1)));
      note("longest limit", () -> next(store.follow(TOPIC), Duration.ofSeconds(Long.MAX_VALUE)));
      note("cursor", () -> store.cursor().next(LONG));
    }

    private static Object next(MessageTail tail, Duration limit) {
      try (tail) {
        return tail.next(limit).map(MessageView::text);
      }
    }

    private Consumer consumer(String topic) {
      ConsumerOptions.Builder options = ConsumerOptions.builder(topic).subscribe(topic);
      return store.groups().consumer(options.startFromFirst().build());
    }

    private void consume() {
      String id = store.append(Message.of("jobs", "x")).offsetMessageId();
      Consumer consumer = consumer("jobs");
      note("no result yet", () -> statusOf(() -> store.groups().result("jobs", id, SHORT)));
      note("poll of 0", () -> consumer.poll(0, LONG));
      Delivery job = consumer.poll(1, LONG).get(0);
      note("result stored", () -> job.acknowledgeWithResult(new byte[] {7}));
      note("acknowledged twice", () -> consumer.acknowledge(job));
      note("result", () -> store.groups().result("jobs", id, LONG).map(result -> result[0]));
      note("empty poll", () -> consumer.poll(1, SHORT));
      consumer.interrupt();
      note("poll after interrupt", () -> consumer.poll(1, NEVER));
      note("next poll", () -> consumer.poll(1, SHORT));
      consumer.close();
      note("poll after close", () -> consumer.poll(1, NEVER));
    }

    private void interrupt() {
      try (Consumer idle = consumer(EMPTY);
          Consumer busy = consumer(TOPIC)) {
        thread.interrupt();
        appended("interrupted append", () -> store.append(message(Body.TEXT)));
        noteEnd("interrupted flush", store::flush);
        note("interrupted follow", () -> next(store.follow(TOPIC), NEVER));
        note("interrupted empty follow", () -> next(store.follow(EMPTY), NEVER));
        note("interrupted wait", () -> store.waitMessage(EMPTY, 0, 0, NEVER));
        note("interrupted poll", () -> busy.poll(1, NEVER).size());
        note("interrupted empty poll", () -> idle.poll(1, NEVER));
        assertTrue(Thread.interrupted());
      }
    }

    /** The thread of a checker inherits from the thread that sets it. */
    private void checkTransaction() {
      InheritableThreadLocal<String> tenant = new InheritableThreadLocal<>();
      tenant.set("acme");
      CompletableFuture<String> inherited = new CompletableFuture<>();
      StoreOptions options = small().transactionTimeoutMs(1).transactionCheckIntervalMs(10).build();
      try (CairnStore own = CairnStore.open(Path.of(directory + "-checked"), options)) {
        own.transactions()
            .setChecker(
                check -> {
                  inherited.complete(tenant.get());
                  return TransactionAnswer.ROLLBACK;
                });
        own.transactions().begin(message("x"));
        note("checker", () -> get(inherited));
      }
    }

    private void callFromCallback() {
      note(
          "append in a callback",
          () -> get(store.flushAsync().thenApply(none -> store.appendAsync(message("x")).join())));
    }

    private void callAfterClose() {
      MessageTail tail = store.follow(EMPTY);
      for (int round = 0; round < 2; round++) {
        noteEnd("close", store::close);
        note("closed append", () -> store.append(message("x")));
        note("closed async", () -> store.appendAsync(message("x")));
        note("closed list", () -> store.appendAll(List.of(message("x"))));
        note("closed queue", () -> queue.append(message("x")));
        note("closed queue async", () -> queue.appendAsync(message("x")));
        note("closed body", () -> queue.appendBody(new byte[1]));
        noteEnd("closed flush", store::flush);
        note("closed flush async", store::flushAsync);
        note("closed tail", () -> tail.next(NEVER));
        note("closed wait", () -> store.waitReadable(0, NEVER));
        queue.close();
        tail.close();
      }
    }

    private void reportProgress() {
      List<Thread> told = new ArrayList<>();
      StoreOptions.Builder options = small();
      options.onRecoveryProgress(progress -> told.add(Thread.currentThread()));
      kind.open(directory, options).close();
      CairnStore.planRecovery(directory, options.build());
      assertEquals(Set.of(thread), Set.copyOf(told));
    }

    private void appended(String name, Callable<AppendResult> append) {
      stored(name, () -> append.call().physicalOffset());
    }

    /** Checks that an append succeeds, and stores {@link Body#TEXT} at the offset it returns. */
    private void stored(String name, Callable<Long> append) {
      try (MessageBatch batch = store.readAt(append.call())) {
        assertEquals(Body.TEXT, batch.get(0).text(), name);
        outcomes.add(name + ": " + batch.get(0).queueOffset() + " " + batch.get(0).tag());
      } catch (Exception e) {
        throw new AssertionError(kind + ": " + name, e);
      }
    }

    private void noteEnd(String name, Runnable call) {
      note(
          name,
          () -> {
            call.run();
            return "returned";
          });
    }

    private void note(String name, Callable<?> call) {
      Object outcome;
      try {
        outcome = call.call();
      } catch (Exception e) {
        outcome = e;
      }
      outcomes.add(name + ": " + describe(outcome) + ", interrupted " + thread.isInterrupted());
    }

    private static Status statusOf(Executable call) {
      return assertThrows(CairnException.class, call).status();
    }

    /** Leaves out sizes and physical offsets, because a client's records have a random mark. */
    private String describe(Object outcome) {
      if (outcome instanceof List<?> list) {
        return list.stream().map(this::describe).collect(Collectors.joining("; "));
      }
      if (outcome instanceof AppendResult result) {
        return List.of(result.queueId(), result.queueOffset(), result.messageCount())
            + " repeated "
            + result.repeated();
      }
      if (outcome instanceof CairnException failure) {
        boolean showsCaller =
            Arrays.stream(failure.getStackTrace())
                .anyMatch(frame -> frame.getClassName().equals(Table.class.getName()));
        List<Object> fields =
            List.of(failure.status(), failure.osCode(), failure.path(), failure.offset());
        String text = failure.toString().replace(directory.toString(), "").replaceAll("\\d+", "N");
        return (text + " " + fields + describe(failure.appended()) + " " + showsCaller)
            .replace(directory.toString(), "");
      }
      // The JVM leaves the text out of a frequent NullPointerException.
      return String.valueOf(outcome instanceof NullPointerException ? outcome.getClass() : outcome);
    }
  }
}
