package io.cairnlog;

import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.lang.ref.WeakReference;
import java.net.URL;
import java.net.URLClassLoader;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ForkJoinPool;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;
import java.util.function.Supplier;
import org.junit.jupiter.api.Test;

/** Without an executor, futures complete on threads that no program can hold up. */
class CompletionThreadsTest extends StoreTestCase {
  /** Runs a callback on the thread that completes a future, and returns when it has begun. */
  private static <T> CompletableFuture<T> inCallback(CairnStore store, Supplier<T> callback) {
    Thread caller = Thread.currentThread();
    while (true) {
      CompletableFuture<Boolean> hasBegun = new CompletableFuture<>();
      CompletableFuture<T> result =
          store
              .appendAsync(message("x"))
              .thenApply(
                  appended -> {
                    // A future that is complete already runs its callback on the caller.
                    hasBegun.complete(Thread.currentThread() != caller);
                    return hasBegun.join() ? callback.get() : null;
                  });
      if (hasBegun.orTimeout(LONG.toSeconds(), TimeUnit.SECONDS).join()) {
        return result;
      }
    }
  }

  private CairnStore openSync() {
    return CairnStore.open(directory, small().flushMode(FlushMode.SYNC).build());
  }

  @Test
  void futuresCompleteWhileTheCommonPoolIsBusy() throws Exception {
    String oneThread = "-Djava.util.concurrent.ForkJoinPool.common.parallelism=1";
    runJvm(0, List.of(oneThread), BesideABusyPool.class, directory.toString());
  }

  static final class BesideABusyPool {
    public static void main(String[] arguments) throws Exception {
      CountDownLatch isBusy = new CountDownLatch(1);
      ForkJoinPool.commonPool()
          .submit(
              () -> {
                isBusy.countDown();
                Thread.sleep(NEVER.toMillis());
                return null;
              });
      await(isBusy);
      try (CairnStore store = CairnStore.open(Path.of(arguments[0]), small().build());
          QueueAppender queue = store.queue(TOPIC, 0)) {
        get(store.appendAsync(message("x")));
        get(queue.appendAsync(message("x")));
        get(store.flushAsync());
      }
    }
  }

  @Test
  void callbacksThatWaitHoldUpNoLaterFuture() throws Exception {
    CompletableFuture<Void> release = new CompletableFuture<>();
    List<CompletableFuture<Void>> callbacks = new ArrayList<>();
    try (CairnStore store = openSync()) {
      for (int number = 0; number < 20; number++) {
        callbacks.add(inCallback(store, release::join));
      }
      get(store.appendAsync(message("later")));
      get(store.flushAsync());
      assertTrue(callbacks.stream().noneMatch(CompletableFuture::isDone));
    } finally {
      release.complete(null);
    }
  }

  /** The results of several syncs can arrive as one group. */
  @Test
  void aCallbackCanWaitForAFutureOfItsOwnGroup() throws Exception {
    CompletableFuture<Void> later = new CompletableFuture<>();
    CompletableFuture<Void> done = new CompletableFuture<>();
    new DefaultCompleter()
        .complete(List.of(() -> done.complete(later.join()), () -> later.complete(null)));
    get(done);
  }

  @Test
  void aLaterGroupOvertakesManyCallbacksThatWait() throws Exception {
    CompletableFuture<Void> later = new CompletableFuture<>();
    CountDownLatch done = new CountDownLatch(1_000_000);
    Runnable waits =
        () -> {
          later.join();
          done.countDown();
        };
    Completer completer = new DefaultCompleter();
    completer.complete(Collections.nCopies((int) done.getCount(), waits));
    completer.complete(List.of(() -> later.complete(null)));
    await(done);
  }

  /** Each callback adds the next group, so the backlog never ends. */
  @Test
  void aGroupIsNotOvertakenForAsLongAsTheLoadLasts() throws Exception {
    Completer completer = new DefaultCompleter();
    CountDownLatch first = new CountDownLatch(100);
    Runnable load =
        new Runnable() {
          @Override
          public void run() {
            LockSupport.parkNanos(TimeUnit.MILLISECONDS.toNanos(2));
            if (first.getCount() > 0) {
              completer.complete(List.of(this));
            }
          }
        };
    for (long left = first.getCount(); left > 0; left--) {
      completer.complete(List.of(load, first::countDown));
    }
    await(first);
  }

  @Test
  void aCallbackCanUseAndCloseItsStore() throws Exception {
    CairnStore store = openSync();
    Supplier<Boolean> callback =
        () -> {
          store.appendAsync(message("inner")).join();
          store.flushAsync().join();
          store.close();
          return store.isClosed();
        };
    assertTrue(get(inCallback(store, callback)));
  }

  @Test
  void anExecutorThatBlocksHoldsUpNoOtherStore() throws Exception {
    CompletableFuture<Void> release = new CompletableFuture<>();
    StoreOptions direct = small().completionExecutor(Runnable::run).build();
    try (CairnStore store = CairnStore.open(directory.resolve("direct"), direct);
        CairnStore other = CairnStore.open(directory.resolve("other"), small().build())) {
      CompletableFuture<Void> callback = inCallback(store, release::join);
      get(other.appendAsync(message("x")));
      assertFalse(callback.isDone());
    } finally {
      release.complete(null);
    }
  }

  @Test
  void theThreadIsADaemonThatEndsWhileTheStoreIsOpen() throws Exception {
    try (CairnStore store = openSync()) {
      Thread thread = get(inCallback(store, Thread::currentThread));
      assertTrue(thread.isDaemon());
      assertSame(ClassLoader.getSystemClassLoader(), thread.getContextClassLoader());
      eventually("the idle thread stays", () -> !thread.isAlive());
    }
  }

  /** As in a server that has the jar, and whose programs come and go. */
  @Test
  void aThreadKeepsNothingOfTheProgramThatStartedIt() throws Exception {
    List<Thread> made = new ArrayList<>();
    WeakReference<ClassLoader> program = new WeakReference<>(runProgram(made));
    eventually(
        "the thread refers to the program",
        () -> {
          System.gc();
          return program.get() == null;
        });
    assertNull(made.get(0).getThreadGroup().getParent());
  }

  private static ClassLoader runProgram(List<Thread> made) throws Exception {
    URL[] classes = {Program.class.getProtectionDomain().getCodeSource().getLocation()};
    try (URLClassLoader loader = new URLClassLoader(classes, null)) {
      Runnable makeThread = () -> made.add(OwnThreads.newThread(() -> {}, "cairnlog-test"));
      Class<?> program = loader.loadClass(Program.class.getName());
      program.getMethod("run", Runnable.class).invoke(null, makeThread);
      return loader;
    }
  }

  /** Calls the library on a thread that refers to the program in each way. */
  public static final class Program {
    private static final ThreadLocal<Object> CONTEXT = new InheritableThreadLocal<>();

    public static void run(Runnable library) throws InterruptedException {
      Runnable call =
          () -> {
            CONTEXT.set(new Program());
            library.run();
          };
      Thread thread = new Thread(call);
      thread.setContextClassLoader(Program.class.getClassLoader());
      thread.start();
      thread.join();
    }
  }
}
