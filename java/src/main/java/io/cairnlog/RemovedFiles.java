// `make generated` writes this file from tools/bindings/table.py.
package io.cairnlog;

import java.nio.ByteBuffer;
import java.util.Objects;

/**
 * The log files that a call has deleted. Their disk space is free when no message from them is in
 * use.
 */
public final class RemovedFiles {
  private final long files;
  private final long bytes;

  RemovedFiles(ByteBuffer from) {
    files = from.getLong();
    bytes = from.getLong();
  }

  /** Returns the number of deleted log files. */
  public long files() {
    return files;
  }

  /** Returns the size of the deleted log files, in bytes. */
  public long bytes() {
    return bytes;
  }

  @Override
  public boolean equals(Object other) {
    return other instanceof RemovedFiles that
        && Objects.equals(files, that.files)
        && Objects.equals(bytes, that.bytes);
  }

  @Override
  public int hashCode() {
    return Objects.hash(files, bytes);
  }

  @Override
  public String toString() {
    return "RemovedFiles[files=" + files
        + ", bytes=" + bytes
        + "]";
  }
}
