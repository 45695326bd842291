// `make generated` writes this file from tools/bindings/table.py.
package io.cairnlog;

import java.nio.ByteBuffer;
import java.util.Optional;

/** A name under which a program scans the log. */
public final class FollowerInfo {
  private final boolean isOpen;
  private final String name;
  private final Optional<String> topic;
  private final Optional<String> selection;
  private final long offset;
  private final long lagBytes;
  private final Optional<String> problem;

  FollowerInfo(ByteBuffer from) {
    isOpen = Wire.readFlag(from);
    name = Wire.readText(from);
    topic = Optional.ofNullable(Wire.readOptionalText(from));
    selection = Optional.ofNullable(Wire.readOptionalText(from));
    offset = from.getLong();
    lagBytes = from.getLong();
    problem = Optional.ofNullable(Wire.readOptionalText(from));
  }

  /** Returns whether a scan holds the name. */
  public boolean isOpen() {
    return isOpen;
  }

  /** Returns the name. */
  public String name() {
    return name;
  }

  /** Returns the only topic that it reads, or empty. */
  public Optional<String> topic() {
    return topic;
  }

  /**
   * Returns what it selects, such as {@code topic=orders filter=paid}, or {@code *} for all
   * messages. A long text is shortened. It is empty until a scan of version 0.8.0 or later has
   * opened the name.
   */
  public Optional<String> selection() {
    return selection;
  }

  /** Returns the physical offset that it has committed. */
  public long offset() {
    return offset;
  }

  /** Returns the size of the log after that offset, in bytes. */
  public long lagBytes() {
    return lagBytes;
  }

  /** Returns the reason why no scan can continue at that offset, or empty. */
  public Optional<String> problem() {
    return problem;
  }

  @Override
  public String toString() {
    return "FollowerInfo[name=" + name
        + ", selection=" + selection
        + ", offset=" + offset
        + ", lagBytes=" + lagBytes
        + "]";
  }
}
