package io.cairnlog;

/** What a store does when its log has reached {@code maxTotalBytes}. */
public enum WhenFull {
  /** Retention follows its rule. With {@link RetentionRule#AGE}, it deletes the oldest messages. */
  DELETE,
  /** The store refuses appends until jobs are finished, and deletes no unfinished job. */
  REFUSE
}
