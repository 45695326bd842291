package io.cairnlog;

import java.time.Instant;
import java.util.Objects;

/**
 * Which messages a scan or a cursor over the log returns, and in which order. Immutable: each
 * setter returns other options.
 *
 * <pre>{@code
 * ScanOptions newestFirst = ScanOptions.defaults().topic("orders").reverse(true);
 * Optional<MessageView> last = store.scan(newestFirst).stream().findFirst();
 * }</pre>
 */
public final class ScanOptions {
  /** The value of an offset that is not set. */
  private static final long NONE = -1;

  private static final ScanOptions DEFAULTS = new ScanOptions(new Values());

  /** They never change once these options have them. */
  private final Values values;

  private static final class Values {
    long fromOffset = NONE;
    long initialOffset = NONE;
    long until = NONE;
    @Nullable String bookmark;
    @Nullable String topic;
    @Nullable Filter filter;
    @Nullable String key;
    @Nullable String name;
    @Nullable Instant fromTime;
    @Nullable Instant untilTime;
    boolean reverse;
    boolean durable;
    OnDamage onDamage = OnDamage.FAIL;
    @Nullable Boolean unpack;

    Values copy() {
      Values copy = new Values();
      copy.fromOffset = fromOffset;
      copy.initialOffset = initialOffset;
      copy.until = until;
      copy.bookmark = bookmark;
      copy.topic = topic;
      copy.filter = filter;
      copy.key = key;
      copy.name = name;
      copy.fromTime = fromTime;
      copy.untilTime = untilTime;
      copy.reverse = reverse;
      copy.durable = durable;
      copy.onDamage = onDamage;
      copy.unpack = unpack;
      return copy;
    }
  }

  private ScanOptions(Values values) {
    this.values = values;
  }

  private ScanOptions with(java.util.function.Consumer<Values> change) {
    Values changed = values.copy();
    change.accept(changed);
    return new ScanOptions(changed);
  }

  /** Returns the options of a scan of all messages, from the oldest one on. */
  public static ScanOptions defaults() {
    return DEFAULTS;
  }

  /**
   * Sets the physical offset at which the scan begins, such as the {@link LogScan#offset()} of an
   * earlier one. Forwards, the default and 0 mean the oldest message. A reverse scan returns the
   * messages before this offset, and by default begins at the end of the log.
   *
   * @throws CairnException {@link Status#OFFSET_OUT_OF_RANGE} if the offset is negative
   */
  public ScanOptions fromOffset(long offset) {
    return with(changed -> changed.fromOffset = checked(offset));
  }

  /**
   * Sets the {@link LogScan#bookmark()} at which the scan begins. The scan throws a {@link
   * CorruptionException} if the log before it is no longer the same. It cannot be a reverse one, or
   * have another {@link #fromOffset} than 0.
   *
   * @param saved the bookmark, or null for none
   */
  public ScanOptions bookmark(@Nullable String saved) {
    return with(changed -> changed.bookmark = saved);
  }

  /**
   * Sets the physical offset at which a new {@link #name} begins, such as {@link
   * ReadableStore#maxOffset()}. It does not move a name that has a position. Without a name, it
   * counts if the scan has neither a bookmark nor a {@link #fromOffset}.
   *
   * @throws CairnException {@link Status#OFFSET_OUT_OF_RANGE} if the offset is negative
   */
  public ScanOptions initialOffset(long offset) {
    return with(changed -> changed.initialOffset = checked(offset));
  }

  /**
   * Sets the physical offset at which the scan ends for good, such as {@link
   * ReadableStore#maxOffset()}. Forwards, it returns the messages that begin before this offset. A
   * reverse scan returns those that begin at or after it.
   *
   * @throws CairnException {@link Status#OFFSET_OUT_OF_RANGE} if the offset is negative
   */
  public ScanOptions until(long offset) {
    return with(changed -> changed.until = checked(offset));
  }

  /** Selects the messages of a topic, from all its queues. */
  public ScanOptions topic(String name) {
    Objects.requireNonNull(name, "topic");
    return with(changed -> changed.topic = name);
  }

  /** Selects the messages that match a filter. */
  public ScanOptions filter(Filter wanted) {
    Objects.requireNonNull(wanted, "filter");
    return with(changed -> changed.filter = wanted);
  }

  /**
   * Selects the messages with a key: one of their keys, or their unique key. It is not empty, and
   * has no space.
   */
  public ScanOptions key(String wanted) {
    Objects.requireNonNull(wanted, "key");
    return with(changed -> changed.key = wanted);
  }

  /**
   * Selects the messages that were stored in the millisecond of this time, or later. It is the
   * earlier limit in a reverse scan, too.
   */
  public ScanOptions fromTime(Instant time) {
    Objects.requireNonNull(time, "fromTime");
    return with(changed -> changed.fromTime = time);
  }

