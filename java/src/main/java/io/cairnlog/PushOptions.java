package io.cairnlog;

import java.util.List;
import java.util.Objects;
import java.util.concurrent.ThreadFactory;
import java.util.function.BiConsumer;

/** How a {@link MessageListener} is called. Immutable: each setter returns other options. */
public final class PushOptions {
  private static final PushOptions DEFAULTS = new PushOptions(new Values());

  private final Values values;

  private PushOptions(Values values) {
    this.values = values;
  }

  /** They change only before the constructor gets them. */
  private static final class Values {
    int threads = 4;
    int maxBatch = 1;
    boolean keepsAlive;
    boolean interrupts;
    @Nullable ThreadFactory threadFactory;
    @Nullable BiConsumer<List<Delivery>, Throwable> errorHandler;
  }

  private PushOptions with(java.util.function.Consumer<Values> change) {
    Values copy = new Values();
    copy.threads = values.threads;
    copy.maxBatch = values.maxBatch;
    copy.keepsAlive = values.keepsAlive;
    copy.interrupts = values.interrupts;
    copy.threadFactory = values.threadFactory;
    copy.errorHandler = values.errorHandler;
    change.accept(copy);
    return new PushOptions(copy);
  }

  /** Returns the default options: 4 threads, and 1 message in each call. */
  public static PushOptions defaults() {
    return DEFAULTS;
  }

  /**
   * Sets how many threads call the listener.
   *
   * @param count from 1 to 1024; default 4
   */
  public PushOptions threads(int count) {
    return with(it -> it.threads = count);
  }

  /**
   * Sets the largest number of messages in a call.
   *
   * @param messages at least 1; default 1
   */
  public PushOptions maxBatch(int messages) {
    return with(it -> it.maxBatch = messages);
  }

  /**
   * Sets whether the consumer keeps the program alive until you close it. With false, the program
   * ends when {@code main} and all other threads have ended.
   *
   * @param alive default false
   */
  public PushOptions keepAlive(boolean alive) {
    return with(it -> it.keepsAlive = alive);
  }

  /**
   * Sets whether a call is interrupted that outlasts its visibility timeout. Otherwise it keeps its
   * thread until it returns. In both cases its attempt has failed, and a warning names the job.
   * With true, the timeout is 15 minutes unless you name another.
   *
   * @param interrupts default false
   */
  public PushOptions interruptOnTimeout(boolean interrupts) {
    return with(it -> it.interrupts = interrupts);
  }

  /**
   * Sets what makes the threads that call the listener. They can be virtual. The factory decides
   * about their names, and in place of {@link #keepAlive} whether they are daemons.
   */
  public PushOptions threadFactory(ThreadFactory factory) {
    Objects.requireNonNull(factory, "factory");
    return with(it -> it.threadFactory = factory);
  }

  /**
   * Sets what gets the exceptions of the listener, in place of the log. It runs on the thread of
   * the failed call, before the group retries its messages. It can end their attempts itself, for
   * example with {@link Delivery#giveUp}.
   */
  public PushOptions errorHandler(BiConsumer<List<Delivery>, Throwable> handler) {
    Objects.requireNonNull(handler, "handler");
    return with(it -> it.errorHandler = handler);
  }

  int threads() {
    return values.threads;
  }

  int maxBatch() {
    return values.maxBatch;
  }

  boolean interrupts() {
    return values.interrupts;
  }

  @Nullable BiConsumer<List<Delivery>, Throwable> errorHandler() {
    return values.errorHandler;
  }

  Thread newThread(Runnable work, String name) {
    if (values.threadFactory != null) {
      return Objects.requireNonNull(values.threadFactory.newThread(work), "the factory's thread");
    }
    Thread thread = new Thread(work, name);
    thread.setDaemon(!values.keepsAlive);
    return thread;
  }

  @Override
  public String toString() {
    return String.format(
        "PushOptions[threads=%s, maxBatch=%s, keepAlive=%s]",
        values.threads, values.maxBatch, values.keepsAlive);
  }
}
