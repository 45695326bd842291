package io.cairnlog;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.io.IOException;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.FutureTask;
import java.util.concurrent.ThreadFactory;

/** Virtual threads for tests that are compiled for Java 11. */
final class VirtualThreads {
  private VirtualThreads() {}

  /**
   * Runs a program that must print nothing, on the newest JDK beside that of the tests. It has one
   * carrier, so it hangs if a virtual thread blocks that.
   */
  static void runProgram(Class<?> main, Path directory) throws IOException, InterruptedException {
    runProgram(List.of(), main, directory);
  }

  /** Like the method above, with the beginning of the command. */
  static void runProgram(List<String> prefix, Class<?> main, Path directory)
      throws IOException, InterruptedException {
    Path newest = RuntimeTest.newestJdk();
    if (RuntimeTest.versionOf(newest) < 21) {
      System.out.println("*** LEFT OUT: virtual threads: there is no JDK 21 or later ***");
      return;
    }
    List<String> java = new ArrayList<>(StoreTestCase.QUICK_JAVA);
    java.set(0, newest + "/bin/java");
    java.addAll(0, prefix);
    List<String> options = new ArrayList<>(StoreTestCase.CHECKED);
    options.add("-Djdk.virtualThreadScheduler.parallelism=1");
    options.add("-Djdk.virtualThreadScheduler.maxPoolSize=1");
    options.add("--enable-native-access=ALL-UNNAMED");
    StoreTestCase.Said said = StoreTestCase.runJvm(java, 0, options, main, directory.toString());
    assertEquals("", said.output, said.errors);
  }

  static ThreadFactory factory() {
    try {
      Object builder = Thread.class.getMethod("ofVirtual").invoke(null);
      return (ThreadFactory)
          Class.forName("java.lang.Thread$Builder").getMethod("factory").invoke(builder);
    } catch (ReflectiveOperationException e) {
      throw new AssertionError(e);
    }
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
