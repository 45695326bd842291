package io.cairnlog;

/** Some of the jobs that a group has in a topic. */
public enum JobSet {
  /** Those that a consumer can get now. */
  READY,
  /** Those that consumers have not acknowledged yet. */
  RUNNING,
  /** Those that wait for their time or for a retry. */
  SCHEDULED,
  /** Those that have failed, and are scheduled or ready for another attempt. */
  RETRYING,
  /** The dead letters. */
  DEAD
}
