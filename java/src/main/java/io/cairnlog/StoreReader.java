package io.cairnlog;

import java.nio.file.Path;

/**
 * A store, open for reading only, also while this or another process writes to it. It needs only
 * permission to read the directory, takes no lock and changes nothing.
 *
 * <ul>
 * <li>New messages appear when the writer has dispatched them, and in the log as soon as their
 * records are complete. A waiting call looks for them at least every 50 ms.
 * <li>The writer can close the store, crash, and open it again. The reader follows it.
 * <li>Messages that retention deletes can be read for up to one second more. Messages that you have
 * read stay valid.
 * <li>If the writer cuts damaged records off the log, reading there throws a {@link
 * CorruptionException}. Then open the reader again.
 * </ul>
 *
 * <p>Close it when you are done. Until then its files stay mapped, and deleted log files keep their
 * disk space.
 */
public final class StoreReader extends ReadableStore {
  StoreReader(long reader, Path directory) {
    super(reader, directory, "reader");
  }

  /**
   * Closes the reader. Other threads that wait in a method of this reader get a {@link
   * StoreClosedException}.
   */
  @Override
  public void close() {
    closeStore();
  }
}
