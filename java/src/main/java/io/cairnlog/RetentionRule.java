package io.cairnlog;

/** Which log files the store deletes. */
public enum RetentionRule {
  /** Files are deleted by their age and by the size of the log. */
  AGE,
  /**
   * Files are deleted when their jobs are finished. No age, size or full disk deletes an unfinished
   * job.
   */
  JOBS
}
