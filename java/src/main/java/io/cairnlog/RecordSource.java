package io.cairnlog;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;

/**
 * Copies the next records of the log or of a tail to the heap, with one native call for many. The
 * copies keep no file mapped. For one thread at a time.
 */
final class RecordSource {
  /** The index of the records in scratch memory. See records.rs. */
  private static final int HEAD_BYTES = 32;

  /**
   * How far a read reads ahead at first, and at most. The window doubles with each read, so a
   * program that stops early has paid for little more than it has got.
   */
  private static final int FIRST_WINDOW_BYTES = 4 << 10;

  private static final int MAX_WINDOW_BYTES = 1 << 20;

  /** Messages share a copy of so many bytes, so that one that a program keeps holds little. */
  private static final int CHUNK_BYTES = 2 << 10;

  final ReadableStore store;
  final Parking.Parked parked = new Parking.Parked();

  /** The engine's tail. Null for the log. */
  private final @Nullable NativeHandle tail;

  /** Null for a tail. */
  private @Nullable ScanReads scan;

  /** The topic of the queue that is read. Null if offsets are physical. */
  private final @Nullable String queueTopic;

  /** The same in UTF-8, or empty. */
  private final byte[] queueTopicBytes;

  private long nextOffset;
  private int windowBytes = FIRST_WINDOW_BYTES;
  private final Steps steps;

  /** Whether a scan has read all that it will ever return. */
  private boolean hasEnded;

  /** Whether the present read also copies large bodies. */
  private boolean takesLarge;

  /** Records that the engine has given, while the heap has no room for them. */
  private @Nullable Scratch filled;

  /** Whether the engine may have copied some of them to the array already. */
  private boolean isFilledDirectly;

  /** The array that has got the last records. */
  byte[] records = {};

  /** The index of the prefix of the record that was taken last. See {@link Records}. */
  int prefix;

  /** The size of the records. */
  private int size;

  /** The index after the record that was taken last, and that after its stretch. */
  private int next;

  private int stretchEnd;

  /** The capacity that the next record needs, if that is why the last step has copied none. */
  private int needed;

  /** A copy of the records between these indexes, for {@link #takeView}. */
  private byte[] chunk = {};

  private int chunkBegin;
  private int chunkEnd;

  /** Reads the log. */
  RecordSource(ReadableStore store, long from) {
    this(store, null, null, Message.ANY_QUEUE, from);
    this.scan = new ScanReads(store, ScanOptions.defaults());
  }

  /** Reads the log with options. */
  RecordSource(ReadableStore store, ScanReads scan) {
    this(store, null, null, Message.ANY_QUEUE, scan.start());
    this.scan = scan;
  }

  /** Reads a tail: of a whole topic if the queue is {@link Message#ANY_QUEUE}. */
  RecordSource(
      ReadableStore store,
      @Nullable NativeHandle tail,
      @Nullable String topic,
      int queueId,
      long from) {
    this.store = store;
    this.tail = tail;
    this.queueTopic = queueId == Message.ANY_QUEUE ? null : topic;
    this.queueTopicBytes = queueTopic == null ? new byte[0] : queueTopic.getBytes(UTF_8);
    this.nextOffset = from;
    this.steps = new Steps(store, parked, this::step, this::checkAllOpen);
  }

  /** Returns whether the last read has a record that was not taken. */
  boolean hasRecord() {
    return next < size;
  }

  /** Moves past the next record, and returns its index. */
  int take() {
    int at = next;
    if (at == stretchEnd) {
      prefix = at;
      stretchEnd = Records.stretchEnd(records, at);
      at += Records.PREFIX_BYTES;
    }
    next = at + Records.size(records, at);
    return at;
  }

