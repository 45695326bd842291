package io.cairnlog;

import java.lang.ref.Reference;
import java.nio.ByteBuffer;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;

/**
 * A topic and queue to append to, from {@link CairnStore#queue}. Does not keep its store open:
 * after the store is closed, appends throw {@link StoreClosedException}.
 *
 * <p>Close it when you are done. Until then its files stay mapped, and deleted log files keep their
 * disk space.
 */
public final class QueueAppender extends NativeHandle {
  private final CairnStore store;
  private final String topic;
  private final int queueId;
  private final Completer completer;

  QueueAppender(long queue, CairnStore store, String topic, int queueId, Completer completer) {
    super(new State(queue, Native::queueRelease, "queue appender"));
    this.store = store;
    this.topic = topic;
    this.queueId = queueId;
    this.completer = completer;
  }

  /** Returns the topic. */
  public String topic() {
    return topic;
  }

  /** Returns the queue of the topic. */
  public int queueId() {
    return queueId;
  }

  /**
   * Appends a message, like {@link CairnStore#append}.
   *
   * @param message the message, whose own topic and queue are ignored
   * @return its position
   * @throws CairnException as {@link CairnStore#append}
   */
  public AppendResult append(Message message) {
    if (store.appendBlocksCarrier()) {
      return store.needsLentThread()
          ? Appending.append(store, message, this::appendOnLentThread)
          : Appending.appendAndPark(store, message, this::submit);
    }
    byte[] plainBody = message.plainBody();
    return plainBody == null ? appendEncoded(message) : appendPlain(plainBody);
  }

  private void appendOnLentThread(long scratch, int length, int capacity) {
    store.run(opened -> run(queue -> Native.queueAppend(queue, scratch, length, capacity)));
  }

  private AppendResult appendPlain(byte[] body) {
    try (Scratch scratch = Appending.scratchForBody(store, body.length)) {
      scratch.buffer().put(body);
      appendBody(scratch);
      return AppendResult.read(scratch.buffer().clear());
    }
  }

  private AppendResult appendEncoded(Message message) {
    long queue = enter();
    try {
      return Appending.append(
          store,
          message,
          (scratch, length, capacity) -> Native.queueAppend(queue, scratch, length, capacity));
    } finally {
      leave();
      Reference.reachabilityFence(store);
    }
  }

  /**
   * Appends a message that has only a body. Allocates nothing, up to 64 KiB.
   *
   * @return the physical offset of its record
   * @throws CairnException as {@link CairnStore#append}
   */
  public long appendBody(byte[] body) {
    return appendBody(body, 0, body.length);
  }

  /** Like {@link #appendBody(byte[])}, for a part of an array. */
  public long appendBody(byte[] bytes, int offset, int length) {
    Objects.checkFromIndexSize(offset, length, bytes.length);
    if (store.appendBlocksCarrier()) {
      return appendBody(ByteBuffer.wrap(bytes, offset, length));
    }
    try (Scratch scratch = Appending.scratchForBody(store, length)) {
      scratch.buffer().put(bytes, offset, length);
      return appendBody(scratch);
    }
  }

  /**
   * Like {@link #appendBody(byte[])}, for the remaining bytes of a buffer. Its position is the same
   * afterwards, but no other thread may use it meanwhile.
   */
  public long appendBody(ByteBuffer body) {
    if (store.appendBlocksCarrier()) {
      return append(Message.of(topic, body)).physicalOffset();
    }
    try (Scratch scratch = Appending.scratchForBody(store, body.remaining())) {
      int position = body.position();
      scratch.buffer().put(body);
      body.position(position);
      return appendBody(scratch);
    }
  }

  private long appendBody(Scratch scratch) {
    long queue = enter();
    try {
      Native.queueAppendBody(queue, scratch.address(), scratch.length(), scratch.capacity());
      return scratch.buffer().getLong(0);
    } finally {
      leave();
      Reference.reachabilityFence(store);
    }
  }

  /**
   * Appends a message and returns at once, like {@link CairnStore#appendAsync}.
   *
   * @param message the message, whose own topic and queue are ignored
   * @return completes with the position of the message, or with a {@link CairnException}
   * @throws CairnException if the message is refused, as {@link CairnStore#append}
   */
  public CompletableFuture<AppendResult> appendAsync(Message message) {
    return Appending.appendAsync(store, message, completer, this::submit);
  }

  private void submit(long scratch, int length, int capacity, long token) {
    if (store.needsLentThread()) {
      store.run(opened -> submit(scratch, length, capacity, token));
      return;
    }
    long queue = enter();
    try {
      Native.queueAppendAsync(queue, scratch, length, capacity, token);
    } finally {
      leave();
      Reference.reachabilityFence(store);
    }
  }

  @Override
  public String toString() {
    return "QueueAppender[topic=" + topic + ", queueId=" + queueId + "]";
  }
}
