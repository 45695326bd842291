package io.cairnlog;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.lang.invoke.MethodHandles;
import java.lang.invoke.VarHandle;
import java.nio.ByteOrder;
import java.util.Arrays;

/**
 * Decodes records that the engine has checked and copied to an array (records.rs).
 *
 * <p>The records come in stretches, each after a prefix. Each method takes the array, and the index
 * of a record ({@code at}) or of a prefix.
 */
final class Records {
  // Indexes in the prefix.
  private static final int FILE = 0;
  private static final int INDEX_IN_FILE = 8;
  private static final int STRETCH_SIZE = 12;
  static final int PREFIX_BYTES = 16;

  // Indexes of the fields of a record that have a fixed place.
  private static final int SIZE = 0;
  static final int MAGIC = 4;
  static final int BODY_CRC = 8;
  static final int QUEUE_ID = 12;
  static final int FLAG = 16;
  private static final int QUEUE_OFFSET = 20;
  private static final int PHYSICAL_OFFSET = 28;
  static final int SYS_FLAG = 36;
  static final int BORN_TIMESTAMP = 40;
  static final int BORN_HOST = 48;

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

  /** Returns the index after a stretch. */
  static int stretchEnd(byte[] records, int prefix) {
    return prefix + PREFIX_BYTES + intAt(records, prefix + STRETCH_SIZE);
  }

  /** Returns the number of the mapping that has a stretch. */
  static long file(byte[] records, int prefix) {
    return longAt(records, prefix + FILE);
  }

  /** Returns where the mapping of a stretch has one of its bytes. */
  static int indexInFile(byte[] records, int prefix, int index) {
    return intAt(records, prefix + INDEX_IN_FILE) + index - prefix - PREFIX_BYTES;
  }

  /** Returns a stretch that has only one whole record of another one. */
  static byte[] copyOf(byte[] records, int prefix, int at) {
    return copyOf(records, prefix, at, at + size(records, at));
  }

  /** Copies all from a record to an index, after a new prefix for the rest of its stretch. */
  static byte[] copyOf(byte[] records, int prefix, int at, int end) {
    byte[] copy = Arrays.copyOfRange(records, at - PREFIX_BYTES, end);
    LONG.set(copy, FILE, file(records, prefix));
    INT.set(copy, INDEX_IN_FILE, indexInFile(records, prefix, at));
    INT.set(copy, STRETCH_SIZE, Math.min(end, stretchEnd(records, prefix)) - at);
    return copy;
  }

  /** Returns the size of a record with its body. */
  static int size(byte[] records, int at) {
    return intAt(records, at + SIZE);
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
      return offset + size(records, at);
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

  static boolean hasBody(byte[] records, int prefix, int at) {
    return size(records, at) <= intAt(records, prefix + STRETCH_SIZE);
  }

  static int topicIndex(byte[] records, int prefix, int at) {
    int copiedBytes = hasBody(records, prefix, at) ? bodySize(records, at) : 0;
    return bodyIndex(records, at) + copiedBytes + (intAt(records, at + MAGIC) == MAGIC_V2 ? 2 : 1);
  }

  /** Returns the size of the topic at an index. */
  static int topicSize(byte[] records, int at, int topic) {
    int high = intAt(records, at + MAGIC) == MAGIC_V2 ? records[topic - 2] << 8 : 0;
    return high | records[topic - 1] & 0xFF;
  }

  static String topic(byte[] records, int prefix, int at) {
    int topic = topicIndex(records, prefix, at);
    return new String(records, topic, topicSize(records, at, topic), UTF_8);
  }

  /** Returns the index of the properties. Their size comes before them. */
  static int propertiesIndex(byte[] records, int prefix, int at) {
    int topic = topicIndex(records, prefix, at);
    return topic + topicSize(records, at, topic) + Short.BYTES;
  }
}