  /** Moves past the next record, and returns a message that the next read does not change. */
  MessageView takeView() {
    int at = next == stretchEnd ? next + Records.PREFIX_BYTES : next;
    int end = at + Records.size(records, at);
    if (end > chunkEnd) {
      end = Math.clamp(at + CHUNK_BYTES, end, size);
      chunk = Records.copyOf(records, next == stretchEnd ? next : prefix, at, end);
      chunkBegin = at - Records.PREFIX_BYTES;
      chunkEnd = end;
    }
    take();
    return new MessageView(chunk, Math.max(prefix - chunkBegin, 0), at - chunkBegin, store.weakly);
  }

  /** Returns the offset of the next record, or that at which the next read begins. */
  long offset() {
    if (!hasRecord()) {
      return nextOffset;
    }
    int nextPrefix = next == stretchEnd ? next : prefix;
    int at = next == stretchEnd ? next + Records.PREFIX_BYTES : next;
    if (queueTopic == null) {
      return isReverse() ? Records.reverseStart(records, at) : Records.physicalOffset(records, at);
    }
    int begin = Records.topicIndex(records, nextPrefix, at);
    int end = begin + Records.topicSize(records, at, begin);
    if (Arrays.equals(queueTopicBytes, 0, queueTopicBytes.length, records, begin, end)) {
      return Records.queueOffset(records, at);
    }
    return offsetOf(new MessageView(records, nextPrefix, at, store.weakly));
  }

  long offsetOf(MessageView message) {
    if (queueTopic != null) {
      return message.queueOffsetIn(queueTopic);
    }
    return isReverse() ? message.endOffset() : message.physicalOffset();
  }

  private boolean isReverse() {
    return scan != null && scan.options.isReverse();
  }

  List<SkippedRange> skipped() {
    return scan == null ? List.of() : List.copyOf(scan.skipped);
  }

  /** Saves an offset of a scan under its name. */
  void commit(long offset) {
    if (scan == null || !scan.options.hasName()) {
      String what = "only a scan with a name can commit; open it with ScanOptions.name";
      throw new CairnException.Failure(Status.INVALID_ARGUMENT, what).toException();
    }
    scan.commit(offset);
  }

  /** Returns the bookmark of an offset that it has reached. */
  String bookmark(long offset) {
    if (scan != null) {
      return scan.bookmark(offset, nextOffset);
    }
    byte[] text = store.callBriefly(opened -> tail.callHere(it -> Native.tailBookmark(it, offset)));
    return Wire.readText(Wire.reader(text));
  }

  /** Releases the name of a scan, and ends the waits of virtual threads. */
  void close() {
    if (scan != null) {
      scan.close();
    }
    parked.wakeAll();
  }

  void checkMayWait(Duration limit) {
    if (scan != null) {
      scan.checkMayWait(limit);
    }
  }

  /** Throws if the scan is closed, or the tail or its store. */
  void checkOpen() {
    if (scan != null) {
      scan.checkOpen();
    }
    if (tail != null && (tail.isReleased() || store.isReleased())) {
      store.callHere(opened -> tail.callHere(pointer -> null));
    }
  }

  /**
   * Reads the next records, in place of the last ones. Returns whether there are any, or {@link
   * #isAtLarge}.
   *
   * @param takesLarge whether it copies large bodies, too
   */
  boolean read(Duration limit, boolean takesLarge) {
    this.takesLarge = takesLarge;
    long result = hasEnded ? Steps.END : steps.run(limit);
    if (result != Steps.READ) {
      // A close also ends a wait.
      checkAllOpen();
      hasEnded = result == Steps.END;
    }
    return result == Steps.READ;
  }

  /** Like {@link #read}, for records that are near. It never waits. */
  boolean readFurther() {
    windowBytes = MAX_WINDOW_BYTES;
    return step(Steps.FURTHER, 0) == Steps.READ;
  }

  private void checkAllOpen() {
    checkOpen();
    if (!hasEnded) {
      store.callHere(opened -> null);
    }
  }

