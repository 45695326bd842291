package io.cairnlog;

import java.nio.ByteBuffer;
import java.time.Duration;

/** The rows in the table of an {@link Outbox}. */
public final class OutboxMetrics {
  private final byte[] rows;
  private final long waiting;
  private final long refused;
  private final Duration oldestAge;

  OutboxMetrics(byte[] rows) {
    this.rows = rows;
    ByteBuffer from = Wire.reader(Native.outboxMetrics(rows, null));
    Wire.readOptionalText(from);
    waiting = from.getLong();
    refused = from.getLong();
    oldestAge = Duration.ofMillis(from.getLong());
  }

  /** Returns the number of rows that wait for a relay. */
  public long waiting() {
    return waiting;
  }

  /** Returns the number of rows that the store has refused. Their column {@code error} says why. */
  public long refused() {
    return refused;
  }

  /** Returns for how long the oldest row has waited, or zero if none waits. */
  public Duration oldestAge() {
    return oldestAge;
  }

  /** Returns the metrics in the text format of Prometheus, with the label {@code store}. */
  public String toPrometheus(String store) {
    return Wire.readText(Wire.reader(Native.outboxMetrics(rows, Wire.utf8(store))));
  }

  @Override
  public String toString() {
    String counts = "waiting=" + waiting + ", refused=" + refused;
    return "OutboxMetrics[" + counts + ", oldestAge=" + oldestAge + "]";
  }
}
