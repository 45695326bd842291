package io.cairnlog;

/** Which log files the store deletes. */
public enum RetentionRule {
  /** Files go by their age and by the size of the log. */
  AGE,
  /** Files go when their jobs are finished. No age, size or full disk deletes an unfinished job. */
  JOBS
}
