package io.cairnlog;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.function.BooleanSupplier;
import java.util.function.LongConsumer;

/**
 * Copies the next records of the log or of a tail to the heap, with one native call for many. The
 * copies keep no file mapped. For one thread at a time.
 */
final class RecordSource {
  /** The index of the records in scratch memory. See records.rs. */
  private static final int HEAD_BYTES = 28;

  /** Why a read has stopped. See {@code Stop} in records.rs. */
  private static final int AT_LIMIT = 0;

  private static final int AT_END = 1;
  private static final int FINISHED = 2;
  private static final int AWAITS_SYNC = 3;

  /**
   * How far a read reads ahead at first, and at most. The window doubles with each read, so a
   * program that stops early has paid for little more than it has got.
   */
  private static final int FIRST_WINDOW_BYTES = 4 << 10;

  private static final int MAX_WINDOW_BYTES = 1 << 20;

  /** A read that leaves less of its memory unused is full. The next one will probably be, too. */
  private static final int MAX_UNUSED_BYTES = 2 << 10;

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

  private final int queueId;

  private long nextOffset;
  private int stop = AT_END;
  private int windowBytes = FIRST_WINDOW_BYTES;

  /** Whether {@link #await} runs, so that an interrupt ends a long search. */
  private boolean isAwaiting;

  /** Whether the last read of {@link #await} has failed for a lost queue. */
  private boolean isQueueLost;

  /** Records that the engine has given, while the heap has no room for them. */
  private @Nullable Scratch filled;

  /** The array for these records, if it was chosen before the read. It can have some already. */
  private byte @Nullable [] filledArray;

  /** The array that has got the last records. */
  byte[] records = {};

  /** The index of the prefix of the record that was taken last. See {@link Records}. */
  int prefix;

  /** The size of the records. */
  private int size;

  /** The index after the record that was taken last, and that after its stretch. */
  private int next;

  private int stretchEnd;

  /** Whether {@link #read} has stopped at once, at a record that only {@link #readLarge} takes. */
  boolean isAtLarge;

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
    this.queueId = queueId;
    this.queueTopic = queueId == Message.ANY_QUEUE ? null : topic;
    this.queueTopicBytes = queueTopic == null ? new byte[0] : queueTopic.getBytes(UTF_8);
    this.nextOffset = from;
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

  /** Whether it waits for a sync that it cannot ask for. */
  private boolean isDurable() {
    if (scan != null && scan.options.hasName()) {
      return !(store instanceof CairnStore);
    }
    return scan != null && scan.options.isDurable();
  }

  /** Whether a scan has read all that it will ever return. */
  private boolean hasEnded() {
    return stop == FINISHED;
  }

  List<SkippedRange> skipped() {
    return scan == null ? List.of() : List.copyOf(scan.skipped);
  }

