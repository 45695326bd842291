package io.cairnlog;

import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.nio.charset.StandardCharsets;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.function.Function;

/**
 * The format of numbers, text and bytes between Java and the engine. Numbers are little-endian.
 * Text and bytes follow their length as an int. wire.rs is the engine's side.
 */
final class Wire {
  private Wire() {}

  static ByteBuffer reader(byte[] bytes) {
    return ByteBuffer.wrap(bytes).order(ByteOrder.LITTLE_ENDIAN);
  }

  static byte[] readBytes(ByteBuffer from) {
    byte[] bytes = new byte[from.getInt()];
    from.get(bytes);
    return bytes;
  }

  static String readText(ByteBuffer from) {
    return new String(readBytes(from), StandardCharsets.UTF_8);
  }

  static String readOptionalText(ByteBuffer from) {
    if (from.getInt(from.position()) == -1) {
      from.getInt();
      return null;
    }
    return readText(from);
  }

  /** Reads a number of elements, and then each of them. The list is unmodifiable. */
  static <T> List<T> readList(ByteBuffer from, Function<ByteBuffer, T> element) {
    List<T> list = new ArrayList<>();
    for (int left = from.getInt(); left > 0; left--) {
      list.add(element.apply(from));
    }
    return Collections.unmodifiableList(list);
  }

  /** Like {@link #readList}, for elements that begin with their key. */
  static <T> Map<String, T> readMap(ByteBuffer from, Function<ByteBuffer, T> value) {
    Map<String, T> map = new LinkedHashMap<>();
    readList(from, entry -> map.put(readText(entry), value.apply(entry)));
    return Collections.unmodifiableMap(map);
  }

  static long[] readLongs(ByteBuffer from) {
    return readList(from, ByteBuffer::getLong).stream().mapToLong(Long::longValue).toArray();
  }

  static OptionalLong readOptionalLong(ByteBuffer from) {
    long number = from.getLong();
    return number < 0 ? OptionalLong.empty() : OptionalLong.of(number);
  }

  static Optional<Instant> readOptionalTime(ByteBuffer from) {
    long timeMs = from.getLong();
    return timeMs < 0 ? Optional.empty() : Optional.of(Instant.ofEpochMilli(timeMs));
  }

  /**
   * Returns the millisecond of a time. It rounds down, like the store time of a message. A time
   * outside the range of a {@code long} becomes its smallest or largest value.
   */
  static long millisecond(Instant time) {
    try {
      return time.toEpochMilli();
    } catch (ArithmeticException outside) {
      return time.isBefore(Instant.EPOCH) ? Long.MIN_VALUE : Long.MAX_VALUE;
    }
  }

  static boolean readFlag(ByteBuffer from) {
    return from.getInt() != 0;
  }

  /**
   * Encodes text in UTF-8. Refuses half of a surrogate pair, which would become a question mark. A
   * {@code CharsetEncoder} refuses it, too, but takes over 20 times as long for a body in ASCII.
   */
  static byte[] utf8(String text) {
    for (int i = 0; i < text.length(); i++) {
      char unit = text.charAt(i);
      if (!Character.isSurrogate(unit)) {
        continue;
      }
      boolean pair =
          Character.isHighSurrogate(unit)
              && i + 1 < text.length()
              && Character.isLowSurrogate(text.charAt(i + 1));
      if (!pair) {
        throw new CairnException.Failure(
                Status.INVALID_ARGUMENT, "text holds half of a surrogate pair and has no UTF-8")
            .toException();
      }
      i++;
    }
    return text.getBytes(StandardCharsets.UTF_8);
  }

  /** Writes to an array that grows. For requests that need not be as fast as an append. */
  static final class Writer {
    private ByteBuffer buffer = ByteBuffer.allocate(256).order(ByteOrder.LITTLE_ENDIAN);

    private ByteBuffer room(int bytes) {
      if (buffer.remaining() < bytes) {
        int capacity = Math.max(buffer.capacity() * 2, buffer.position() + bytes);
        ByteBuffer larger = ByteBuffer.allocate(capacity).order(ByteOrder.LITTLE_ENDIAN);
        buffer.flip();
        buffer = larger.put(buffer);
      }
      return buffer;
    }

    Writer putInt(int value) {
      room(4).putInt(value);
      return this;
    }

    Writer putLong(long value) {
      room(8).putLong(value);
      return this;
    }

    Writer putBytes(byte[] value) {
      room(4 + value.length).putInt(value.length).put(value);
      return this;
    }

    Writer putText(String value) {
      return putBytes(utf8(value));
    }

    Writer putOptionalText(String value) {
      return value == null ? putInt(-1) : putText(value);
    }

    <T> Writer putAll(Iterable<T> values, int count, Function<T, String> text) {
      putInt(count);
      for (T value : values) {
        putText(text.apply(value));
      }
      return this;
    }

    byte[] toBytes() {
      byte[] bytes = new byte[buffer.position()];
      buffer.flip();
      buffer.get(bytes);
      return bytes;
    }
  }
}
