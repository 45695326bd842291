package io.cairnlog;

import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;

/**
 * Moves over messages without allocating an object for each. For one thread at a time, but any
 * thread can close it.
 *
 * <p>One native call checks the CRCs of many records, and copies them to an array of the cursor. So
 * what it shows stays valid until the next call of {@code next}, also if the store is closed or
 * retention deletes the file. A record of more than 64 KiB allocates memory, and so does a
 * compressed body when you ask for it.
 *
 * <pre>{@code
 * try (MessageCursor cursor = store.cursor()) {
 *   while (cursor.next()) {
 *     sum += cursor.body().getLong();
 *   }
 * }
 * }</pre>
 */
public final class MessageCursor implements AutoCloseable {
  private final RecordSource source;
  private final @Nullable NativeHandle tail;
  private volatile boolean isClosed;

  /** The index of the present record, or -1. */
  private int at = -1;

  /** A buffer over the array of the source. */
  private byte[] wrapped;

  private ByteBuffer body;

  /** The compressed body of the present message, once the program has asked for it. */
  private @Nullable ByteBuffer decompressed;

  /** The last topic that the program has asked for. */
  private byte[] topicBytes = {};

  private String topic = "";

  MessageCursor(RecordSource source, @Nullable NativeHandle tail) {
    this.source = source;
    this.tail = tail;
  }

  /**
   * Moves to the next message, if there is one already.
   *
   * @return false at the end. A later call continues with new messages
   * @throws CorruptionException if the next record is damaged
   * @throws StoreClosedException if the cursor is closed, or needs to read and its store is closed
   */
  public boolean next() {
    return move(Duration.ZERO);
  }

  private boolean move(Duration limit) {
    if (isClosed) {
      throw NativeHandle.closed("cursor");
    }
    decompressed = null;
    if (!source.hasRecord()) {
      at = -1;
      if (!source.read(limit, true)) {
        return false;
      }
    }
    at = source.take();
    return true;
  }

  /**
   * Like {@link #next()}, but waits for a message.
   *
   * @param limit the longest time to wait; zero does not wait
   * @return false if the time ran out, the thread is interrupted, or the cursor has passed its
   *     {@link ScanOptions#until} or {@link ScanOptions#untilTime}
   * @throws CairnException {@link Status#INVALID_ARGUMENT} if a reverse cursor would wait
   */
  public boolean next(Duration limit) {
    source.checkMayWait(limit);
    return move(limit);
  }

  /**
   * Returns where a later cursor resumes: after the present message. It is a queue offset for the
   * cursor of a queue, and otherwise a physical offset.
   */
  public long offset() {
    return source.offset();
  }

  /** Like {@link LogScan#bookmark()}. It covers the present message. That of a queue has none. */
  public String bookmark() {
    return source.bookmark(offset());
  }

  /** Like {@link LogScan#commit()}. It covers the present message. */
  public void commit() {
    source.commit(offset());
  }

  /** Like {@link LogScan#skipped()}. */
  public List<SkippedRange> skipped() {
    return source.skipped();
  }

  private int present() {
    if (at < 0) {
      throw new IllegalStateException("the cursor is at no message: next() must return true first");
    }
    return at;
  }

  /**
   * Returns the body that was appended: the bytes between the position and the limit of a read-only
   * buffer, in big-endian order. The cursor uses this buffer again for later messages.
   *
   * @throws CorruptionException if the body cannot be decompressed. The cursor can continue
   */
  public ByteBuffer body() {
    byte[] records = source.records;
    if (Records.isCompressed(records, present())) {
      return decompressed().order(ByteOrder.BIG_ENDIAN).clear();
    }
    if (wrapped != records) {
      wrapped = records;
      body = ByteBuffer.wrap(records).asReadOnlyBuffer();
    }
    int begin = Records.bodyIndex(records, at);
    int end = begin + Records.bodySize(records, at);
    return body.order(ByteOrder.BIG_ENDIAN).limit(end).position(begin);
  }

  private ByteBuffer decompressed() {
    if (decompressed == null) {
      MessageView message = new MessageView(source.records, source.prefix, at, source.store.weakly);
      decompressed = message.bodyBuffer();
    }
    return decompressed;
  }

  /**
   * Returns the size of the {@link #body()}, in bytes.
   *
   * @throws CorruptionException if the body cannot be decompressed
   */
  public int bodySizeBytes() {
    return Records.isCompressed(source.records, present())
        ? decompressed().capacity()
        : Records.bodySize(source.records, at);
  }

  /** Returns the topic. Allocates only if it is another one than at the last call. */
  public String topic() {
    byte[] records = source.records;
    int begin = Records.topicIndex(records, source.prefix, present());
    int end = begin + Records.topicSize(records, at, begin);
    if (!Arrays.equals(topicBytes, 0, topicBytes.length, records, begin, end)) {
      topicBytes = Arrays.copyOfRange(records, begin, end);
      topic = Records.topic(records, source.prefix, at);
    }
    return topic;
  }

  /** Returns the queue of the topic. */
  public int queueId() {
    return Records.intAt(source.records, present() + Records.QUEUE_ID);
  }

  /** Returns the producer's own number. */
  public int flag() {
    return Records.intAt(source.records, present() + Records.FLAG);
  }

  /** Returns the queue offset of the message. */
  public long queueOffset() {
    return Records.queueOffset(source.records, present());
  }

  /** Returns the physical offset of the record. */
  public long physicalOffset() {
    return Records.physicalOffset(source.records, present());
  }

  /** Returns the store's clock at the append, in milliseconds since the Unix epoch. */
  public long storeTimestampMs() {
    return Records.longAt(source.records, Records.storeTimestampIndex(source.records, present()));
  }

  /** Returns a copy of the message with all its fields, which stays valid. */
  public MessageView message() {
    byte[] record = Records.copyOf(source.records, source.prefix, present());
    return new MessageView(record, source.store.weakly);
  }

  /** Ends the use of the cursor, and releases its name. A second call does nothing. */
  @Override
  public void close() {
    isClosed = true;
    if (tail != null) {
      tail.close();
    }
    source.close();
  }

  @Override
  public String toString() {
    return "MessageCursor[offset=" + offset() + (isClosed ? ", closed]" : ", open]");
  }
}
