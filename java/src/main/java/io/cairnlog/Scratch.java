package io.cairnlog;

import java.lang.ref.Reference;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.util.concurrent.atomic.AtomicBoolean;

/**
 * Memory through which a call passes a request to the engine and gets the result. So an append is a
 * single native call, which calls no Java method.
 *
 * <p>All threads share a few direct buffers, of 1 MiB in all. If a request is larger than these, or
 * finds them in use, it gets memory from the engine, and frees it at its end.
 */
final class Scratch implements AutoCloseable {
  /** The size of a buffer that is kept. */
  static final int MAX_KEPT_BYTES = 64 << 10;

  private static final Scratch[] KEPT = new Scratch[16];

  /** How many of them a request tries. */
  private static final int TRIES = 3;

  static {
    for (int index = 0; index < KEPT.length; index++) {
      KEPT[index] = new Scratch(true);
    }
  }

  private final boolean isKept;
  private final AtomicBoolean isTaken = new AtomicBoolean();

  /** A buffer that is kept is allocated at its first use. */
  private ByteBuffer buffer;

  private long address;

  private Scratch(boolean isKept) {
    this.isKept = isKept;
  }

  /** Returns empty memory with at least this capacity. */
  static Scratch withCapacity(long bytes) {
    if (bytes > Integer.MAX_VALUE) {
      throw new CairnException.Failure(
              Status.MESSAGE_TOO_LARGE, "a call cannot pass more than 2147483647 bytes")
          .toException();
    }
    int first = Thread.currentThread().hashCode() >>> 1;
    for (int tried = 0; tried < TRIES && bytes <= MAX_KEPT_BYTES; tried++) {
      Scratch kept = KEPT[(first % KEPT.length + tried) % KEPT.length];
      if (!kept.isTaken.get() && kept.isTaken.compareAndSet(false, true) && kept.prepare()) {
        return kept;
      }
    }
    return new Scratch(false).use(Native.scratchAllocate((int) bytes));
  }

  private boolean prepare() {
    try {
      if (buffer == null) {
        use(ByteBuffer.allocateDirect(MAX_KEPT_BYTES));
      }
    } catch (OutOfMemoryError usedByTheProgram) {
      // It stays taken, so that no later request waits for direct memory.
      return false;
    }
    buffer.clear();
    return true;
  }

  private Scratch use(ByteBuffer memory) {
    address = Native.scratchAddress(memory);
    buffer = memory.order(ByteOrder.LITTLE_ENDIAN);
    return this;
  }

  /** Gives the memory up, after the result was read. */
  @Override
  public void close() {
    if (isKept) {
      isTaken.setRelease(false);
    } else {
      Native.scratchFree(address, capacity());
      buffer = null;
    }
    Reference.reachabilityFence(this);
  }

  ByteBuffer buffer() {
    return buffer;
  }

  long address() {
    return address;
  }

  int capacity() {
    return buffer.capacity();
  }

  /** The size of the written request, in bytes. */
  int length() {
    return buffer.position();
  }
}
