package io.cairnlog;

/**
 * Whether a consumer gets the next messages of a queue before it has acknowledged the last ones.
 */
public enum ConsumeOrder {
  /** Yes. Several threads can process one queue at the same time. */
  CONCURRENT,
  /** No. All messages of one poll must be done before the queue continues. */
  ORDERLY
}
