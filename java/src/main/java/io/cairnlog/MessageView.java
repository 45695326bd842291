package io.cairnlog;

import java.lang.ref.WeakReference;
import java.net.InetSocketAddress;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;

/**
 * A message that was read from a store.
 *
 * <p>{@link #body()}, {@link #bodyBuffer()}, {@link #content()}, {@link #text()} and {@link
 * #record()} work until the {@link MessageBatch} of the message is closed. All other values, and
 * buffers that you already have, stay valid, also after the store is closed. A field is decoded
 * when you ask for it.
 *
 * <p>A read copies records to the heap, except for bodies above 512 bytes. A message of a scan or a
 * tail holds a few KiB at most. Those of a batch share one array.
 */
public final class MessageView {
  /**
   * Properties that would change the append of a new message that has them. A test of the engine
   * compares them with its table of properties.
   */
  private static final List<String> NOT_FORWARDED =
      List.of("DELAY", "WAIT", "INNER_MULTI_QUEUE_OFFSET", "CAIRN_ERRORS");

  /** The array, and the indexes of the prefix and of the record. See {@link Records}. */
  private final byte[] records;

  private final int prefix;
  private final int at;

  /** The batch and the index in it, or otherwise the store. They know the log file. */
  private final @Nullable MessageBatch batch;

  private final int index;
  private final @Nullable WeakReference<ReadableStore> store;

  /** Decoded at their first use. Threads that do this at the same time get equal ones. */
  private @Nullable Properties properties;

  /** The size of a compressed body, once it was decompressed. Until then 0. */
  private int decompressedSize;

  private static final class Properties {
    /** Also those of {@link #NOT_FORWARDED}. */
    final Map<String, String> stored;

    final Map<String, String> shown;

    Properties(Map<String, String> pairs) {
      stored = pairs;
      if (!Collections.disjoint(pairs.keySet(), NOT_FORWARDED)) {
        pairs = new LinkedHashMap<>(pairs);
        pairs.keySet().removeAll(NOT_FORWARDED);
      }
      shown = Collections.unmodifiableMap(pairs);
    }
  }

  /** For a record that is a stretch of its own. */
  MessageView(byte[] records, int prefix, MessageBatch batch, int index) {
    this.records = records;
    this.prefix = prefix;
    this.at = prefix + Records.PREFIX_BYTES;
    this.batch = batch;
    this.index = index;
    this.store = null;
  }

  /** For a record that has its body. */
  MessageView(byte[] records, int prefix, int at, WeakReference<ReadableStore> store) {
    this.records = records;
    this.prefix = prefix;
    this.at = at;
    this.batch = null;
    this.index = 0;
    this.store = store;
  }

  /** For an array with one whole record. */
  MessageView(byte[] records, WeakReference<ReadableStore> store) {
    this(records, 0, Records.PREFIX_BYTES, store);
  }

  /** Reads a message that is a part of a result. */
  static MessageView read(ByteBuffer from) {
    return new MessageView(Wire.readBytes(from), new WeakReference<>(null));
  }

  /** Returns whether the body was copied with the record. */
  boolean hasBody() {
    return Records.hasBody(records, prefix, at);
  }

  private int intAt(int field) {
    return Records.intAt(records, at + field);
  }

  private void checkBatch() {
    if (batch != null && batch.isClosed()) {
      throw NativeHandle.closed("batch");
    }
  }

  /**
   * Returns a copy of the body that was appended. If it is stored compressed, each call
   * decompresses it.
   *
   * @throws CorruptionException if the body cannot be decompressed
   * @throws StoreClosedException if the batch is closed
   */
  public byte[] body() {
    checkBatch();
    return Records.isCompressed(records, at) ? decompress() : storedBody();
  }

  private byte[] decompress() {
    byte[] body = Native.contentOf(storedBody(), intAt(Records.SYS_FLAG), physicalOffset());
    decompressedSize = body.length;
    return body;
  }

  private byte[] storedBody() {
    if (!hasBody()) {
      checkBatch();
      return batch.copyBody(index, storedBodySize());
    }
    int begin = Records.bodyIndex(records, at);
    return Arrays.copyOfRange(records, begin, begin + storedBodySize());
  }

  int storedBodySize() {
    return Records.bodySize(records, at);
  }

  /**
   * Returns the body without copying it.
   *
   * @return a read-only direct buffer over the log file. The file stays mapped while you use the
   *     buffer or a view of it, also after the batch and the store are closed, and until it is
   *     garbage collected. If the store has given up the file before, it is a copy. The body of
   *     a message that was unpacked or is stored compressed is on the heap
   * @throws CorruptionException if the body cannot be decompressed
   * @throws StoreClosedException if the batch is closed
   */
  public ByteBuffer bodyBuffer() {
    checkBatch();
    if (Records.isCompressed(records, at) || Records.isUnpacked(records, at) && !hasBody()) {
      return ByteBuffer.wrap(body()).asReadOnlyBuffer();
    }
    long file = Records.file(records, prefix);
    ByteBuffer whole = FileBuffers.find(file);
    if (whole == null && Records.isUnpacked(records, at)) {
      ByteBuffer all = ByteBuffer.wrap(records).asReadOnlyBuffer();
      return all.slice(Records.bodyIndex(records, at), storedBodySize());
    }
    if (whole == null && (whole = FileBuffers.add(file, pin(file))) == null) {
      return FileBuffers.copyOf(body());
    }
    int begin = Records.indexInFile(records, prefix, Records.bodyIndex(records, at));
    return whole.slice(begin, storedBodySize());
  }

