package io.cairnlog;

/** The state of one job in one group, from {@link ConsumerGroups#jobState}. */
public enum JobState {
  /** The store never had the job, or retention has deleted it. */
  UNKNOWN,
  /** The job is not due yet: it is delayed, or in the backoff before a retry. */
  SCHEDULED,
  /** A consumer can get the job now. */
  READY,
  /** A consumer has the job, and has not acknowledged it. */
  RUNNING,
  /** The group has acknowledged or skipped the job, or its dead letter was deleted. */
  FINISHED,
  /** The job is a dead letter. */
  DEAD,
  /** The job was cancelled, replaced or purged. */
  CANCELLED
}
