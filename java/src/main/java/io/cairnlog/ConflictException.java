package io.cairnlog;

/** A conditional append would have got another queue offset than it names. Nothing was stored. */
public final class ConflictException extends CairnException {
  private static final long serialVersionUID = 1L;

  ConflictException(Failure failure) {
    super(failure);
  }

  /** Returns the queue offset that the next message of the queue gets. */
  public long nextQueueOffset() {
    return offset().orElseThrow();
  }
}
