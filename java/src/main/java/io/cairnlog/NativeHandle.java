package io.cairnlog;

import java.lang.ref.Cleaner;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.LongConsumer;
import java.util.function.Supplier;

/**
 * A handle of an engine object, which can be closed during calls on other threads.
 *
 * <p>One atomic word has a closed bit (the top bit) and the number of running calls (the other
 * bits). After the bit is set, the handle refuses new calls, and the last running call releases the
 * object. So no call ever uses a released object, and no object is released twice.
 */
abstract class NativeHandle implements AutoCloseable {
  static final Cleaner CLEANER = Cleaner.create();

  private final State state;

  /** Null for {@link State#RELEASED}. */
  private final Cleaner.@Nullable Cleanable cleanable;

  NativeHandle(State state) {
    this.state = state;
    this.cleanable = state == State.RELEASED ? null : CLEANER.register(this, state);
  }

  /** Begins a call and returns the address of the object. {@link #leave()} must follow. */
  final long enter() {
    return state.enter();
  }

  /** Ends a call. The last one after closing releases the object. */
  final void leave() {
    state.leave();
  }

  /** A call of the engine, which gets the address of the object. */
  interface Call<T> {
    T with(long pointer);
  }

  /** Makes a call of the engine. */
  <T> T call(Call<T> call) {
    return callHere(call);
  }

  /** Makes a call of the engine on the current thread, also if that is virtual. */
  final <T> T callHere(Call<T> call) {
    long pointer = enter();
    try {
      return call.with(pointer);
    } finally {
      leave();
    }
  }

  /** Like {@link #callHere}. If the object is closed, returns what {@code closed} gives. */
  final <T> T callOr(Call<T> call, Supplier<T> closed) {
    if (!state.tryEnter()) {
      return closed.get();
    }
    try {
      return call.with(state.pointer);
    } finally {
      leave();
    }
  }

  /** Makes a call of the engine that has no result. */
  final void run(LongConsumer call) {
    call(
        pointer -> {
          call.accept(pointer);
          return null;
        });
  }

  /** Refuses further calls, and makes a last one. A second close does nothing. */
  final void closeWith(LongConsumer last) {
    if (!state.beginClose()) {
      return;
    }
    try {
      last.accept(state.pointer);
    } finally {
      leave();
      cleanable.clean();
    }
  }

  /** The exception of a call after the close. */
  static CairnException closed(String name) {
    return new CairnException.Failure(Status.STORE_CLOSED, "the " + name + " was closed")
        .toException();
  }

  /** Returns whether {@link #close()} was called. */
  public boolean isClosed() {
    return isReleased();
  }

  final boolean isReleased() {
    return state.word.get() < 0;
  }

  /** Closes this object. Calls that are already running end first. A second call does nothing. */
  @Override
  public void close() {
    closeWith(pointer -> {});
  }

  /**
   * The word and the address of the object. The cleaner refers to this state. So it must never
   * refer to the handle, which could then not be garbage collected.
   */
  static final class State implements Runnable {
    private static final long CLOSED = Long.MIN_VALUE;

    /** For a handle that has no object of the engine. */
    static final State RELEASED = new State(0, nothing -> {}, "handle");

    static {
      RELEASED.run();
    }

    private final AtomicLong word = new AtomicLong();
    private final long pointer;
    private final LongConsumer release;
    private final String name;

    /** {@code release} gets the address of the object once. Error texts contain {@code name}. */
    State(long pointer, LongConsumer release, String name) {
      this.pointer = pointer;
      this.release = release;
      this.name = name;
    }

    long enter() {
      if (!tryEnter()) {
        throw closed(name);
      }
      return pointer;
    }

    boolean tryEnter() {
      while (true) {
        long seen = word.get();
        if (seen < 0) {
          return false;
        }
        if (word.compareAndSet(seen, seen + 1)) {
          return true;
        }
      }
    }

    void leave() {
      if (word.decrementAndGet() == CLOSED) {
        release.accept(pointer);
      }
    }

    boolean beginClose() {
      while (true) {
        long seen = word.get();
        if (seen < 0) {
          return false;
        }
        if (word.compareAndSet(seen, CLOSED + seen + 1)) {
          return true;
        }
      }
    }

    @Override
    public void run() {
      if (beginClose()) {
        leave();
      }
    }
  }
}
