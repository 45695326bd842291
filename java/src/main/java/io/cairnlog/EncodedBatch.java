package io.cairnlog;

import java.lang.invoke.MethodHandles;
import java.lang.invoke.VarHandle;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.util.ArrayList;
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

  private static final int FLAG_AT = 12;

  /** Where an item has the size of its body, which the body follows. */
  private static final int BODY_SIZE_AT = 16;

  private static final int BODY_AT = BODY_SIZE_AT + 4;

  private static final VarHandle INT =
      MethodHandles.byteArrayViewVarHandle(int[].class, ByteOrder.BIG_ENDIAN);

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
   * Encodes messages of one topic, as {@link #of(Message, List)} does. The batch has no fields of
   * its own, and waits for its sync unless none of its messages does.
   *
   * @throws CairnException {@link Status#BATCH_ILLEGAL} also if there is no message
   */
  public static EncodedBatch of(List<Message> items) {
    if (items.isEmpty()) {
      throw new CairnException.Failure(Status.BATCH_ILLEGAL, "the batch has no messages")
          .toException();
    }
    return of(Message.sharedBy(items), items);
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

  /**
   * The engine checks and encodes the fields, once for neighbours that have the same ones. The
   * bodies are copied straight to their places.
   */
  private static byte[] encode(Message shared, List<Message> items) {
    List<Message> samples = new ArrayList<>();
    int[] repeats = new int[items.size()];
    long bytes = 0;
    for (Message item : items) {
      if (samples.isEmpty() || !item.hasFieldsOf(samples.getLast())) {
        samples.add(item);
      }
      repeats[samples.size() - 1]++;
      bytes += item.bodyBytes();
    }
    byte[] frames = encodeWithoutBodies(shared, samples);
    for (int sample = 0, at = 0; at < frames.length; sample++, at += intAt(frames, at)) {
      bytes += (long) repeats[sample] * intAt(frames, at);
    }
    byte[] encoded = new byte[arrayLength(bytes)];
    int size = 0;
    int sample = 0;
    int at = 0;
    for (Message item : items) {
      size = writeItem(frames, at, item, encoded, size);
      if (--repeats[sample] == 0) {
        sample++;
        at += intAt(frames, at);
      }
    }
    return encoded;
  }

  /** Copies an item that has no body, and adds that of a message. Returns the index after it. */
  private static int writeItem(byte[] frames, int at, Message message, byte[] to, int index) {
    int frameBytes = intAt(frames, at);
    int bodyBytes = message.bodyBytes();
    INT.set(to, index, frameBytes + bodyBytes);
    INT.set(to, index + FLAG_AT, intAt(frames, at + FLAG_AT));
    INT.set(to, index + BODY_SIZE_AT, bodyBytes);
    message.copyBody(to, index + BODY_AT);
    // Without properties, only zeros follow the body, and the array has these already.
    if (frameBytes > ITEM_HEAD_BYTES) {
      System.arraycopy(frames, at + BODY_AT, to, index + BODY_AT + bodyBytes, frameBytes - BODY_AT);
    }
    return index + frameBytes + bodyBytes;
  }

  private static int intAt(byte[] items, int index) {
    return (int) INT.get(items, index);
  }

  private static byte[] encodeWithoutBodies(Message shared, List<Message> items) {
    long bytes = shared.encodedBytes(0) + Integer.BYTES;
    for (Message item : items) {
      bytes += item.encodedBytes(0);
    }
    ByteBuffer request = Wire.reader(new byte[arrayLength(bytes)]);
    shared.writeWithoutBody(request);
    request.putInt(items.size());
    items.forEach(item -> item.writeWithoutBody(request));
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
   * @param shared what all messages have in common, as in {@link #of(Message, List)}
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
    return shared.encodedBytes(items().length);
  }

  void write(ByteBuffer to) {
    shared.writeWithBody(to, items());
  }

  @Override
  public String toString() {
    return "EncodedBatch[sizeBytes" + (items == null ? ">=" + minBytes : "=" + items.length) + "]";
  }
}