  /** Returns a pin for the mapping that had the record, or 0 if that is gone. */
  private long pin(long file) {
    if (batch != null && batch.store == null) {
      return batch.pin(index);
    }
    ReadableStore opened = (batch == null ? store : batch.store).get();
    return opened == null
        ? 0
        : opened.callOr(pointer -> Native.storePin(pointer, physicalOffset(), file), () -> 0L);
  }

  /**
   * The same as {@link #body()}.
   *
   * @throws CorruptionException if the body cannot be decompressed
   * @throws StoreClosedException if the batch is closed
   */
  public byte[] content() {
    return body();
  }

  /**
   * Returns the {@link #body()} as text. Bytes that are not UTF-8 are replaced.
   *
   * @throws CairnException with {@link Status#INVALID_ARGUMENT} for a whole pack or inner batch,
   *     whose messages {@link #unpack()} gives
   * @throws CorruptionException if the body cannot be decompressed
   * @throws StoreClosedException if the batch is closed
   */
  public String text() {
    byte[] body = body();
    // The content of a pack begins with the size of its first message.
    if (body.length >= Integer.BYTES
        && Integer.compareUnsigned(Records.intAt(body, 0), body.length) <= 0) {
      Native.checkIsText(record());
    }
    return new String(body, StandardCharsets.UTF_8);
  }

  /**
   * Returns the messages in a pack or an inner batch, as a scan does. Any other message gives a
   * list with itself, without its compression.
   *
   * @throws CorruptionException if the message cannot be taken apart
   * @throws StoreClosedException if the batch is closed
   */
  public List<MessageView> unpack() {
    byte[] unpacked = Native.unpackRecord(record());
    if (unpacked == null) {
      return List.of(this);
    }
    List<MessageView> messages = new ArrayList<>();
    WeakReference<ReadableStore> noStore = new WeakReference<>(null);
    for (int next = 0; next < unpacked.length; next = Records.stretchEnd(unpacked, next)) {
      // A message that is kept must not keep the others.
      byte[] own = Arrays.copyOfRange(unpacked, next, Records.stretchEnd(unpacked, next));
      messages.add(new MessageView(own, noStore));
    }
    return Collections.unmodifiableList(messages);
  }

  /**
   * Returns a copy of the whole record as it is stored.
   *
   * @throws StoreClosedException if the batch is closed
   */
  public byte[] record() {
    checkBatch();
    int body = Records.bodyIndex(records, at);
    int afterBody = hasBody() ? body + storedBodySize() : body;
    ByteBuffer whole = ByteBuffer.allocate(sizeBytes()).put(records, at, body - at);
    return whole.put(storedBody()).put(records, afterBody, whole.remaining()).array();
  }

  /**
   * Returns the size of the {@link #body()}, in bytes. If the body is stored compressed and you
   * have not asked for it yet, this decompresses it, and can fail like {@link #body()}.
   */
  public int bodySizeBytes() {
    if (!Records.isCompressed(records, at)) {
      return storedBodySize();
    }
    return decompressedSize > 0 ? decompressedSize : decompress().length;
  }

  /** Returns the size of the record, in bytes. */
  public int sizeBytes() {
    return Records.size(records, at);
  }

  /** Returns the magic number of the record: 0xDAA320A7 (V1) or 0xDAA320AB (V2). */
  public int magic() {
    return intAt(Records.MAGIC);
  }

  /** Returns the stored CRC-32 of the body, without its highest bit. */
  public int bodyCrc() {
    return intAt(Records.BODY_CRC);
  }

  /** Returns the topic. */
  public String topic() {
    return Records.topic(records, prefix, at);
  }

  /** Returns the queue of the topic. */
  public int queueId() {
    return intAt(Records.QUEUE_ID);
  }

  /** Returns the producer's own number. */
  public int flag() {
    return intAt(Records.FLAG);
  }

  /** Returns the queue offset of the message. */
  public long queueOffset() {
    return Records.queueOffset(records, at);
  }

  /** Returns the physical offset. Message number i of a pack has that of the pack plus i. */
  public long physicalOffset() {
    return Records.physicalOffset(records, at);
  }

  /** Returns the physical offset at which a scan continues after this message. */
  public long endOffset() {
    return Records.endOffset(records, at);
  }

