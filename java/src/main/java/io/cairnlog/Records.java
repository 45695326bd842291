package io.cairnlog;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.lang.invoke.MethodHandles;
import java.lang.invoke.VarHandle;
import java.nio.ByteOrder;
import java.util.LinkedHashMap;
import java.util.Map;

/**
 * Decodes records that the engine has checked and copied to an array (records.rs).
 *
 * <p>Each method takes the array, and the index of the prefix that comes before a record.
 */
final class Records {
  // Indexes in the prefix.
  static final int FILE = 0;
  static final int INDEX_IN_FILE = 8;
  private static final int LACKS_BODY = 12;
  static final int PREFIX_BYTES = 16;

  // Indexes of the fields of a record that have a fixed place.
  static final int SIZE = PREFIX_BYTES;
  static final int MAGIC = SIZE + 4;
  static final int BODY_CRC = SIZE + 8;
  static final int QUEUE_ID = SIZE + 12;
  static final int FLAG = SIZE + 16;
  private static final int QUEUE_OFFSET = SIZE + 20;
  private static final int PHYSICAL_OFFSET = SIZE + 28;
  static final int SYS_FLAG = SIZE + 36;
  static final int BORN_TIMESTAMP = SIZE + 40;
  static final int BORN_HOST = SIZE + 48;

  // How far fields are before the body.
  static final int RECONSUME_TIMES = -16;
  private static final int PREPARED_TRANSACTION_OFFSET = -12;
  private static final int BODY_SIZE = -4;

  // Bits of the system flags.
  static final int COMPRESSED = 0x1;
  static final int COMPRESSION_BITS = 0x701;
  static final int BORN_HOST_V6 = 0x10;
  static final int STORE_HOST_V6 = 0x20;

  private static final int MAGIC_V2 = 0xDAA320AB;
  private static final long BATCH_MARK = 0x4342L << 48;
  private static final long ORIGIN_MARK = 0x4355L << 48;
  private static final long LAST_OF_PACK = 1L << 31;
  private static final long SHARES_OFFSET = 1L << 32;
  private static final byte[] RECORD_CRC = "__CRC32#\u0001".getBytes(UTF_8);
  private static final int RECORD_CRC_DIGITS = 10;

  private static final VarHandle INT =
      MethodHandles.byteArrayViewVarHandle(int[].class, ByteOrder.BIG_ENDIAN);
  private static final VarHandle LONG =
      MethodHandles.byteArrayViewVarHandle(long[].class, ByteOrder.BIG_ENDIAN);

  private Records() {}

  static int intAt(byte[] records, int index) {
    return (int) INT.get(records, index);
  }

  static long longAt(byte[] records, int index) {
    return (long) LONG.get(records, index);
  }

  static long queueOffset(byte[] records, int at) {
    return Math.max(longAt(records, at + QUEUE_OFFSET), 0);
  }

  /** Returns 0 if the field has the mark of a batch, or the origin of an unpacked record. */
  static long preparedTransactionOffset(byte[] records, int at) {
    long stored = storedTransactionOffset(records, at);
    boolean hasBatchMark = stored == BATCH_MARK + physicalOffset(records, at);
    return hasBatchMark || isUnpacked(records, at) ? 0 : stored;
  }

  private static long storedTransactionOffset(byte[] records, int at) {
    return longAt(records, bodyIndex(records, at) + PREPARED_TRANSACTION_OFFSET);
  }

  /** Returns what an unpacked record says of the stored one. See origin.rs. */
  private static long origin(byte[] records, int at) {
    return storedTransactionOffset(records, at) - ORIGIN_MARK - physicalOffset(records, at);
  }

  /** Returns whether the engine has built the record in memory, from a stored one. */
  static boolean isUnpacked(byte[] records, int at) {
    return Long.compareUnsigned(origin(records, at), 2 * SHARES_OFFSET) < 0;
  }

  /** Returns the physical offset at which a scan continues after the message. */
  static long endOffset(byte[] records, int at) {
    long offset = physicalOffset(records, at);
    if (!isUnpacked(records, at)) {
      return offset + intAt(records, at + SIZE);
    }
    long origin = origin(records, at);
    if ((origin & LAST_OF_PACK) != 0) {
      return offset + origin % LAST_OF_PACK;
    }
    return (origin & SHARES_OFFSET) == 0 ? offset + 1 : offset;
  }

