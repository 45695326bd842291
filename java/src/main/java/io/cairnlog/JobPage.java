// `make generated` writes this file from tools/bindings/table.py.
package io.cairnlog;

import java.nio.ByteBuffer;
import java.util.List;
import java.util.Optional;

/** A part of a list of jobs. */
public final class JobPage {
  private final List<JobInfo> jobs;
  private final Optional<String> cursor;

  JobPage(ByteBuffer from) {
    jobs = Wire.readList(from, JobInfo::new);
    cursor = Optional.ofNullable(Wire.readOptionalText(from));
  }

  /** Returns the jobs. There can be none, although more follow. */
  public List<JobInfo> jobs() {
    return jobs;
  }

  /** Returns the cursor of the next page, or empty after the last. */
  public Optional<String> cursor() {
    return cursor;
  }

  @Override
  public String toString() {
    return "JobPage[jobs=" + jobs.size()
        + ", cursor=" + cursor
        + "]";
  }
}
