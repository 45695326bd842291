package io.cairnlog;

import java.nio.ByteBuffer;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;
import java.util.function.LongSupplier;
import java.util.function.Supplier;

/**
 * A daemon thread that takes what the engine has for Java.
 *
 * <p>It ends about a second after the last store was closed. Otherwise it would keep the class
 * loader in memory, with all classes of a program that a server has stopped.
 */
final class EngineThread {
  /** The number of open stores, and of running calls that may open one. */
  private static final AtomicInteger USERS = new AtomicInteger();

  private final String name;
  private final Supplier<byte[]> source;
  private final Consumer<ByteBuffer> receiver;
  private final BooleanSupplier expectsMore;
  private final AtomicBoolean running = new AtomicBoolean();

  /** {@code source} waits for up to a second, and then returns null. */
  EngineThread(String name, Supplier<byte[]> source, Consumer<ByteBuffer> receiver) {
    this(name, source, receiver, () -> false);
  }

  /** While {@code expectsMore} is true, the thread also stays without a store. */
  EngineThread(
      String name,
      Supplier<byte[]> source,
      Consumer<ByteBuffer> receiver,
      BooleanSupplier expectsMore) {
    this.name = name;
    this.source = source;
    this.receiver = receiver;
    this.expectsMore = expectsMore;
  }

  /** Opens a store. {@link #release} must follow. */
  static long open(LongSupplier open) {
    return during(
        () -> {
          long store = open.getAsLong();
          USERS.incrementAndGet();
          return store;
        });
  }

  /** Releases a store. */
  static void release(long store) {
    Native.storeRelease(store);
    USERS.decrementAndGet();
  }

  /** Makes a call that works on a store for itself. What it reports gets to the logger. */
  static <T> T during(Supplier<T> call) {
    USERS.incrementAndGet();
    try {
      Diagnostics.start();
      return LentThreads.call(call);
    } finally {
      USERS.decrementAndGet();
    }
  }

  /** Starts the thread if it does not run. */
  void start() {
    if (running.get() || !running.compareAndSet(false, true)) {
      return;
    }
    try {
      OwnThreads.newThread(this::run, name).start();
    } catch (Throwable failure) {
      running.set(false);
      throw failure;
    }
  }

  private void run() {
    while (true) {
      try {
        byte[] taken = source.get();
        if (taken != null) {
          receiver.accept(Wire.reader(taken));
        } else if (!isNeeded() && ends()) {
          return;
        }
      } catch (Throwable failure) {
        // Continue after every failure, because no other thread takes what comes later.
        report(failure);
      }
    }
  }

  private static void report(Throwable failure) {
    try {
      Diagnostics.report("cannot pass on what the engine reports", failure);
    } catch (OutOfMemoryError alsoFailed) {
      // Another thread has filled the heap.
    }
  }

  /** Decides whether the thread ends. A store that was opened meanwhile may rely on it. */
  private boolean ends() {
    running.set(false);
    return !isNeeded() || !running.compareAndSet(false, true);
  }

  private boolean isNeeded() {
    return USERS.get() > 0 || expectsMore.getAsBoolean();
  }
}
