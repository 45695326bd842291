package io.cairnlog;

/** The defaults of a store and its consumers. Each option that you set keeps your value. */
public enum Preset {
  /** Those of a log. */
  NONE,
  /** Those of a job queue. The store remembers this, so other programs need not repeat it. */
  JOBS
}
