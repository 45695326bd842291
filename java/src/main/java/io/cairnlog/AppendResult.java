package io.cairnlog;

import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.UnknownHostException;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;

/** The position of an appended message or batch, in the log and in its queue. */
public final class AppendResult {
  /** The size of one encoded result, in bytes. */
  static final int BYTES = 64;

  private static final String DIGITS = "0123456789ABCDEF";

  private final long physicalOffset;
  private final long queueOffset;
  private final long storeTimestampMs;
  private final int sizeBytes;
  private final int queueId;
  private final int messageCount;
  // The 16 bytes of the store's address. An array would be one more object for each append.
  private final long hostAddressBegin;
  private final long hostAddressEnd;
  private final int hostAddressBytes;
  private final int hostPort;
  private final boolean repeated;

  private AppendResult(ByteBuffer from) {
    int at = from.position();
    physicalOffset = from.getLong(at);
    queueOffset = from.getLong(at + 8);
    storeTimestampMs = from.getLong(at + 16);
    sizeBytes = from.getInt(at + 24);
    queueId = from.getInt(at + 28);
    messageCount = from.getInt(at + 32);
    hostAddressBytes = from.getInt(at + 36);
    hostPort = from.getInt(at + 40);
    hostAddressBegin = from.getLong(at + 44);
    hostAddressEnd = from.getLong(at + 52);
    repeated = from.getInt(at + 60) != 0;
    from.position(at + BYTES);
  }

  static AppendResult read(ByteBuffer from) {
    return new AppendResult(from);
  }

  static List<AppendResult> readRemaining(ByteBuffer from) {
    List<AppendResult> results = new ArrayList<>(from.remaining() / BYTES);
    while (from.remaining() >= BYTES) {
      results.add(new AppendResult(from));
    }
    return List.copyOf(results);
  }

  static InetSocketAddress host(byte[] address, int port) {
    try {
      return new InetSocketAddress(InetAddress.getByAddress(address), port);
    } catch (UnknownHostException e) {
      throw new IllegalStateException("an address has " + address.length + " bytes", e);
    }
  }

  /** Returns the physical offset of the first record. */
  public long physicalOffset() {
    return physicalOffset;
  }

  /** Returns the physical offset after the last record. {@link CairnStore#waitDurable} takes it. */
  public long endOffset() {
    return physicalOffset + sizeBytes;
  }

  /**
   * Returns the queue offset of the first message. It is 0 if the system flags mark the message as
   * a prepared or rolled back transaction.
   */
  public long queueOffset() {
    return queueOffset;
  }

  /**
   * Returns the store's clock at the append, in milliseconds since the Unix epoch. It never
   * decreases along the log.
   */
  public long storeTimestampMs() {
    return storeTimestampMs;
  }

  /** Returns the size of all records of this call, in bytes. */
  public int sizeBytes() {
    return sizeBytes;
  }

  /** Returns the queue of the topic. */
  public int queueId() {
    return queueId;
  }

  /** Returns the number of messages: 1, or the number of messages in a batch. */
  public int messageCount() {
    return messageCount;
  }

  /** Returns the store's address in the record. */
  public InetSocketAddress storeHost() {
    return host(hostAddress(), hostPort);
  }

  private byte[] hostAddress() {
    ByteBuffer address = ByteBuffer.allocate(16).order(ByteOrder.LITTLE_ENDIAN);
    address.putLong(hostAddressBegin).putLong(hostAddressEnd);
    return Arrays.copyOf(address.array(), hostAddressBytes);
  }

  /**
   * Returns RocketMQ's {@code offsetMsgId} of the first record, as {@link
   * MessageView#offsetMessageId} does. {@link CairnStore#cancel} and {@link
   * ReadableStore#findByMessageId} take it.
   */
  public String offsetMessageId() {
    return offsetMessageId(hostAddress(), hostPort, physicalOffset);
  }

  static String offsetMessageId(byte[] address, int port, long physicalOffset) {
    ByteBuffer parts = ByteBuffer.allocate(address.length + 12);
    StringBuilder id = new StringBuilder(56);
    for (byte part : parts.put(address).putInt(port).putLong(physicalOffset).array()) {
      id.append(DIGITS.charAt(part >> 4 & 15)).append(DIGITS.charAt(part & 15));
    }
    return id.toString();
  }

  /**
   * Returns whether the append was deduplicated: nothing was appended, because an earlier message
   * has the same {@link Message.Builder#uniqueKey}. The position is that of the earlier message.
   */
  public boolean repeated() {
    return repeated;
  }

  @Override
  public String toString() {
    return String.format(
        "AppendResult[physicalOffset=%s, sizeBytes=%s, queueId=%s, queueOffset=%s, "
            + "messageCount=%s]",
        physicalOffset, sizeBytes, queueId, queueOffset, messageCount);
  }
}
