// `make generated` writes this file from tools/bindings/table.py.
package io.cairnlog;

import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Optional;

/** What opening a store has found and done, or would do. */
public final class RecoveryReport {
  private final boolean created;
  private final boolean cleanStop;
  private final long files;
  private final long records;
  private final long minOffset;
  private final long endOffset;
  private final long bytesSetAside;
  private final long filesRemoved;
  private final Duration duration;
  private final Optional<Path> setAside;
  private final Optional<String> damage;

  RecoveryReport(ByteBuffer from) {
    created = Wire.readFlag(from);
    cleanStop = Wire.readFlag(from);
    files = from.getLong();
    records = from.getLong();
    minOffset = from.getLong();
    endOffset = from.getLong();
    bytesSetAside = from.getLong();
    filesRemoved = from.getLong();
    duration = Duration.ofNanos(from.getLong());
    setAside = Optional.ofNullable(Wire.readOptionalText(from)).map(Path::of);
    damage = Optional.ofNullable(Wire.readOptionalText(from));
  }

  /** Returns whether there was no store before. */
  public boolean created() {
    return created;
  }

  /** Returns whether the last use of the store ended with a clean shutdown. */
  public boolean cleanStop() {
    return cleanStop;
  }

  /** Returns the number of log files. */
  public long files() {
    return files;
  }

  /** Returns the number of records that recovery read. */
  public long records() {
    return records;
  }

  /** Returns the physical offset at which the log begins. */
  public long minOffset() {
    return minOffset;
  }

  /** Returns the physical offset after the last good record. */
  public long endOffset() {
    return endOffset;
  }

  /**
   * Returns the number of bytes that recovery removed from the end of the log, after copying them
   * to {@code lost+found/}.
   */
  public long bytesSetAside() {
    return bytesSetAside;
  }

  /** Returns the number of log files that recovery deleted after the end of the log. */
  public long filesRemoved() {
    return filesRemoved;
  }

  /** Returns the duration of the recovery. */
  public Duration duration() {
    return duration;
  }

  /** Returns the file in {@code lost+found/} with the removed bytes, or empty if there are none. */
  public Optional<Path> setAside() {
    return setAside;
  }

  /** Returns what was wrong at the end of the log, or empty. */
  public Optional<String> damage() {
    return damage;
  }

  @Override
  public String toString() {
    return "RecoveryReport[created=" + created
        + ", cleanStop=" + cleanStop
        + ", files=" + files
        + ", records=" + records
        + ", endOffset=" + endOffset
        + "]";
  }
}
