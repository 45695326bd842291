package io.cairnlog;

import java.util.List;
import java.util.concurrent.CompletableFuture;

/**
 * Passes a message to the engine in one call, through {@link Scratch} memory.
 *
 * <p>Call these methods on the thread of the program, and lend a thread only for the native method.
 * The body of a message can be a buffer that no other thread may read.
 */
final class Appending {
  /** A smaller input is left to the append, because its copy takes little memory. */
  static final int MAX_UNCHECKED_BYTES = 8 << 20;

  private Appending() {}

  /**
   * A native method that appends the request in the scratch memory, and writes the result over it.
   */
  interface Append {
    void call(long scratch, int length, int capacity);
  }

  /** The same, with the handle of the store. */
  interface AppendTo {
    void call(long store, long scratch, int length, int capacity);
  }

  /** A native method that appends asynchronously. The token identifies the future. */
  interface AppendAsync {
    void call(long scratch, int length, int capacity, long token);
  }

  /** Returns an append that a platform thread makes for a virtual one. */
  static Append on(CairnStore store, AppendTo append) {
    return (scratch, length, capacity) ->
        store.run(handle -> append.call(handle, scratch, length, capacity));
  }

  static AppendResult append(CairnStore store, Message message, Append append) {
    try (Scratch scratch = scratchFor(store, message)) {
      message.write(scratch.buffer());
      append.call(scratch.address(), scratch.length(), scratch.capacity());
      scratch.buffer().clear();
      return AppendResult.read(scratch.buffer());
    }
  }

  static AppendResult append(CairnStore store, EncodedBatch batch, boolean isPack, Append append) {
    checkSize(store, !isPack, batch.minBytes());
    long bytes = Math.max(batch.encodedBytes(), AppendResult.BYTES);
    try (Scratch scratch = Scratch.withCapacity(bytes)) {
      batch.write(scratch.buffer());
      append.call(scratch.address(), scratch.length(), scratch.capacity());
      scratch.buffer().clear();
      return AppendResult.read(scratch.buffer());
    }
  }

  /** Appends messages up to the first that is refused. Copies none that is far too large. */
  static List<AppendResult> appendAll(CairnStore store, List<Message> messages) {
    int count = 0;
    for (Message message : messages) {
      try {
        checkSize(store, false, message.bodyBytes());
      } catch (CairnException refused) {
        throw refused.after(copyAndAppend(store, messages.subList(0, count)));
      }
      count++;
    }
    return copyAndAppend(store, messages);
  }

  private static List<AppendResult> copyAndAppend(CairnStore store, List<Message> messages) {
    long results = (long) messages.size() * AppendResult.BYTES;
    long request = 4;
    for (Message message : messages) {
      request += message.encodedBytes();
    }
    try (Scratch scratch = Scratch.withCapacity(Math.max(request, results))) {
      scratch.buffer().putInt(messages.size());
      messages.forEach(message -> message.write(scratch.buffer()));
      on(store, Native::storeAppendAll)
          .call(scratch.address(), scratch.length(), scratch.capacity());
      scratch.buffer().clear().limit((int) results);
      return AppendResult.readRemaining(scratch.buffer());
    }
  }

  private static Scratch scratchFor(CairnStore store, Message message) {
    checkSize(store, false, message.bodyBytes());
    return Scratch.withCapacity(Math.max(message.encodedBytes(), AppendResult.BYTES));
  }

  /** Returns memory for a body without other fields. */
  static Scratch scratchForBody(CairnStore store, int bytes) {
    checkSize(store, false, bytes);
    return Scratch.withCapacity(Math.max(bytes, AppendResult.BYTES));
  }

  /** Refuses a body or a batch that is too large, before it is copied. */
  private static void checkSize(CairnStore store, boolean isBatch, int bytes) {
    if (bytes > MAX_UNCHECKED_BYTES) {
      store.run(handle -> Native.storeCheckSize(handle, isBatch, bytes));
    }
  }

  /** Appends and waits without a platform thread. No pool of the program completes the future. */
  static AppendResult appendAndPark(CairnStore store, Message message, AppendAsync append) {
    return LentThreads.join(appendAsync(store, message, Completer.DIRECT, append));
  }

  static CompletableFuture<AppendResult> appendAsync(
      CairnStore store, Message message, Completer completer, AppendAsync append) {
    try (Scratch scratch = scratchFor(store, message)) {
      CompletableFuture<AppendResult> future = new CompletableFuture<>();
      message.write(scratch.buffer());
      // Register the future first, because its completion can arrive before the call returns.
      long token = Completions.expect(future, completer);
      try {
        append.call(scratch.address(), scratch.length(), scratch.capacity(), token);
      } catch (Throwable refused) {
        Completions.forget(token);
        throw refused;
      }
      return future;
    }
  }
}
