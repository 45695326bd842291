package io.cairnlog;

/** The result of a {@link MessageListener}. */
public enum ConsumeStatus {
  /** All messages are done. */
  SUCCESS,
  /** The messages failed. The group retries them, as after {@link Consumer#retryLater}. */
  RETRY_LATER,
  /**
   * The program stops before the work is done. The messages are redelivered at once, as after
   * {@link Consumer#giveBack}. This does not count as a failed attempt.
   */
  GIVE_BACK
}