  /**
   * Selects the messages that were stored in the millisecond of this time, or earlier. It is the
   * later limit in a reverse scan, too. A scan that waits ends for good once the newest message of
   * the log is later, unless RocketMQ writes the log.
   */
  public ScanOptions untilTime(Instant time) {
    Objects.requireNonNull(time, "untilTime");
    return with(changed -> changed.untilTime = time);
  }

  /**
   * Sets whether the newest message comes first. Such a scan cannot wait. Without {@link #until},
   * it ends at the oldest message that the log still has. The default is false.
   */
  public ScanOptions reverse(boolean isReverse) {
    return with(changed -> changed.reverse = isReverse);
  }

  /**
   * Sets whether the scan ends where the log is synced, in each flush mode. It asks the writer for
   * no sync. If no writer lives, it syncs the files itself. The default is false.
   */
  public ScanOptions durable(boolean isDurable) {
    return with(changed -> changed.durable = isDurable);
  }

  /** Sets what the scan does when it meets damage. The default is {@link OnDamage#FAIL}. */
  public ScanOptions onDamage(OnDamage action) {
    Objects.requireNonNull(action, "onDamage");
    return with(changed -> changed.onDamage = action);
  }

  /**
   * With false, the scan returns each pack or inner batch as one message. By default, it returns
   * their messages one by one, and a pack that cannot be taken apart is damage.
   *
   * <p>With true, each record also comes without its compression, and so does each message of a
   * pack that has fewer bytes than messages. Version 0.6 can have stored such a pack. Its messages
   * share one physical offset, so a scan that continues there repeats them.
   */
  public ScanOptions unpack(boolean unpacks) {
    return with(changed -> changed.unpack = unpacks);
  }

  /**
   * Sets the name under which the store keeps the position that {@link LogScan#commit()} saves. It
   * has 1 to 127 letters, digits, {@code %}, {@code -}, {@code _} and {@code |}.
   *
   * <p>The scan begins at the saved position, and with a new name at the oldest message. A {@link
   * #fromOffset} or a {@link #bookmark} replaces the position at once. Without one, the scan fails
   * with {@link Status#INVALID_ARGUMENT} if the name has had another topic, key or filter.
   *
   * <p>The scan returns only durable messages, and cannot be a reverse one. It holds the name until
   * you close it or its store.
   */
  public ScanOptions name(String follower) {
    Objects.requireNonNull(follower, "name");
    return with(changed -> changed.name = follower);
  }

  private static long checked(long offset) {
    if (offset < 0) {
      String what = "a physical offset cannot be negative: " + offset;
      throw new CairnException.Failure(Status.OFFSET_OUT_OF_RANGE, what).toException();
    }
    return offset;
  }

  boolean isReverse() {
    return values.reverse;
  }

  boolean isDurable() {
    return values.durable;
  }

  boolean hasName() {
    return values.name != null;
  }

  boolean unpacksAll() {
    return Boolean.TRUE.equals(values.unpack);
  }

  /** The options in the format that scans.rs reads. */
  byte[] toBytes() {
    Wire.Writer writer = new Wire.Writer().putLong(values.fromOffset).putLong(values.until);
    writer.putLong(values.initialOffset).putOptionalText(values.bookmark);
    writer.putOptionalText(values.topic).putOptionalText(values.key).putOptionalText(values.name);
    putTime(writer, values.fromTime);
    putTime(writer, values.untilTime);
    writer.putInt(values.reverse ? 1 : 0).putInt(values.durable ? 1 : 0);
    writer.putInt(values.onDamage == OnDamage.SKIP ? 1 : 0);
    writer.putInt(values.unpack == null ? -1 : values.unpack ? 1 : 0);
    writer.putInt(values.filter == null ? 0 : 1);
    if (values.filter != null) {
      values.filter.write(writer);
    }
    return writer.toBytes();
  }

  private static void putTime(Wire.Writer writer, @Nullable Instant time) {
    writer.putInt(time == null ? 0 : 1);
    if (time != null) {
      writer.putLong(Wire.millisecond(time));
    }
  }

  @Override
  public String toString() {
    return String.format(
        "ScanOptions[fromOffset=%s, until=%s, topic=%s, filter=%s, key=%s, fromTime=%s,"
            + " untilTime=%s, reverse=%s, durable=%s, onDamage=%s, unpack=%s, name=%s,"
            + " bookmark=%s, initialOffset=%s]",
        values.fromOffset == NONE ? null : values.fromOffset,
        values.until == NONE ? null : values.until,
        values.topic,
        values.filter,
        values.key,
        values.fromTime,
        values.untilTime,
        values.reverse,
        values.durable,
        values.onDamage,
        values.unpack,
        values.name,
        values.bookmark,
        values.initialOffset == NONE ? null : values.initialOffset);
  }
}