  /** Saves an offset of a scan under its name. */
  void commit(long offset) {
    if (scan == null) {
      String what = "only a scan with a name can commit; open it with ScanOptions.name";
      throw new CairnException.Failure(Status.INVALID_ARGUMENT, what).toException();
    }
    scan.commit(offset);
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
   * Reads the next records. Returns whether there are any. A tail waits for their sync.
   *
   * @param reuses whether they replace the last ones in their array, and include large ones
   */
  boolean read(boolean reuses) {
    boolean found = readWithoutSync(reuses);
    if (found || isAtLarge || stop != AWAITS_SYNC) {
      return found;
    }
    sync();
    return readWithoutSync(reuses);
  }

  private void sync() {
    if (!Thread.currentThread().isVirtual()) {
      store.run(Native::storeSyncForTails);
      return;
    }
    try (Wait wait = new Wait(store.callHere(Native::storeSyncForTailsAsync))) {
      wait.finish();
    }
  }

  private boolean readWithoutSync(boolean reuses) {
    if (store.needsLentThread()) {
      return store.callBriefly(opened -> readWithoutSync(reuses));
    }
    int needed;
    // One call searches a limited part of the log, so that the store can close meanwhile.
    do {
      needed = copy(Scratch.MAX_KEPT_BYTES, reuses);
      while (needed > 0 && reuses) {
        needed = copy(needed, true);
      }
    } while (size == 0 && needed == 0 && stop == AT_LIMIT && continuesSearch());
    isAtLarge = needed > 0;
    if (size > 0) {
      growWindow();
    }
    return size > 0;
  }

  private boolean continuesSearch() {
    if (Thread.currentThread().isVirtual()) {
      // Other virtual threads need the carrier.
      Thread.yield();
    }
    return !(isAwaiting && Thread.currentThread().isInterrupted());
  }

  private void growWindow() {
    windowBytes = Math.min(2 * windowBytes, MAX_WINDOW_BYTES);
  }

  /** Returns the capacity that the next record needs, if that is why none was copied. */
  private int copy(int capacity, boolean reuses) {
    boolean wasFull = size > Scratch.MAX_KEPT_BYTES - MAX_UNUSED_BYTES;
    size = 0;
    next = 0;
    stretchEnd = 0;
    if (filled == null && hasEnded()) {
      return 0;
    }
    if (scan != null && scan.options.unpacksAll()) {
      ScanReads.Unpacked unpacked = scan.unpack(nextOffset, windowBytes);
      records = unpacked.records;
      size = unpacked.size;
      nextOffset = unpacked.nextOffset;
      stop = unpacked.stop;
      return 0;
    }
    if (filled == null) {
      filledArray = scan == null ? null : arrayAhead(capacity, reuses, wasFull);
      filled = fill(capacity, reuses);
    }
    ByteBuffer copied = filled.buffer();
    int bytes = copied.getInt(8);
    if (bytes > 0) {
      records = filledArray == null ? arrayFor(bytes, reuses) : filledArray;
      // The engine has copied the part between these borders.
      int directBegin = copied.getInt(20);
      int directEnd = copied.getInt(24);
      copied.get(HEAD_BYTES, records, 0, directBegin);
      copied.get(HEAD_BYTES + directEnd, records, directEnd, bytes - directEnd);
    }
    size = bytes;
    nextOffset = copied.getLong(0);
    int needed = copied.getInt(12);
    stop = copied.getInt(16);
    filled.close();
    filled = null;
    filledArray = null;
    return needed;
  }

  /** Returns the array for the next records, or null if their size must be known for that. */
  private byte @Nullable [] arrayAhead(int capacity, boolean reuses, boolean wasFull) {
    if (reuses) {
      return records.length == capacity ? records : null;
    }
    return wasFull ? new byte[capacity] : null;
  }

  private byte[] arrayFor(int bytes, boolean reuses) {
    if (!reuses) {
      return new byte[bytes];
    }
    boolean fits = records.length >= bytes && records.length <= filled.capacity();
    return fits ? records : new byte[filled.capacity()];
  }

  private Scratch fill(int capacity, boolean takesLarge) {
    Scratch scratch = Scratch.withCapacity(capacity);
    try {
      fill(scratch, takesLarge);
      return scratch;
    } catch (Throwable failure) {
      scratch.close();
      throw failure;
    }
  }

  private void fill(Scratch scratch, boolean takesLarge) {
    long opened = store.enter();
    try {
      if (scan != null) {
        scan.copy(opened, nextOffset, windowBytes, scratch, takesLarge, filledArray);
        return;
      }
      long pointer = tail.enter();
      try {
        Native.tailCopyRecords(
            pointer, windowBytes, scratch.address(), scratch.capacity(), takesLarge);
      } finally {
        tail.leave();
      }
    } finally {
      store.leave();
    }
  }

  /** Reads the next messages as a batch, which leaves large bodies in their files. */
  MessageBatch readLarge() {
    MessageBatch batch;
    if (scan != null) {
      batch = scan.batch(nextOffset, windowBytes);
    } else {
      NativeHandle.Call<byte[]> next = pointer -> Native.tailNext(pointer, windowBytes);
      batch = store.callBriefly(opened -> MessageBatch.take(tail.call(next)));
    }
    growWindow();
    nextOffset = batch.nextOffset();
    return batch;
  }

  /** Waits until {@code reads} finds a message. Returns false if the time runs out. */
  boolean await(Duration limit, BooleanSupplier reads) {
    if (!Waiting.waits(limit)) {
      return reads.getAsBoolean();
    }
    checkMayWait(limit);
    isAwaiting = true;
    try {
      return unlessQueueIsLost(reads) || !isSearchInterrupted() && waitAtEnd(limit, reads);
    } finally {
      isAwaiting = false;
    }
  }

  /** Call this after a read without a message. */
  private boolean isSearchInterrupted() {
    return stop == AT_LIMIT && !isQueueLost;
  }

  private boolean waitAtEnd(Duration limit, BooleanSupplier reads) {
    if (scan == null) {
      return waitFor(limit, reads);
    }
    boolean[] found = {false};
    waitFor(limit, () -> (found[0] = reads.getAsBoolean()) || hasEnded());
    return found[0];
  }

  private boolean waitFor(Duration limit, BooleanSupplier reads) {
    if (hasEnded()) {
      return false;
    }
    Boolean found =
        Waiting.parks(limit)
            ? Parking.until(store, parked, limit, wait -> readOrWait(reads, wait))
            : Waiting.inSlices(limit, milliseconds -> slice(milliseconds, reads) ? true : null);
    // The last read reports a queue that is still lost.
    return found != null || isQueueLost && reads.getAsBoolean();
  }

  private boolean slice(long milliseconds, BooleanSupplier reads) {
    return unlessQueueIsLost(() -> waitAndRead(milliseconds, reads));
  }

  private @Nullable Boolean readOrWait(BooleanSupplier reads, LongConsumer wait) {
    // Only a slice with time left logs that the tail waits for a lost queue.
    if (unlessQueueIsLost(reads) || isQueueLost && slice(1, reads)) {
      return true;
    }
    wait.accept(store.callBriefly(this::beginWait));
    return null;
  }

  /** Returns the handle of a {@link Wait} for the next record. */
  private long beginWait(long opened) {
    if (isDurable()) {
      return Native.storeWaitForDurableScanAsync(opened, nextOffset);
    }
    if (tail == null) {
      return Native.storeWaitReadableAsync(opened, nextOffset);
    }
    return queueTopic == null
        ? Native.storeWaitForTailAsync(opened, nextOffset)
        : Native.storeWaitMessageAsync(opened, queueTopicBytes, queueId, nextOffset);
  }

  /** Returns false in place of the failure, if a writer must build the queue again. */
  private boolean unlessQueueIsLost(BooleanSupplier reads) {
    isQueueLost = false;
    try {
      return reads.getAsBoolean();
    } catch (CorruptionException failure) {
      isQueueLost = tail != null && tail.callHere(Native::tailIsQueueLost);
      if (!isQueueLost) {
        throw failure;
      }
      return false;
    }
  }

  private boolean waitAndRead(long milliseconds, BooleanSupplier reads) {
    if (isDurable()) {
      store.callBriefly(opened -> Native.storeWaitForDurableScan(opened, nextOffset, milliseconds));
    } else if (tail == null) {
      store.isReadable(nextOffset, milliseconds);
    } else {
      store.callBriefly(opened -> tail.call(pointer -> waitForTail(pointer, milliseconds)));
    }
    return reads.getAsBoolean();
  }

  private static Void waitForTail(long tail, long milliseconds) {
    Native.tailWait(tail, milliseconds);
    return null;
  }
}
