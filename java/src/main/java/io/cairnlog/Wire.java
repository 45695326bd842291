package io.cairnlog;

import java.lang.invoke.MethodHandles;
import java.lang.invoke.VarHandle;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.nio.charset.StandardCharsets;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Arrays;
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
  private static final VarHandle INT =
      MethodHandles.byteArrayViewVarHandle(int[].class, ByteOrder.LITTLE_ENDIAN);
  private static final VarHandle LONG =
      MethodHandles.byteArrayViewVarHandle(long[].class, ByteOrder.LITTLE_ENDIAN);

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

  /** Returns how many bytes a text or its absence takes, if the text is ASCII. */
  static long minBytes(@Nullable String text) {
    return Integer.BYTES + (text == null ? 0L : text.length());
  }

  /** Writes to an array that grows. */
  static final class Writer {
    /** For a longer text, the JDK's encoder is faster, although it allocates an array. */
    private static final int MAX_SHORT_TEXT_CHARS = 32;

    private byte[] bytes;
    private int size;

    Writer() {
      this(256);
    }

    /** If this is the size of what it writes, it allocates only one array. */
    Writer(int capacity) {
      bytes = new byte[capacity];
    }

    private void reserve(int more) {
      if (bytes.length - size < more) {
        bytes = Arrays.copyOf(bytes, Math.max(2 * bytes.length, Math.addExact(size, more)));
      }
    }

    Writer putInt(int value) {
      reserve(Integer.BYTES);
      INT.set(bytes, size, value);
      size += Integer.BYTES;
      return this;
    }

    Writer putLong(long value) {
      reserve(Long.BYTES);
      LONG.set(bytes, size, value);
      size += Long.BYTES;
      return this;
    }

    Writer putBytes(byte[] value) {
      putInt(value.length).reserve(value.length);
      System.arraycopy(value, 0, bytes, size, value.length);
      size += value.length;
      return this;
    }

    Writer putText(String value) {
      int length = value.length();
      if (length > MAX_SHORT_TEXT_CHARS) {
        return putBytes(utf8(value));
      }
      reserve(Integer.BYTES + length);
      byte[] to = bytes;
      int begin = size + Integer.BYTES;
      for (int index = 0; index < length; index++) {
        char unit = value.charAt(index);
        if (unit > 0x7F) {
          return putBytes(utf8(value));
        }
        to[begin + index] = (byte) unit;
      }
      INT.set(to, size, length);
      size = begin + length;
      return this;
    }

    Writer putOptionalText(String value) {
      return value == null ? putInt(-1) : putText(value);
    }

    byte[] toBytes() {
      return size == bytes.length ? bytes : Arrays.copyOf(bytes, size);
    }
  }
}
