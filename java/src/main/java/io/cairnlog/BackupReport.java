// `make generated` writes this file from tools/bindings/table.py.
package io.cairnlog;

import java.nio.ByteBuffer;
import java.time.Duration;

/** What a backup has done. */
public final class BackupReport {
  private final long minOffset;
  private final long endOffset;
  private final long bytesCopied;
  private final long filesRemoved;
  private final Duration duration;

  BackupReport(ByteBuffer from) {
    minOffset = from.getLong();
    endOffset = from.getLong();
    bytesCopied = from.getLong();
    filesRemoved = from.getLong();
    duration = Duration.ofNanos(from.getLong());
  }

  /** Returns the physical offset at which the log of the copy begins. */
  public long minOffset() {
    return minOffset;
  }

  /**
   * Returns the physical offset at which the log of the copy ends. The copy has all messages before
   * it.
   */
  public long endOffset() {
    return endOffset;
  }

  /** Returns the number of bytes that were copied. An older copy needs only what is new. */
  public long bytesCopied() {
    return bytesCopied;
  }

  /**
   * Returns the number of log files that were removed from an older copy, because the store has
   * removed them.
   */
  public long filesRemoved() {
    return filesRemoved;
  }

  /** Returns the duration of the backup. */
  public Duration duration() {
    return duration;
  }

  @Override
  public String toString() {
    return "BackupReport[minOffset=" + minOffset
        + ", endOffset=" + endOffset
        + ", bytesCopied=" + bytesCopied
        + ", filesRemoved=" + filesRemoved
        + ", duration=" + duration
        + "]";
  }
}
