package io.cairnlog.spring;

import io.cairnlog.Message;
import java.util.List;

/**
 * A transaction has committed, but the appends of some of its jobs have failed. Do not repeat the
 * transaction. The cause says why the first append failed, and whether it may be stored all the
 * same. With the outbox, such jobs wait in the database instead.
 */
public final class JobsNotAppendedException extends RuntimeException {
  private static final long serialVersionUID = 1;

  private final transient List<Message> jobs;

  JobsNotAppendedException(List<Message> jobs, RuntimeException cause) {
    super(
        "the transaction has committed, but %d of its jobs were not appended, in the topics %s: %s"
            .formatted(
                jobs.size(),
                jobs.stream().map(Message::topic).distinct().toList(),
                cause.getMessage()),
        cause);
    this.jobs = List.copyOf(jobs);
  }

  /** Returns the jobs, for {@link io.cairnlog.CairnStore#appendAll}. */
  public List<Message> jobs() {
    return jobs;
  }
}
