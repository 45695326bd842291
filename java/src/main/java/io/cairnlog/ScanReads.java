package io.cairnlog;

import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.atomic.AtomicBoolean;

/**
 * The native calls of a scan. Each passes the options and the offset. The store keeps the engine's
 * scan between them if it can; see kept_scans.rs. So a scan has no native object, keeps no file
 * mapped, and needs no closing unless it has a name.
 */
final class ScanReads {
  private final ReadableStore store;
  private final byte[] request;
  final ScanOptions options;
  final List<SkippedRange> skipped = new ArrayList<>();
  private final AtomicBoolean isClosed = new AtomicBoolean();

  ScanReads(ReadableStore store, ScanOptions options) {
    this.store = store;
    this.options = options;
    this.request = options.toBytes();
  }

  /** Checks the options, and returns the physical offset at which the scan begins. */
  long start() {
    return store.callBriefly(opened -> Native.storeScanStart(opened, request));
  }

  void commit(long offset) {
    checkOpen();
    store.run(opened -> Native.storeScanCommit(opened, request, offset));
  }

  void checkOpen() {
    if (isClosed.get()) {
      throw NativeHandle.closed("scan");
    }
  }

  /** Releases the name, which another scan can then have. */
  void close() {
    if (isClosed.getAndSet(true) || !options.hasName()) {
      return;
    }
    try {
      store.run(opened -> Native.storeScanRelease(opened, request));
    } catch (StoreClosedException closed) {
      // The store has released the name.
    }
  }

  /**
   * Copies the records from an offset on to scratch memory.
   *
   * @param array the array that will get them, or null. A part of them can go there directly
   */
  void copy(
      long opened,
      long from,
      int windowBytes,
      Scratch scratch,
      boolean takesLarge,
      byte @Nullable [] array) {
    long address = scratch.address();
    long[] borders =
        Native.storeScanRecords(
            opened, request, from, windowBytes, address, scratch.capacity(), takesLarge, array);
    for (int index = 0; borders != null && index < borders.length; index += 2) {
      skipped.add(new SkippedRange(borders[index], borders[index + 1]));
    }
  }

  /** The records of a scan that unpacks: their size in the array, and where and why it stopped. */
  static final class Unpacked {
    final byte[] records;
    final int size;
    final long nextOffset;
    final int stop;

    private Unpacked(byte[] records, int size, long nextOffset, int stop) {
      this.records = records;
      this.size = size;
      this.nextOffset = nextOffset;
      this.stop = stop;
    }
  }

  /** Unpacks the records from an offset on, with all their bodies. See scans.rs. */
  Unpacked unpack(long from, int windowBytes) {
    byte[] records =
        store.callBriefly(opened -> Native.storeScanUnpacked(opened, request, from, windowBytes));
    ByteBuffer rest = Wire.reader(records);
    int size = rest.getInt(records.length - Integer.BYTES);
    rest.position(size);
    while (rest.remaining() > Long.BYTES + 2 * Integer.BYTES) {
      skipped.add(new SkippedRange(rest.getLong(), rest.getLong()));
    }
    return new Unpacked(records, size, rest.getLong(), rest.getInt());
  }

  /** Reads the messages from an offset on, and leaves large bodies in their files. */
  MessageBatch batch(long from, int windowBytes) {
    return store.callBriefly(
        opened -> MessageBatch.take(Native.storeScanBatch(opened, request, from, windowBytes)));
  }

  void checkMayWait(Duration limit) {
    if (options.isReverse() && Waiting.waits(limit)) {
      String what = "a reverse scan cannot wait, because no older message can arrive";
      throw new CairnException.Failure(Status.INVALID_ARGUMENT, what).toException();
    }
  }
}
