package io.cairnlog;

import java.nio.ByteBuffer;

/** How many jobs of one topic a group has in each state, from {@link ConsumerGroups#backlog}. */
public final class Backlog {
  private final long ready;
  private final long running;
  private final long scheduled;
  private final long dead;

  /** Reads the fields in the order in which jobs.rs writes them. */
  Backlog(ByteBuffer from) {
    ready = from.getLong();
    running = from.getLong();
    scheduled = from.getLong();
    dead = from.getLong();
  }

  /**
   * Returns how many jobs a consumer can get now. Jobs that the group's filters or an expiry will
   * skip count, too.
   */
  public long ready() {
    return ready;
  }

  /** Returns how many jobs consumers have, and have not acknowledged. */
  public long running() {
    return running;
  }

  /**
   * Returns how many jobs are not due yet: delayed jobs, and retries in their backoff. A recurring
   * job counts as one.
   */
  public long scheduled() {
    return scheduled;
  }

  /** Returns how many dead letters were neither retried nor deleted. */
  public long dead() {
    return dead;
  }

  @Override
  public String toString() {
    return String.format(
        "Backlog[ready=%s, running=%s, scheduled=%s, dead=%s]", ready, running, scheduled, dead);
  }
}
