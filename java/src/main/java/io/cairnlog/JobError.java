// `make generated` writes this file from tools/bindings/table.py.
package io.cairnlog;

import java.nio.ByteBuffer;
import java.time.Instant;
import java.util.Optional;

/** Why one attempt of a job has failed. */
public final class JobError {
  private final int attempt;
  private final Instant time;
  private final String text;
  private final Optional<String> traceback;

  JobError(ByteBuffer from) {
    attempt = from.getInt();
    time = Instant.ofEpochMilli(from.getLong());
    text = Wire.readText(from);
    traceback = Optional.ofNullable(Wire.readOptionalText(from));
  }

  /** Returns the number of the attempt, from 1. It begins again when a dead letter is retried. */
  public int attempt() {
    return attempt;
  }

  /** Returns the time of the failure. */
  public Instant time() {
    return time;
  }

  /** Returns the exception with its causes, or the text that the program noted. */
  public String text() {
    return text;
  }

  /** Returns the traceback of the exception, or empty. Only the newest error of a job keeps it. */
  public Optional<String> traceback() {
    return traceback;
  }

  @Override
  public String toString() {
    return "JobError[attempt=" + attempt
        + ", time=" + time
        + ", text=" + text
        + "]";
  }
}
