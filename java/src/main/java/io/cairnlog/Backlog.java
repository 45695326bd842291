// `make generated` writes this file from tools/bindings/table.py.
package io.cairnlog;

import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.Objects;

/** How many jobs of one topic a group has in each state. Two are equal if these counts are. */
public final class Backlog {
  private final long ready;
  private final long running;
  private final long scheduled;
  private final long dead;
  private final Duration oldestReadyAge;
  private final boolean paused;

  Backlog(ByteBuffer from) {
    ready = from.getLong();
    running = from.getLong();
    scheduled = from.getLong();
    dead = from.getLong();
    oldestReadyAge = Duration.ofNanos(from.getLong());
    paused = Wire.readFlag(from);
  }

  /**
   * Returns the number of jobs that a consumer can get now. Jobs that the group's filters or a TTL
   * will skip count, too.
   */
  public long ready() {
    return ready;
  }

  /** Returns the number of jobs that consumers have not acknowledged yet. */
  public long running() {
    return running;
  }

  /** Returns the number of jobs that wait for their time or for a retry. A series counts as one. */
  public long scheduled() {
    return scheduled;
  }

  /** Returns the number of dead letters that were neither retried nor deleted. */
  public long dead() {
    return dead;
  }

  /** Returns the time for which the oldest ready job has been ready, or zero without one. */
  public Duration oldestReadyAge() {
    return oldestReadyAge;
  }

  /** Returns whether the group is paused, or this topic of it. */
  public boolean paused() {
    return paused;
  }

  @Override
  public boolean equals(Object other) {
    return other instanceof Backlog that
        && Objects.equals(ready, that.ready)
        && Objects.equals(running, that.running)
        && Objects.equals(scheduled, that.scheduled)
        && Objects.equals(dead, that.dead);
  }

  @Override
  public int hashCode() {
    return Objects.hash(ready, running, scheduled, dead);
  }

  @Override
  public String toString() {
    return "Backlog[ready=" + ready
        + ", running=" + running
        + ", scheduled=" + scheduled
        + ", dead=" + dead
        + (paused ? ", paused=true" : "")
        + "]";
  }
}
