package io.cairnlog;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.io.IOException;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.FutureTask;
import java.util.concurrent.ThreadFactory;

/** Runs programs and calls of the tests on virtual threads. */
final class VirtualThreads {
  /** Options for a JVM with one carrier. It hangs if a virtual thread blocks that. */
  static final List<String> ONE_CARRIER =
      List.of(
          "-Djdk.virtualThreadScheduler.parallelism=1",
          "-Djdk.virtualThreadScheduler.maxPoolSize=1");

  private VirtualThreads() {}

  /** Runs a program that must print nothing, with {@link #ONE_CARRIER}. */
  static void runProgram(Class<?> main, Path directory) throws IOException, InterruptedException {
    runProgram(List.of(), main, directory);
  }

  /** Like the method above, with the beginning of the command. */
  static void runProgram(List<String> prefix, Class<?> main, Path directory)
      throws IOException, InterruptedException {
    List<String> java = new ArrayList<>(prefix);
    java.addAll(StoreTestCase.QUICK_JAVA);
    List<String> options = new ArrayList<>(StoreTestCase.CHECKED);
    options.addAll(ONE_CARRIER);
    StoreTestCase.Said said = StoreTestCase.runJvm(java, 0, options, main, directory.toString());
    assertEquals("", said.output(), said.errors());
  }

  /** A call that runs on a thread of its own. */
  static final class Running<T> extends FutureTask<T> {
    final Thread thread;

    Running(ThreadFactory threads, Callable<T> call) {
      super(call);
      thread = threads.newThread(this);
      thread.setDaemon(true);
      thread.start();
    }
  }
}