  /** Returns the physical offset at which a reverse scan begins that returns the message. */
  static long reverseStart(byte[] records, int at) {
    if (isUnpacked(records, at) && (origin(records, at) & SHARES_OFFSET) != 0) {
      return physicalOffset(records, at) + origin(records, at) % LAST_OF_PACK;
    }
    return endOffset(records, at);
  }

  static long physicalOffset(byte[] records, int at) {
    return Math.max(longAt(records, at + PHYSICAL_OFFSET), 0);
  }

  /** Returns the size of the address of a host, which has this bit in the system flags. */
  static int addressBytes(byte[] records, int at, int v6) {
    return (intAt(records, at + SYS_FLAG) & v6) == 0 ? 4 : 16;
  }

  static int storeTimestampIndex(byte[] records, int at) {
    return at + BORN_HOST + addressBytes(records, at, BORN_HOST_V6) + 4;
  }

  static int bodyIndex(byte[] records, int at) {
    return storeTimestampIndex(records, at) + addressBytes(records, at, STORE_HOST_V6) + 28;
  }

  static boolean isCompressed(byte[] records, int at) {
    return (intAt(records, at + SYS_FLAG) & COMPRESSED) != 0;
  }

  /** Returns the size of the stored body. */
  static int bodySize(byte[] records, int at) {
    return intAt(records, bodyIndex(records, at) + BODY_SIZE);
  }

  static boolean hasBody(byte[] records, int at) {
    return intAt(records, at + LACKS_BODY) == 0;
  }

  /** Returns the index after a record. */
  static int end(byte[] records, int at) {
    int leftOut = hasBody(records, at) ? 0 : bodySize(records, at);
    return at + PREFIX_BYTES + intAt(records, at + SIZE) - leftOut;
  }

  static int topicIndex(byte[] records, int at) {
    int afterBody = bodyIndex(records, at) + (hasBody(records, at) ? bodySize(records, at) : 0);
    return afterBody + (intAt(records, at + MAGIC) == MAGIC_V2 ? 2 : 1);
  }

  static int topicSize(byte[] records, int at) {
    int topic = topicIndex(records, at);
    int high = intAt(records, at + MAGIC) == MAGIC_V2 ? records[topic - 2] << 8 : 0;
    return high | records[topic - 1] & 0xFF;
  }

  static String topic(byte[] records, int at) {
    return new String(records, topicIndex(records, at), topicSize(records, at), UTF_8);
  }

  /** Returns all properties but the CRC of the record. A pair without a name or value is none. */
  static Map<String, String> properties(byte[] records, int at) {
    Map<String, String> pairs = new LinkedHashMap<>();
    int begin = topicIndex(records, at) + topicSize(records, at) + 2;
    int end = withoutCrc(records, begin, end(records, at));
    while (begin < end) {
      int stop = find(records, begin, end, 2);
      int split = find(records, begin, stop, 1);
      if (split > begin && split + 1 < stop) {
        String name = new String(records, begin, split - begin, UTF_8);
        pairs.put(name, new String(records, split + 1, stop - split - 1, UTF_8));
      }
      begin = stop + 1;
    }
    return pairs;
  }

  private static int withoutCrc(byte[] records, int begin, int end) {
    int crc = end - 1 - RECORD_CRC_DIGITS - RECORD_CRC.length;
    boolean isCrc =
        crc >= begin && (crc == begin || records[crc - 1] == 2) && records[end - 1] == 2;
    for (int index = 0; isCrc && crc + index < end - 1; index++) {
      byte found = records[crc + index];
      isCrc = index < RECORD_CRC.length ? found == RECORD_CRC[index] : found >= '0' && found <= '9';
    }
    return isCrc ? crc : end;
  }

  private static int find(byte[] records, int begin, int end, int separator) {
    int index = begin;
    while (index < end && records[index] != separator) {
      index++;
    }
    return index;
  }
}
