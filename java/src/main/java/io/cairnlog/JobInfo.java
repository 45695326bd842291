// `make generated` writes this file from tools/bindings/table.py.
package io.cairnlog;

import java.nio.ByteBuffer;
import java.time.Instant;
import java.util.List;
import java.util.Optional;
import java.util.OptionalLong;

/** A job in one group. */
public final class JobInfo {
  private final JobState state;
  private final String id;
  private final String topic;
  private final int attempts;
  private final int crashes;
  private final Instant due;
  private final Optional<String> error;
  private final List<JobError> errors;
  private final Optional<String> schedule;
  private final Optional<Instant> runningSince;
  private final OptionalLong process;
  private final boolean cancelled;
  private final MessageView message;

  JobInfo(ByteBuffer from) {
    state = JobState.valueOf(Wire.readText(from));
    id = Wire.readText(from);
    topic = Wire.readText(from);
    attempts = from.getInt();
    crashes = from.getInt();
    due = Instant.ofEpochMilli(from.getLong());
    error = Optional.ofNullable(Wire.readOptionalText(from));
    errors = Wire.readList(from, JobError::new);
    schedule = Optional.ofNullable(Wire.readOptionalText(from));
    runningSince = Wire.readOptionalTime(from);
    process = Wire.readOptionalLong(from);
    cancelled = Wire.readFlag(from);
    message = MessageView.read(from);
  }

  /** Returns the state. */
  public JobState state() {
    return state;
  }

  /** Returns the id, which is the same for each attempt. */
  public String id() {
    return id;
  }

  /** Returns the topic to which the job was first appended. */
  public String topic() {
    return topic;
  }

  /** Returns the number of attempts that have failed. */
  public int attempts() {
    return attempts;
  }

  /**
   * Returns the number of times that its worker has died, or has let it time out, if consumers have
   * {@code max_crashes}.
   */
  public int crashes() {
    return crashes;
  }

  /**
   * Returns the time at which a scheduled job is due. For others, that at which they became ready,
   * or a dead letter.
   */
  public Instant due() {
    return due;
  }

  /** Returns the error of the last attempt, or empty. */
  public Optional<String> error() {
    return error;
  }

  /**
   * Returns the last five errors, the oldest first. The newest has at most 1024 bytes, and 2 KiB of
   * its traceback. The others have at most 256 bytes.
   */
  public List<JobError> errors() {
    return errors;
  }

  /** Returns the schedule for the next run of a series, or empty. */
  public Optional<String> schedule() {
    return schedule;
  }

  /** Returns the time at which its process got it, or that of the last failover, or empty. */
  public Optional<Instant> runningSince() {
    return runningSince;
  }

  /** Returns the id of the process that runs the job, or empty. A reader does not know it. */
  public OptionalLong process() {
    return process;
  }

  /** Returns whether it was cancelled or purged. It can still be running. */
  public boolean cancelled() {
    return cancelled;
  }

  /** Returns the message. Its own topic can be one of the store. */
  public MessageView message() {
    return message;
  }

  @Override
  public String toString() {
    return "JobInfo[id=" + id
        + ", topic=" + topic
        + ", state=" + state
        + ", attempts=" + attempts
        + ", error=" + error
        + "]";
  }
}
