// `make generated` writes this file from tools/bindings/table.py.
package io.cairnlog;

import java.nio.ByteBuffer;
import java.time.Instant;

/** A recurring job. */
public final class SeriesInfo {
  private final boolean overlap;
  private final String topic;
  private final String key;
  private final String schedule;
  private final Instant nextRun;
  private final String id;

  SeriesInfo(ByteBuffer from) {
    overlap = Wire.readFlag(from);
    topic = Wire.readText(from);
    key = Wire.readText(from);
    schedule = Wire.readText(from);
    nextRun = Instant.ofEpochMilli(from.getLong());
    id = Wire.readText(from);
  }

  /** Returns whether a run is delivered although the last one is unfinished. */
  public boolean overlap() {
    return overlap;
  }

  /** Returns the topic of its runs. */
  public String topic() {
    return topic;
  }

  /** Returns the key that names it in this topic. */
  public String key() {
    return key;
  }

  /** Returns the schedule, with its time zone. */
  public String schedule() {
    return schedule;
  }

  /** Returns the time of the next run. */
  public Instant nextRun() {
    return nextRun;
  }

  /** Returns the id of the next run. */
  public String id() {
    return id;
  }

  @Override
  public String toString() {
    return "SeriesInfo[topic=" + topic
        + ", key=" + key
        + ", schedule=" + schedule
        + ", nextRun=" + nextRun
        + "]";
  }
}
