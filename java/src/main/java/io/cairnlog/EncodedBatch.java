package io.cairnlog;

import java.nio.ByteBuffer;
import java.util.List;
import java.util.Objects;

/**
 * Messages for one queue in the encoding of RocketMQ's clients. {@link CairnStore#appendBatch}
 * stores them as consecutive records, {@link CairnStore#appendPacked} and {@link
 * CairnStore#appendInnerBatch} as one record.
 */
public final class EncodedBatch {
  /** The length of the longest array. */
  private static final int MAX_REQUEST_BYTES = Integer.MAX_VALUE - 8;

  /** The bytes of an item beside its body and its properties. */
  private static final int ITEM_HEAD_BYTES = 22;

  private final Message shared;
  private final int minBytes;

  /** The messages of a large batch, which is encoded when a store has accepted its size. */
  private final List<Message> messages;

  private volatile byte[] items;

  private EncodedBatch(Message shared, int minBytes, List<Message> messages, byte[] items) {
    this.shared = Objects.requireNonNull(shared, "shared");
    this.minBytes = minBytes;
    this.messages = messages;
    this.items = items;
  }

  /**
   * Encodes messages. If they have more than 8 MiB, that is left to the append, which also throws
   * the exceptions for them. Do not change their bodies before it returns.
   *
   * @param shared what all messages have in common: topic, queue, system flags, addresses, tag,
   *     keys and properties; its body is ignored. {@link CairnStore#appendBatch} refuses a flag
   *     that no message has
   * @param items the messages, each with its own body, flag, tag, keys and properties. If they name
   *     a queue, the batch goes there
   * @throws CairnException {@link Status#BATCH_ILLEGAL} if an item has another topic or queue than
   *     the batch, or any other field that {@code shared} does not have, such as a born time, or if
   *     it has a delay or is too large; {@link Status#PROPERTIES_ILLEGAL} if a property is empty,
   *     contains a separator, or has a reserved name
   */
  public static EncodedBatch of(Message shared, List<Message> items) {
    NativeLoader.load();
    Message placed = Objects.requireNonNull(shared, "shared");
    int minBytes = 0;
    for (Message item : items) {
      placed = placed.orInQueueOf(item);
      minBytes = arrayLength((long) minBytes + ITEM_HEAD_BYTES + item.bodyBytes());
    }
    return minBytes > Appending.MAX_UNCHECKED_BYTES
        ? new EncodedBatch(placed, minBytes, List.copyOf(items), null)
        : ofEncoded(placed, encode(placed, items));
  }

  private static byte[] encode(Message shared, List<Message> items) {
    ByteBuffer noBody = ByteBuffer.allocate(0);
    long bytes = 4 + shared.encodedBytes(noBody);
    for (Message item : items) {
      bytes += item.encodedBytes();
    }
    ByteBuffer request = Wire.reader(new byte[arrayLength(bytes)]);
    request.putInt(1 + items.size());
    shared.writeWithBody(request, noBody);
    items.forEach(item -> item.write(request));
    return Native.encodeBatchItems(request.array());
  }

  private static int arrayLength(long bytes) {
    if (bytes > MAX_REQUEST_BYTES) {
      throw new CairnException.Failure(Status.BATCH_ILLEGAL, "the batch has more than 2 GiB")
          .toException();
    }
    return (int) bytes;
  }

  /**
   * Takes a batch that a client has encoded. The append checks it.
   *
   * @param shared what all messages have in common, as in {@link #of}
   * @param items the messages in RocketMQ's client encoding; not copied. Each message has these
   *     big-endian fields: int size of the message, int magic and int CRC (both ignored), int flag,
   *     int size of the body, the body, short size of the properties, the properties
   */
  public static EncodedBatch ofEncoded(Message shared, byte[] items) {
    return new EncodedBatch(shared, Objects.requireNonNull(items, "items").length, null, items);
  }

  /** Returns the size of the encoded messages, in bytes. */
  public int sizeBytes() {
    return items().length;
  }

  /** Returns how large the encoded messages are at least, without encoding them. */
  int minBytes() {
    return minBytes;
  }

  private byte[] items() {
    if (items == null) {
      items = encode(shared, messages);
    }
    return items;
  }

  long encodedBytes() {
    return shared.encodedBytes(ByteBuffer.wrap(items()));
  }

  void write(ByteBuffer to) {
    shared.writeWithBody(to, ByteBuffer.wrap(items()));
  }

  @Override
  public String toString() {
    return "EncodedBatch[sizeBytes" + (items == null ? ">=" + minBytes : "=" + items.length) + "]";
  }
}