  /**
   * Returns RocketMQ's system flags, without the bits of a compression. So you can append them with
   * the {@link #body()}.
   */
  public int sysFlag() {
    int stored = intAt(Records.SYS_FLAG);
    return Records.isCompressed(records, at) ? stored & ~Records.COMPRESSION_BITS : stored;
  }

  /** Returns the producer's clock, in milliseconds since the Unix epoch. */
  public long bornTimestampMs() {
    return Records.longAt(records, at + Records.BORN_TIMESTAMP);
  }

  /** Returns the producer's address. */
  public InetSocketAddress bornHost() {
    return host(at + Records.BORN_HOST, Records.BORN_HOST_V6);
  }

  /** Returns the store's clock at the append, in milliseconds since the Unix epoch. */
  public long storeTimestampMs() {
    return Records.longAt(records, Records.storeTimestampIndex(records, at));
  }

  /** Returns the store's address. */
  public InetSocketAddress storeHost() {
    return host(Records.storeTimestampIndex(records, at) + 8, Records.STORE_HOST_V6);
  }

  /** Returns how often the message was consumed before. */
  public int reconsumeTimes() {
    return Records.intAt(records, Records.bodyIndex(records, at) + Records.RECONSUME_TIMES);
  }

  /**
   * Returns the physical offset of the half message of a committed transaction. 0 for all other
   * messages.
   */
  public long preparedTransactionOffset() {
    return Records.preparedTransactionOffset(records, at);
  }

  /**
   * Returns the properties in their stored order, unmodifiable, to append a message with the same
   * ones. If a name occurs twice, the last value counts.
   *
   * <p>{@code DELAY}, {@code WAIT}, {@code INNER_MULTI_QUEUE_OFFSET} and {@code CAIRN_ERRORS} are
   * left out, because they would act on the new message, too. {@link #property} finds them.
   */
  public Map<String, String> properties() {
    return decoded().shown;
  }

  /** Returns the value of a property. Empty if there is none. */
  public Optional<String> property(String name) {
    return Optional.ofNullable(valueOf(name));
  }

  private @Nullable String valueOf(String name) {
    int begin = Records.propertiesIndex(records, prefix, at);
    return properties == null && StoredProperties.isSearchable(records, begin, name)
        ? StoredProperties.search(records, begin, name)
        : decoded().stored.get(name);
  }

  /**
   * Returns the queue offset in the queue of this topic, from which the message was read. RocketMQ
   * lists the offsets in light queues in two properties.
   */
  long queueOffsetIn(String topic) {
    if (topic.equals(topic())) {
      return queueOffset();
    }
    int index = List.of(property("INNER_MULTI_DISPATCH").orElse("").split(",")).indexOf(topic);
    String[] offsets = property("INNER_MULTI_QUEUE_OFFSET").orElse("").split(",");
    boolean isListed = index >= 0 && index < offsets.length && offsets[index].matches("\\d{1,18}");
    return isListed ? Long.parseLong(offsets[index]) : queueOffset();
  }

  /** Returns the tag. Empty if there is none. */
  public Optional<String> tag() {
    return property("TAGS");
  }

  /** Returns the keys, unmodifiable. */
  public List<String> keys() {
    String all = valueOf("KEYS");
    if (all == null) {
      return Collections.emptyList();
    }
    if (all.indexOf(' ') < 0) {
      return Collections.singletonList(all);
    }
    List<String> keys = new ArrayList<>(Arrays.asList(all.split(" ")));
    keys.removeIf(String::isEmpty);
    return Collections.unmodifiableList(keys);
  }

  /**
   * Returns the message id, RocketMQ's {@code offsetMsgId}: the store's address and the physical
   * offset, in hexadecimal digits.
   */
  public String offsetMessageId() {
    int host = Records.storeTimestampIndex(records, at) + 8;
    byte[] address = address(host, Records.STORE_HOST_V6);
    return AppendResult.offsetMessageId(address, port(host + address.length), physicalOffset());
  }

  private Properties decoded() {
    Properties known = properties;
    if (known == null) {
      int begin = Records.propertiesIndex(records, prefix, at);
      properties = known = new Properties(StoredProperties.all(records, begin));
    }
    return known;
  }

  private byte[] address(int host, int v6) {
    return Arrays.copyOfRange(records, host, host + Records.addressBytes(records, at, v6));
  }

  private int port(int field) {
    return Records.intAt(records, field) & 0xFFFF;
  }

  private InetSocketAddress host(int host, int v6) {
    byte[] address = address(host, v6);
    return AppendResult.host(address, port(host + address.length));
  }

  @Override
  public String toString() {
    String size = Records.isCompressed(records, at) ? "compressedBytes" : "bodySizeBytes";
    return String.format(
        "MessageView[topic=%s, queueId=%s, queueOffset=%s, physicalOffset=%s, %s=%s]",
        topic(), queueId(), queueOffset(), physicalOffset(), size, storedBodySize());
  }
}
