package io.cairnlog;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicReference;

/**
 * A member of a consumer group whose messages go to a {@link MessageListener}.
 *
 * <p>It works until you close it or its store, also if your program no longer refers to it. It does
 * not keep the program alive, except with {@link PushOptions#keepAlive}. When the virtual machine
 * ends, it waits for running calls of the listener, for at most 10 seconds.
 */
public final class PushConsumer implements AutoCloseable {
  /** The limit of one poll. A thread notices within this time that it must end. */
  private static final Duration POLL = Duration.ofMillis(100);

  /**
   * The pause after a failed poll or a stopped call. It is short, because other queues may have
   * messages.
   */
  private static final long PAUSE_MS = 100;

  private final CairnStore store;
  private final Consumer consumer;
  private final MessageListener listener;
  private final int maxBatch;
  private final List<Thread> threads = new ArrayList<>();
  private final AtomicInteger running;
  private final CountDownLatch stopping = new CountDownLatch(1);
  private final AtomicReference<String> lastError = new AtomicReference<>();

  private PushConsumer(
      CairnStore store, ConsumerOptions options, PushOptions push, MessageListener listener) {
    this.store = store;
    this.consumer = store.groups().consumer(options, true);
    this.listener = listener;
    this.maxBatch = push.maxBatch();
    this.running = new AtomicInteger(push.threads());
    for (int number = 0; number < push.threads(); number++) {
      Thread thread =
          new Thread(this::run, "cairnlog-consume-" + consumer.group() + "-" + number);
      thread.setDaemon(!push.keepsAlive());
      threads.add(thread);
    }
  }

  static PushConsumer start(
      CairnStore store, ConsumerOptions options, PushOptions push, MessageListener listener) {
    Objects.requireNonNull(listener, "listener");
    push.check();
    PushConsumer consumer = new PushConsumer(store, options, push, listener);
    Listeners.add(consumer);
    int started = 0;
    try {
      for (Thread thread : consumer.threads) {
        thread.start();
        started++;
      }
      return consumer;
    } catch (Throwable failure) {
      // A thread cannot start. The others end, and the last one leaves the group.
      consumer.stopping.countDown();
      consumer.ended(push.threads() - started);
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

  /**
   * Waits until all running calls of the listener have ended, and leaves the group. An interrupt
   * does not end the wait. A call that ends the program with {@link System#exit} does.
   *
   * <p>In the listener it returns at once. The consumer then leaves the group after the last call.
   */
  @Override
  public void close() {
    stop();
    if (threads.contains(Thread.currentThread())) {
      return;
    }
    Listeners.await(threads);
  }

  /** Ends the polls. Running calls of the listener continue. */
  void stop() {
    stopping.countDown();
  }

  List<Thread> threads() {
    return threads;
  }

  CairnStore store() {
    return store;
  }

  private void run() {
    try {
      while (stopping.getCount() > 0) {
        serve();
        // Clear an interrupt that the listener left behind. It would end each poll at once.
        Thread.interrupted();
      }
    } catch (StoreClosedException closed) {
      // The consumer or the store is closed, so there are no more messages.
    } finally {
      ended(1);
    }
  }

  private void ended(int count) {
    if (count > 0 && running.addAndGet(-count) == 0) {
      consumer.close();
      Listeners.remove(this);
    }
  }

  private void serve() {
    try {
      List<Delivery> deliveries = consumer.pollQuietly(maxBatch, POLL);
      if (!deliveries.isEmpty()) {
        ConsumeStatus status = ask(deliveries);
        // An interrupt that the listener left behind must not end the wait for a stalled leader.
        Thread.interrupted();
        answer(deliveries, status);
      }
    } catch (StoreClosedException closed) {
      throw closed;
    } catch (CancellationException interrupted) {
      // Consumer.interrupt has no meaning for a listener, so this thread polls again.
    } catch (Throwable failure) {
      // Log the same failure only once, because the store tries again every second.
      if (!failure.toString().equals(lastError.getAndSet(failure.toString()))) {
        Diagnostics.report("messages of group " + consumer.group() + " cannot be read", failure);
      }
      pause();
    }
  }

  private ConsumeStatus ask(List<Delivery> deliveries) {
    try {
      return Objects.requireNonNull(listener.consume(deliveries), "the listener's answer");
    } catch (Throwable failure) {
      if (Stops.isStop(failure)) {
        Diagnostics.warn("a listener of group " + consumer.group() + " was stopped", failure);
        return ConsumeStatus.GIVE_BACK;
      }
      Diagnostics.report("a listener of group " + consumer.group() + " failed", failure);
      deliveries.forEach(delivery -> delivery.noteError(failure.toString()));
      return ConsumeStatus.RETRY_LATER;
    }
  }

  private void answer(List<Delivery> deliveries, ConsumeStatus status) {
    if (status == ConsumeStatus.SUCCESS) {
      deliveries.forEach(consumer::acknowledge);
      return;
    }
    if (status == ConsumeStatus.GIVE_BACK) {
      deliveries.forEach(consumer::giveBack);
      // Clear an interrupt, which would end the pause. Without it, this thread could get the same
      // messages repeatedly until the program has ended.
      Thread.interrupted();
      pause();
      return;
    }
    try {
      consumer.retryAllLater(deliveries);
    } catch (StoreClosedException closed) {
      throw closed;
    } catch (CairnException failure) {
      // These messages are redelivered.
      String group = consumer.group();
      Diagnostics.report("a message of group " + group + " cannot be sent back", failure);
    }
  }

  private void pause() {
    try {
      stopping.await(PAUSE_MS, TimeUnit.MILLISECONDS);
    } catch (InterruptedException e) {
      // An interrupt has no meaning for this thread, so it continues with the next poll.
      Thread.yield();
    }
  }

  @Override
  public String toString() {
    return "PushConsumer[group=" + consumer.group() + (isClosed() ? ", closed]" : ", open]");
  }
}
