package io.cairnlog;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.LockSupport;
import java.util.function.BooleanSupplier;

/**
 * A member of a consumer group whose messages go to a {@link MessageListener}.
 *
 * <p>It works until you close it or its store, also if your program no longer refers to it. It does
 * not keep the program alive, except with {@link PushOptions#keepAlive}. When the virtual machine
 * ends, it waits for running calls of the listener, for at most 10 seconds.
 */
public final class PushConsumer implements AutoCloseable {
  private final CairnStore store;
  private final ListenerLoop loop;
  private final Consumer consumer;
  private final MessageListener listener;
  private final PushOptions options;
  private final List<Worker> workers = new ArrayList<>();
  private final List<Thread> threads = new ArrayList<>();
  private final AtomicInteger running;

  /** Whether a close with a limit has given up. Nothing waits for the calls again then. */
  private volatile boolean isAbandoned;

  private PushConsumer(
      CairnStore store, ConsumerOptions group, PushOptions options, MessageListener listener) {
    byte[] request = (options.interrupts() ? group.withTimeout() : group).toBytes();
    int count = options.threads();
    this.store = store;
    this.loop =
        new ListenerLoop(
            store.call(handle -> Native.listenerOpen(handle, request, count, options.maxBatch())));
    this.consumer = new Consumer(loop.call(Native::listenerConsumer), store, group);
    this.listener = listener;
    this.options = options;
    this.running = new AtomicInteger(count);
  }

  static PushConsumer start(
      CairnStore store, ConsumerOptions group, PushOptions options, MessageListener listener) {
    Objects.requireNonNull(listener, "listener");
    PushConsumer consumer = new PushConsumer(store, group, options, listener);
    consumer.startThreads();
    return consumer;
  }

  private void startThreads() {
    int started = 0;
    try {
      for (int number = 0; number < options.threads(); number++) {
        workers.add(new Worker(number));
        String name = "cairnlog-consume-" + consumer.group() + "-" + number;
        threads.add(options.newThread(workers.get(number), name));
      }
      Listeners.add(this);
      if (loop.call(Native::listenerHasTimeout)) {
        String name = "cairnlog-overdue-" + consumer.group();
        Thread watcher = new Thread(() -> repeat(this::watch), name);
        watcher.setDaemon(true);
        watcher.start();
      }
      for (; started < threads.size(); started++) {
        threads.get(started).start();
      }
    } catch (Throwable failure) {
      // A thread cannot start. The others end, and the last one leaves the group.
      stop();
      for (int number = started; number < options.threads(); number++) {
        ended(number);
      }
      throw failure;
    }
  }

  /**
   * Returns the consumer that polls for the listener. If you poll it, the listener does not get
   * these messages. If you close it, this object closes, too.
   */
  public Consumer consumer() {
    return consumer;
  }

  /** Returns whether this consumer or its store is closed. */
  public boolean isClosed() {
    return consumer.isClosed();
  }

  /** Returns what the threads are doing. */
  public ListenerState state() {
    return loop.state();
  }

  /**
   * Begins no further call of the listener, and returns at once. The consumer leaves the group
   * after the last running call.
   */
  public void stop() {
    loop.stop();
  }

  /**
   * Stops, and waits until all running calls of the listener have ended. An interrupt does not end
   * the wait. A call that ends the program with {@link System#exit} does.
   *
   * <p>In the listener it returns at once.
   */
  @Override
  public void close() {
    stop();
    if (!isAbandoned && !threads.contains(Thread.currentThread())) {
      Listeners.await(threads, Long.MAX_VALUE);
    }
  }

  /**
   * Like {@link #close()}, but waits for a limited time.
   *
   * @return false if calls still run. The consumer has then left the group, which redelivers their
   *     messages, and a later close does not wait for them
   */
  public boolean close(Duration limit) {
    stop();
    if (threads.contains(Thread.currentThread())) {
      return false;
    }
    Listeners.await(threads, Waiting.nanos(limit));
    isAbandoned = state().busyThreads() > 0;
    Listeners.remove(this);
    consumer.close();
    return !isAbandoned;
  }

  List<Thread> threads() {
    return threads;
  }

  CairnStore store() {
    return store;
  }

