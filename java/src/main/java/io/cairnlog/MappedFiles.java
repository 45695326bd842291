package io.cairnlog;

import java.lang.ref.WeakReference;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.locks.LockSupport;

/**
 * Frees the disk space of deleted log files without the garbage collector.
 *
 * <p>Only the collector knows whether the program still has a message. So when a file is deleted,
 * each batch that it has not collected yet copies its bodies to the heap. Unlike a mapping, that
 * makes the collector run. A log whose files stay costs no copy.
 */
final class MappedFiles {
  /** The batches by the number of their oldest file. */
  private static final Map<Long, Batches> FILES = new ConcurrentHashMap<>();

  /** The size of the copies that are not collected. */
  private static final AtomicLong COPIED_BYTES = new AtomicLong();

  private static final EngineThread THREAD =
      new EngineThread("cairnlog-unmap", MappedFiles::sweep, nothing -> {});

  private MappedFiles() {}

  /** The batches of one file. Only {@link #FILES} gives access to them, under its lock. */
  private static final class Batches {
    final List<WeakReference<MessageBatch>> all = new ArrayList<>();
    int pruneAt = 64;

    void prune() {
      all.removeIf(reference -> !isMapped(reference.get()));
      pruneAt = 2 * all.size() + 64;
    }
  }

  private static boolean isMapped(@Nullable MessageBatch batch) {
    return batch != null && !batch.isReleased();
  }

  static void add(long file, MessageBatch batch) {
    WeakReference<MessageBatch> reference = new WeakReference<>(batch);
    FILES.compute(
        file,
        (same, known) -> {
          Batches batches = known == null ? new Batches() : known;
          if (batches.all.size() >= batches.pruneAt) {
            batches.prune();
          }
          batches.all.add(reference);
          return batches;
        });
    THREAD.start();
  }

  /** Copies take at most a quarter of the heap, because the program may keep all its messages. */
  static boolean hasRoomFor(long bytes) {
    Runtime runtime = Runtime.getRuntime();
    long free = runtime.maxMemory() - runtime.totalMemory() + runtime.freeMemory();
    return COPIED_BYTES.get() + bytes <= runtime.maxMemory() / 4
        && free - bytes >= runtime.maxMemory() / 10;
  }

  static void count(Object copies, long bytes) {
    COPIED_BYTES.addAndGet(bytes);
    NativeHandle.CLEANER.register(copies, () -> COPIED_BYTES.addAndGet(-bytes));
  }

  /** Waits a second, and then looks at each file once. Returns null. */
  private static byte[] sweep() {
    LockSupport.parkNanos(TimeUnit.SECONDS.toNanos(1));
    Thread.interrupted();
    for (Long file : FILES.keySet()) {
      for (WeakReference<MessageBatch> reference : batchesIfDeleted(file)) {
        MessageBatch batch = reference.get();
        if (isMapped(batch)) {
          batch.unmap();
        }
      }
    }
    return null;
  }

  /** Returns the batches of a file if it is deleted. Forgets a file that has none. */
  private static List<WeakReference<MessageBatch>> batchesIfDeleted(Long file) {
    List<WeakReference<MessageBatch>> found = new ArrayList<>();
    FILES.computeIfPresent(
        file,
        (same, batches) -> {
          for (int at = batches.all.size() - 1; at >= 0; at--) {
            MessageBatch batch = batches.all.get(at).get();
            Boolean isDeleted = batch == null ? null : batch.isFileDeleted();
            if (isDeleted != null) {
              found.addAll(isDeleted ? batches.all : List.of());
              return batches;
            }
            batches.all.remove(at);
          }
          return null;
        });
    return found;
  }
}
