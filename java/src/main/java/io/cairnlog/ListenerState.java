// `make generated` writes this file from tools/bindings/table.py.
package io.cairnlog;

import java.nio.ByteBuffer;
import java.time.Duration;

/** What the threads of a listener are doing. */
public final class ListenerState {
  private final boolean stopped;
  private final long threads;
  private final long busyThreads;
  private final Duration oldestCall;

  ListenerState(ByteBuffer from) {
    stopped = Wire.readFlag(from);
    threads = from.getLong();
    busyThreads = from.getLong();
    oldestCall = Duration.ofNanos(from.getLong());
  }

  /** Returns whether the listener gets no more messages. */
  public boolean stopped() {
    return stopped;
  }

  /** Returns the number of threads that have not ended. */
  public long threads() {
    return threads;
  }

  /** Returns the number of threads that are in a call of the listener. */
  public long busyThreads() {
    return busyThreads;
  }

  /** Returns the age of the oldest running call, or zero. */
  public Duration oldestCall() {
    return oldestCall;
  }

  @Override
  public String toString() {
    return "ListenerState[stopped=" + stopped
        + ", threads=" + threads
        + ", busyThreads=" + busyThreads
        + ", oldestCall=" + oldestCall
        + "]";
  }
}