  private long step(long leftNanos, int state) {
    checkOpen();
    if (store.needsLentThread()) {
      return store.callBriefly(opened -> step(leftNanos, state));
    }
    long result = copy(leftNanos, state, Scratch.MAX_KEPT_BYTES);
    while (needed > 0 && takesLarge) {
      result = copy(leftNanos, state, needed);
    }
    if (size > 0) {
      growWindow();
    }
    return result;
  }

  /** Whether {@link #read} has stopped at once, at a record that only {@link #readLarge} takes. */
  boolean isAtLarge() {
    return needed > 0;
  }

  private void growWindow() {
    windowBytes = Math.min(2 * windowBytes, MAX_WINDOW_BYTES);
  }

  /** Takes a step, and returns its result. */
  private long copy(long leftNanos, int state, int capacity) {
    size = 0;
    next = 0;
    stretchEnd = 0;
    chunkEnd = 0;
    needed = 0;
    if (scan != null && scan.options.unpacksAll()) {
      ScanReads.Unpacked unpacked = scan.unpack(nextOffset, leftNanos, state, windowBytes);
      records = unpacked.records();
      size = unpacked.size();
      nextOffset = unpacked.nextOffset();
      return unpacked.step();
    }
    if (filled == null) {
      isFilledDirectly = scan != null && records.length == capacity;
      filled = fill(leftNanos, state, capacity);
    }
    ByteBuffer copied = filled.buffer();
    int bytes = copied.getInt(16);
    if (bytes > 0) {
      records = isFilledDirectly ? records : arrayFor(bytes);
      // The engine has copied the part between these borders.
      int directBegin = copied.getInt(24);
      int directEnd = copied.getInt(28);
      copied.get(HEAD_BYTES, records, 0, directBegin);
      copied.get(HEAD_BYTES + directEnd, records, directEnd, bytes - directEnd);
    }
    size = bytes;
    nextOffset = copied.getLong(0);
    needed = copied.getInt(20);
    long result = copied.getLong(8);
    filled.close();
    filled = null;
    return result;
  }

  /** A cursor gets its whole array at once, so that it allocates nothing later. */
  private byte[] arrayFor(int bytes) {
    int capacity = filled.capacity();
    if (records.length >= bytes && records.length <= capacity) {
      return records;
    }
    return new byte[takesLarge ? capacity : Math.min(2 * Integer.highestOneBit(bytes), capacity)];
  }

  private Scratch fill(long leftNanos, int state, int capacity) {
    Scratch scratch = Scratch.withCapacity(capacity);
    try {
      fill(leftNanos, state, scratch);
      return scratch;
    } catch (Throwable failure) {
      scratch.close();
      throw failure;
    }
  }

  private void fill(long leftNanos, int state, Scratch scratch) {
    long address = scratch.address();
    int capacity = scratch.capacity();
    long opened = store.enter();
    try {
      if (scan != null) {
        byte[] array = isFilledDirectly ? records : null;
        scan.addSkipped(
            Native.storeScanRecords(
                opened,
                scan.request,
                nextOffset,
                leftNanos,
                state,
                windowBytes,
                address,
                capacity,
                takesLarge,
                array));
        return;
      }
      long pointer = tail.enter();
      try {
        Native.tailCopyRecords(
            pointer, leftNanos, state, windowBytes, address, capacity, takesLarge);
      } finally {
        tail.leave();
      }
    } finally {
      store.leave();
    }
  }

  /** Reads the next messages, and leaves large bodies in their files. */
  List<MessageView> readLarge() {
    NativeHandle.Call<byte[]> next =
        opened ->
            scan != null
                ? Native.storeScanBatch(opened, scan.request, nextOffset, windowBytes)
                : tail.call(pointer -> Native.tailNext(pointer, windowBytes));
    List<MessageView> messages = new ArrayList<>();
    nextOffset = MessageBatch.takeApart(store.callBriefly(next), messages).nextOffset();
    growWindow();
    return messages;
  }
}
