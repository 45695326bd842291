package io.cairnlog;

import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.function.BooleanSupplier;

/** The messages that an iterator has read and not yet returned. */
final class ReadAhead {
  private final RecordSource source;
  private final BooleanSupplier reads = this::has;

  /** Messages with large bodies, and the index of the next one. */
  private List<MessageView> large = List.of();

  private int index;

  ReadAhead(RecordSource source) {
    this.source = source;
  }

  long offset() {
    return large.isEmpty() ? source.offset() : source.offsetOf(large.get(index));
  }

  /** Reads more if necessary. Returns whether there is a message. */
  boolean has() {
    source.checkOpen();
    return source.hasRecord() || !large.isEmpty() || readMore();
  }

  private boolean readMore() {
    // The batch is empty if its first record has failed meanwhile. The next read reports that.
    do {
      boolean hasSmall = source.read(false);
      if (!source.isAtLarge) {
        return hasSmall;
      }
      large = source.readLarge().messages();
      index = 0;
    } while (large.isEmpty());
    return true;
  }

  /** Call this after {@link #has} has returned true. */
  MessageView take() {
    if (source.hasRecord()) {
      int at = source.take();
      return new MessageView(source.records, source.prefix, at, source.store.weakly);
    }
    MessageView message = large.get(index++);
    if (index == large.size()) {
      large = List.of();
    }
    return message;
  }

  /** Like {@link #has}, but waits for a message. */
  boolean await(Duration limit) {
    return source.await(limit, reads);
  }

  Optional<MessageView> next(Duration limit) {
    return await(limit) ? Optional.of(take()) : Optional.empty();
  }
}
