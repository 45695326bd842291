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
  final byte[] request;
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
    NativeHandle.Call<Long> start = opened -> Native.storeScanStart(opened, request);
    // To save a name needs syncs, and so can the durable end of a log whose writer has died.
    boolean maySync = options.hasName() || options.isDurable();
    return maySync ? store.call(start) : store.callBriefly(start);
  }

  void commit(long offset) {
    checkOpen();
    store.run(opened -> Native.storeScanCommit(opened, request, offset));
  }

  /** Returns the bookmark of an offset of a scan that has read up to {@code readTo}. */
  String bookmark(long offset, long readTo) {
    checkOpen();
    byte[] text =
        store.callBriefly(opened -> Native.storeScanBookmark(opened, request, readTo, offset));
    return Wire.readText(Wire.reader(text));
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

  /** Adds the ranges that have these borders. */
  void addSkipped(long @Nullable [] borders) {
    for (int index = 0; borders != null && index < borders.length; index += 2) {
      skipped.add(new SkippedRange(borders[index], borders[index + 1]));
    }
  }

  /** The records of a scan that unpacks, their size in the array, and the result of its step. */
  record Unpacked(byte[] records, int size, long nextOffset, long step) {}

  /** Unpacks the records from an offset on, with all their bodies. See scans.rs. */
  Unpacked unpack(long from, long leftNanos, int state, int windowBytes) {
    byte[] records =
        store.callHere(
            opened ->
                Native.storeScanUnpacked(opened, request, from, leftNanos, state, windowBytes));
    ByteBuffer rest = Wire.reader(records);
    int size = rest.getInt(records.length - Integer.BYTES);
    rest.position(size);
    while (rest.remaining() > 2 * Long.BYTES + Integer.BYTES) {
      skipped.add(new SkippedRange(rest.getLong(), rest.getLong()));
    }
    return new Unpacked(records, size, rest.getLong(), rest.getLong());
  }

  void checkMayWait(Duration limit) {
    if (options.isReverse() && Waiting.waits(limit)) {
      String what = "a reverse scan cannot wait, because no older message can arrive";
      throw new CairnException.Failure(Status.INVALID_ARGUMENT, what).toException();
    }
  }
}
