package io.cairnlog;

/** Gets the progress of opening a store. */
@FunctionalInterface
public interface RecoveryProgressListener {
  /**
   * Handles the progress. The store calls this at most ten times a second, and at the end of each
   * {@link RecoveryPhase}. It does so on the thread that opens the store, and waits for the return.
   *
   * @throws Exception is logged. Opening continues, but does not call the listener again
   */
  void told(RecoveryProgress progress) throws Exception;
}
