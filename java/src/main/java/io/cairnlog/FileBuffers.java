package io.cairnlog;

import java.lang.ref.WeakReference;
import java.nio.ByteBuffer;

/** Buffers over whole log files. That of a body is a slice of one, and needs no native call. */
final class FileBuffers {
  /** Threads can miss each other's entries. They then only make another buffer. */
  private static final Entry[] RECENT = new Entry[16];

  private FileBuffers() {}

  private static final class Entry extends WeakReference<ByteBuffer> {
    final long file;

    Entry(long file, ByteBuffer whole) {
      super(whole);
      this.file = file;
    }
  }

  /** Returns the buffer of a mapping if there is one. */
  static @Nullable ByteBuffer find(long file) {
    Entry entry = RECENT[(int) (file & RECENT.length - 1)];
    return entry != null && entry.file == file ? entry.get() : null;
  }

  /** Takes over the pin of a message, and returns the buffer of its mapping. Null for the pin 0. */
  static @Nullable ByteBuffer add(long file, long pin) {
    if (pin == 0) {
      return null;
    }
    NativeHandle.State state = new NativeHandle.State(pin, Native::pinRelease, "buffer");
    ByteBuffer root;
    try {
      root = Native.pinBuffer(pin);
    } catch (Throwable failure) {
      state.run();
      throw failure;
    }
    // Each view of a direct buffer refers to the buffer from which it was made. So the root is
    // garbage collected last, and the cleaner releases the pin only then.
    NativeHandle.CLEANER.register(root, state);
    ByteBuffer whole = root.asReadOnlyBuffer();
    RECENT[(int) (file & RECENT.length - 1)] = new Entry(file, whole);
    return whole;
  }

  /** Returns a direct buffer with a copy. It takes none of the program's direct memory. */
  static ByteBuffer copyOf(byte[] body) {
    ByteBuffer root = Native.scratchAllocate(body.length);
    long address = Native.scratchAddress(root);
    int capacity = root.capacity();
    NativeHandle.CLEANER.register(root, () -> Native.scratchFree(address, capacity));
    return root.put(body).flip().slice().asReadOnlyBuffer();
  }
}
