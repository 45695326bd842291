package io.cairnlog;

/** A filter for messages, by tag or by properties, with the syntax of RocketMQ. */
public final class Filter {
  private static final int KIND_ALL = 0;
  private static final int KIND_TAGS = 1;
  private static final int KIND_SQL = 2;

  private static final Filter ALL = new Filter(KIND_ALL, "*");

  private final int kind;
  private final String expression;
  private final byte[] utf8;

  private Filter(int kind, String expression) {
    this.kind = kind;
    this.expression = expression;
    this.utf8 = Wire.utf8(expression);
  }

  /** Makes a filter for all messages. */
  public static Filter all() {
    return ALL;
  }

  /**
   * Makes a filter for messages that have one of several tags.
   *
   * <p>An expression that compares something, such as {@code weight > 5}, is a condition as for
   * {@link #sql}.
   *
   * <p>A condition in place of tags also selects the messages that have its whole text as their
   * tag.
   *
   * @param expression the tags, for example {@code "new || paid"}; {@code *} or an empty text for
   *     all messages. At most 64 KiB
   * @throws CairnException {@link Status#FILTER_ILLEGAL} if the expression names no tag, is too
   *     long, or compares something but is no correct condition
   */
  public static Filter tags(String expression) {
    return checked(KIND_TAGS, expression);
  }

  /**
   * Makes a filter for messages whose properties meet an SQL92 condition.
   *
   * <p>The condition can use {@code AND}, {@code OR}, {@code NOT}, parentheses, {@code = <> > >= <
   * <=}, {@code BETWEEN}, {@code IN}, {@code CONTAINS}, {@code STARTSWITH}, {@code ENDSWITH} and
   * {@code IS NULL}. {@code TAGS} and {@code KEYS} are the tag and the keys. A message does not
   * match if it lacks a property that the condition needs.
   *
   * <p>No comparison is true for a missing property, not even {@code price <> 5}. Numbers are
   * compared by their value, so {@code price < 15} finds {@code 9.99}. Write parentheses after
   * {@code NOT}, because {@code NOT price = 5} means {@code (NOT price) = 5}.
   *
   * @param expression the condition, for example {@code "price > 10 AND region IN ('north',
   *     'west')"}; at most 64 KiB
   * @throws CairnException {@link Status#FILTER_ILLEGAL} if the condition is wrong; {@link
   *     CairnException#offset()} is the position of the fault in bytes
   */
  public static Filter sql(String expression) {
    return checked(KIND_SQL, expression);
  }

  private static Filter checked(int kind, String expression) {
    Filter filter = new Filter(kind, expression);
    NativeLoader.load();
    Native.checkFilter(kind, filter.utf8);
    return filter;
  }

  /** Writes the filter in the format that queues.rs reads. */
  void write(Wire.Writer writer) {
    writer.putInt(kind).putBytes(utf8);
  }

  /** Returns the expression, which is {@code *} for all messages. */
  @Override
  public String toString() {
    return expression;
  }
}
