package io.cairnlog;

/** The result of a read. To find nothing is not an error. The numbers up to 8 are RocketMQ's. */
public enum ReadOutcome {
  // These are written by `make generated`.

  /** The batch has at least one message. */
  FOUND(0),
  /**
   * The filter wants none of the messages that were read, or no message has the key or the id.
   * Continue at the batch's next offset.
   */
  NO_MATCHED_MESSAGE(1),
  /** Retention has removed these messages. Continue at the batch's next offset. */
  MESSAGE_WAS_REMOVING(2),
  /**
   * The queue has no file for this queue offset. Continue at the batch's next offset. In a reader
   * beside the writer that can be the same queue offset: then the log still has these messages, and
   * the writer is about to build the file again. Wait for it.
   */
  OFFSET_FOUND_NULL(3),
  /** The queue offset is after the end of the queue. The next offset is the end. */
  OFFSET_OVERFLOW_BADLY(4),
  /**
   * The queue offset is the end of the queue. The next message will be there. A tail or a consumer
   * whose time runs out gives this, too.
   */
  OFFSET_OVERFLOW_ONE(5),
  /** The queue offset is before the first message of the queue, which is the next offset. */
  OFFSET_TOO_SMALL(6),
  /** There is no such queue. */
  NO_MATCHED_LOGIC_QUEUE(7),
  /** The queue has never had a message. */
  NO_MESSAGE_IN_QUEUE(8),
  /** A read of the log found no message, because the physical offset is the end of the log. */
  END_OF_LOG(100);

  private final int code;

  ReadOutcome(int code) {
    this.code = code;
  }

  /** Returns the number of the outcome, which is the same in every language. */
  public int code() {
    return code;
  }

  static ReadOutcome fromCode(int code) {
    for (ReadOutcome outcome : values()) {
      if (outcome.code == code) {
        return outcome;
      }
    }
    throw new CairnException.Failure(
            Status.INTERNAL, "the engine gave an outcome this package does not know: " + code)
        .toException();
  }
}
