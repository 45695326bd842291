package io.cairnlog;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.lang.foreign.Arena;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.util.function.Supplier;

/** The kinds of buffers that can be a body. The remaining bytes of each are {@link #TEXT}. */
enum Body {
  HEAP(() -> ByteBuffer.wrap(Body.TEXT.getBytes(UTF_8))),
  HEAP_PART(() -> inside(ByteBuffer.allocate(64))),
  HEAP_SLICE(() -> inside(ByteBuffer.allocate(64)).slice()),
  HEAP_READ_ONLY(() -> inside(ByteBuffer.allocate(64)).asReadOnlyBuffer()),
  DIRECT_PART(() -> inside(ByteBuffer.allocateDirect(64)).order(ByteOrder.LITTLE_ENDIAN)),
  DIRECT_SLICE(() -> inside(ByteBuffer.allocateDirect(64)).slice()),
  DIRECT_READ_ONLY(() -> inside(ByteBuffer.allocateDirect(64)).asReadOnlyBuffer()),
  /** Only the thread that has made it can read it. */
  CONFINED(() -> inside(Arena.ofConfined().allocate(64).asByteBuffer()));

  static final String TEXT = "20 pears";

  private final Supplier<ByteBuffer> buffers;

  Body(Supplier<ByteBuffer> buffers) {
    this.buffers = buffers;
  }

  ByteBuffer make() {
    return buffers.get();
  }

  private static ByteBuffer inside(ByteBuffer buffer) {
    buffer.put(("<<<" + TEXT + ">>>").getBytes(UTF_8));
    return buffer.position(3).limit(3 + TEXT.length());
  }
}
