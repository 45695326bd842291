package io.cairnlog;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.lang.invoke.MethodHandles;
import java.lang.invoke.VarHandle;
import java.nio.ByteOrder;
import java.util.Arrays;
import java.util.LinkedHashMap;
import java.util.Map;

/**
 * Decodes the properties of a {@linkplain Records record}. The CRC of the record is none of them,
 * and neither is a pair without a name or a value. If a name occurs twice, the last value counts.
 *
 * <p>Each method takes the array, and the index of the properties.
 */
final class StoredProperties {
  private static final int AFTER_NAME = 1;
  private static final int AFTER_PAIR = 2;

  /** In more bytes, a program that asks for many names is better off with a map. */
  private static final int MAX_SEARCHED_BYTES = 512;

  private static final byte[] RECORD_CRC = "__CRC32#\u0001".getBytes(UTF_8);
  private static final int RECORD_CRC_DIGITS = 10;

  private static final long EACH_BYTE = 0x0101_0101_0101_0101L;
  private static final VarHandle WORD =
      MethodHandles.byteArrayViewVarHandle(long[].class, ByteOrder.LITTLE_ENDIAN);

  private StoredProperties() {}

  /** Returns all properties, in their stored order. */
  static Map<String, String> all(byte[] records, int begin) {
    Map<String, String> pairs = new LinkedHashMap<>();
    int end = endWithoutCrc(records, begin);
    while (begin < end) {
      int stop = find(records, begin, end, AFTER_PAIR);
      int split = find(records, begin, stop, AFTER_NAME);
      if (split > begin && split + 1 < stop) {
        pairs.put(text(records, begin, split), text(records, split + 1, stop));
      }
      begin = stop + 1;
    }
    return pairs;
  }

  /** Returns whether {@link #search} can take the place of {@link #all} for a name. */
  static boolean isSearchable(byte[] records, int begin, @Nullable String name) {
    if (name == null || name.isEmpty() || size(records, begin) > MAX_SEARCHED_BYTES) {
      return false;
    }
    for (int index = 0; index < name.length(); index++) {
      char unit = name.charAt(index);
      if (unit <= AFTER_PAIR || unit > 0x7F) {
        return false;
      }
    }
    return true;
  }

  /** Returns the value of one property, or null. Decodes no other one. */
  static @Nullable String search(byte[] records, int begin, String name) {
    String value = null;
    int end = endWithoutCrc(records, begin);
    while (begin < end) {
      int stop = find(records, begin, end, AFTER_PAIR);
      int split = begin + name.length();
      if (split + 1 < stop && records[split] == AFTER_NAME && hasName(records, begin, name)) {
        value = text(records, split + 1, stop);
      }
      begin = stop + 1;
    }
    return value;
  }

  private static boolean hasName(byte[] records, int begin, String name) {
    for (int index = 0; index < name.length(); index++) {
      if (records[begin + index] != name.charAt(index)) {
        return false;
      }
    }
    return true;
  }

  private static String text(byte[] records, int begin, int end) {
    return new String(records, begin, end - begin, UTF_8);
  }

  private static int size(byte[] records, int begin) {
    return records[begin - 2] << 8 | records[begin - 1] & 0xFF;
  }

  private static int endWithoutCrc(byte[] records, int begin) {
    int end = begin + size(records, begin);
    int digits = end - 1 - RECORD_CRC_DIGITS;
    int crc = digits - RECORD_CRC.length;
    boolean isCrc =
        crc >= begin
            && (crc == begin || records[crc - 1] == AFTER_PAIR)
            && records[end - 1] == AFTER_PAIR
            && Arrays.equals(records, crc, digits, RECORD_CRC, 0, RECORD_CRC.length);
    for (int index = 0; isCrc && index < RECORD_CRC_DIGITS; index++) {
      isCrc = records[digits + index] >= '0' && records[digits + index] <= '9';
    }
    return isCrc ? crc : end;
  }

  /** Returns the index of the next separator, or the end. Looks at eight bytes at a time. */
  private static int find(byte[] records, int begin, int end, int separator) {
    int index = begin;
    while (index < end && index <= records.length - Long.BYTES) {
      // The lowest byte that is zero gets its highest bit set, and no byte below it does.
      long others = (long) WORD.get(records, index) ^ separator * EACH_BYTE;
      long zeros = (others - EACH_BYTE) & ~others & 0x80 * EACH_BYTE;
      if (zeros != 0) {
        return Math.min(index + Long.numberOfTrailingZeros(zeros) / Byte.SIZE, end);
      }
      index += Long.BYTES;
    }
    while (index < end && records[index] != separator) {
      index++;
    }
    return Math.min(index, end);
  }
}
