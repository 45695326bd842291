package io.cairnlog;

import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicLong;

/**
 * The futures of asynchronous appends, and the wakers of {@link Wait}s. The engine knows each by a
 * token.
 *
 * <p>One daemon thread takes completions from the engine, in groups, and gives them to their {@link
 * Completer}s. It runs no code of a program, so that it never waits for one.
 */
final class Completions {
  private static final AtomicLong NEXT_TOKEN = new AtomicLong();
  private static final Map<Long, Append> APPENDS = new ConcurrentHashMap<>();
  private static final Map<Long, Runnable> WAKERS = new ConcurrentHashMap<>();

  private static final EngineThread THREAD =
      new EngineThread(
          "cairnlog-completions",
          Native::awaitCompletions,
          Completions::deliver,
          () -> waiting() > 0);

  private Completions() {}

  private static final class Append {
    private final CompletableFuture<AppendResult> future;
    private final Completer completer;

    Append(CompletableFuture<AppendResult> future, Completer completer) {
      this.future = future;
      this.completer = completer;
    }
  }

  /** Keeps a future until its completion arrives. Returns the token that identifies it. */
  static long expect(CompletableFuture<AppendResult> future, Completer completer) {
    return register(APPENDS, new Append(future, completer));
  }

  /** Keeps a waker, which must not block, until {@link #forget}. Returns its token. */
  static long expect(Runnable waker) {
    return register(WAKERS, waker);
  }

  private static <T> long register(Map<Long, T> known, T added) {
    long token = NEXT_TOKEN.incrementAndGet();
    // This comes first, so that a thread that is about to end stays.
    known.put(token, added);
    try {
      THREAD.start();
    } catch (Throwable noThread) {
      known.remove(token);
      throw noThread;
    }
    return token;
  }

  /** Forgets a waker, or a future whose append was refused. */
  static void forget(long token) {
    WAKERS.remove(token);
    APPENDS.remove(token);
  }

  /** The number of wakers, and of futures whose completion has not arrived. */
  static int waiting() {
    return APPENDS.size() + WAKERS.size();
  }

  private static void deliver(ByteBuffer events) {
    completeAppends(events);
    for (int left = events.getInt(); left > 0; left--) {
      Runnable waker = WAKERS.get(events.getLong());
      if (waker != null) {
        waker.run();
      }
    }
  }

  private static void completeAppends(ByteBuffer events) {
    Map<Completer, List<Runnable>> groups = new IdentityHashMap<>();
    for (int left = events.getInt(); left > 0; left--) {
      Append append = APPENDS.remove(events.getLong());
      int statusCode = events.getInt();
      Runnable completion;
      if (statusCode == Status.OK.code()) {
        AppendResult result = AppendResult.read(events);
        completion = () -> append.future.complete(result);
      } else {
        CairnException failure = CairnException.read(statusCode, events, true);
        completion = () -> append.future.completeExceptionally(failure);
      }
      if (append != null) {
        groups.computeIfAbsent(append.completer, any -> new ArrayList<>()).add(completion);
      }
    }
    groups.forEach(Completer::complete);
  }
}