  /**
   * Makes steps until one returns false. Any thread can run out of memory because of another, also
   * in its first pause. While a lambda is linked, that becomes an {@link InternalError}.
   */
  private static void repeat(BooleanSupplier step) {
    boolean hasFailed = false;
    for (boolean goesOn = true; goesOn; ) {
      try {
        if (hasFailed) {
          LockSupport.parkNanos(100_000_000);
        }
        goesOn = step.getAsBoolean();
        hasFailed = false;
      } catch (OutOfMemoryError | InternalError passing) {
        hasFailed = true;
      }
    }
  }

  private boolean watch() {
    long[] overdue = loop.nextOverdue();
    if (overdue != null && options.interrupts()) {
      workers.get((int) overdue[0]).interrupt(overdue[1]);
    }
    return overdue != null;
  }

  private void ended(int thread) {
    loop.endThread(thread);
    if (running.decrementAndGet() == 0) {
      consumer.close();
      loop.close();
      Listeners.remove(this);
    }
  }

  /** The work of one thread. */
  private final class Worker implements Runnable {
    private final int number;

    /** The status that the engine must still get for the last call. Null if it has it. */
    private @Nullable ConsumeStatus owed;

    /** The thread, while it is in the listener. */
    private @Nullable Thread calling;

    /** A call that was overdue before its thread had reached the listener, or -1. */
    private long overdue = -1;

    Worker(int number) {
      this.number = number;
    }

    @Override
    public void run() {
      try {
        repeat(this::serve);
      } finally {
        ended(number);
      }
    }

    /** Returns false if the thread must end. */
    private boolean serve() {
      finish();
      // The thread can run out of memory when it has got messages, and not yet called the listener.
      owed = ConsumeStatus.GIVE_BACK;
      byte[] given;
      try {
        given = loop.next(number);
      } catch (CairnException failure) {
        Diagnostics.report("messages of group " + consumer.group() + " cannot be read", failure);
        return true;
      }
      if (given == null) {
        return false;
      }
      List<Delivery> deliveries = consumer.deliveries(given);
      owed = ConsumeStatus.RETRY_LATER;
      try {
        owed = ask(deliveries);
      } catch (Throwable failure) {
        owed = loop.statusAfter(number, failure);
        report(deliveries, failure, owed);
      }
      finish();
      deliveries.forEach(delivery -> delivery.batch().endAttempt(delivery.index()));
      return true;
    }

    private void finish() {
      // An interrupt that the listener left behind must not end the wait for a stalled leader.
      Thread.interrupted();
      try {
        if (owed != null) {
          loop.finish(number, owed);
        }
      } catch (CairnException failure) {
        String group = consumer.group();
        Diagnostics.report("a message of group " + group + " cannot be sent back", failure);
      }
      owed = null;
    }

    private ConsumeStatus ask(List<Delivery> deliveries) throws Exception {
      // An interrupt from before the call is not meant for it.
      Thread.interrupted();
      setCalling(Thread.currentThread());
      try {
        return Objects.requireNonNull(listener.consume(deliveries), "the listener's answer");
      } finally {
        setCalling(null);
      }
    }

    private synchronized void setCalling(@Nullable Thread thread) {
      calling = thread;
      if (thread != null && overdue >= 0) {
        interrupt(overdue);
      }
    }

    /** Interrupts a call if it still runs. */
    synchronized void interrupt(long call) {
      overdue = calling == null ? call : -1;
      if (calling != null && loop.isRunning(number, call)) {
        calling.interrupt();
      }
    }

    private void report(List<Delivery> deliveries, Throwable failure, ConsumeStatus status) {
      String who = "a listener of group " + consumer.group();
      if (status == ConsumeStatus.GIVE_BACK) {
        Diagnostics.warn(who + " was stopped", failure);
      } else if (options.errorHandler() == null) {
        Diagnostics.report(who + " failed", failure);
      } else {
        try {
          options.errorHandler().accept(deliveries, failure);
        } catch (Throwable alsoFailed) {
          Diagnostics.report(who + " failed", failure);
          Diagnostics.report("the error handler of " + who + " failed", alsoFailed);
        }
      }
    }
  }

  @Override
  public String toString() {
    return "PushConsumer[group=" + consumer.group() + (isClosed() ? ", closed]" : ", open]");
  }
}
