package io.cairnlog;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;

/** The messages that an iterator has read and not yet returned. */
final class ReadAhead {
  private final RecordSource source;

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
    return hasRead() || readMore(Duration.ZERO);
  }

  /** Like {@link #has}, but waits for a message. */
  boolean await(Duration limit) {
    source.checkMayWait(limit);
    source.checkOpen();
    return hasRead() || readMore(limit);
  }

  private boolean hasRead() {
    return source.hasRecord() || !large.isEmpty();
  }

  private boolean readMore(Duration limit) {
    while (source.read(limit, false)) {
      if (finishRead()) {
        return true;
      }
    }
    return false;
  }

  /** Returns false if a large record has failed since the read. The next one reports that. */
  private boolean finishRead() {
    if (source.isAtLarge()) {
      large = source.readLarge();
      index = 0;
    }
    return hasRead();
  }

  /** Call this after {@link #has} has returned true. */
  MessageView take() {
    if (source.hasRecord()) {
      return source.takeView();
    }
    MessageView message = large.get(index++);
    if (index == large.size()) {
      large = List.of();
    }
    return message;
  }

  Optional<MessageView> next(Duration limit) {
    return await(limit) ? Optional.of(take()) : Optional.empty();
  }

  List<MessageView> next(int maxMessages, Duration limit) {
    if (maxMessages < 1) {
      String what = "maxMessages is less than 1";
      throw new CairnException.Failure(Status.INVALID_ARGUMENT, what).toException();
    }
    List<MessageView> messages = new ArrayList<>();
    boolean has = await(limit);
    while (has) {
      messages.add(take());
      has = messages.size() < maxMessages && (hasRead() || readFurther());
    }
    return messages;
  }

  private boolean readFurther() {
    try {
      return source.readFurther() && finishRead();
    } catch (CairnException failure) {
      // The messages before it must not be lost. The next call meets it again.
      return false;
    }
  }
}
