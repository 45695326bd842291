package io.cairnlog;

/**
 * An earlier write or sync failed, so the store refuses writes. Reads still work. Close the store
 * and open it again.
 */
public final class StoreFencedException extends CairnException {
  private static final long serialVersionUID = 1L;

  StoreFencedException(Failure failure) {
    super(failure);
  }
}
