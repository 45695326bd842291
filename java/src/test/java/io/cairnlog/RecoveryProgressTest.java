package io.cairnlog;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.lang.ref.WeakReference;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Comparator;
import java.util.List;
import java.util.logging.LogRecord;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** The progress of opening a store: its phases, listeners that fail, and their lifetime. */
class RecoveryProgressTest extends StoreTestCase {
  private static final int MESSAGES = 200;

  @TempDir Path other;

  /** Leaves a store without queues. Returns the end of its log. */
  private long leaveStore() throws IOException {
    long end;
    try (CairnStore store = openSmall()) {
      for (int number = 0; number < MESSAGES; number++) {
        store.append(message("a message"));
      }
      end = store.maxOffset();
    }
    try (Stream<Path> walked = Files.walk(directory.resolve("consumequeue"))) {
      for (Path path : walked.sorted(Comparator.reverseOrder()).toList()) {
        Files.delete(path);
      }
    }
    Files.delete(directory.resolve("checkpoint"));
    return end;
  }

  /** Checks that the phases are in their order, and that each reaches its end. */
  private static void check(List<RecoveryProgress> told, long end, RecoveryPhase... phases) {
    List<RecoveryPhase> seen = told.stream().map(p -> p.phase()).toList();
    assertEquals(seen.stream().sorted().toList(), seen);
    assertEquals(Arrays.asList(phases), seen.stream().distinct().toList());
    for (RecoveryPhase phase : phases) {
      long done = 0;
      boolean complete = false;
      for (RecoveryProgress progress : told) {
        if (progress.phase() == phase) {
          assertTrue(!complete && progress.bytesDone() >= done, told::toString);
          assertTrue(progress.bytesDone() <= progress.bytesTotal(), told::toString);
          done = progress.bytesDone();
          complete = progress.isComplete();
        }
      }
      assertTrue(complete, told::toString);
      assertEquals(end, done);
    }
  }

  @Test
  void aStoreWithoutQueuesTellsBothPhases() throws Exception {
    long end = leaveStore();
    List<RecoveryProgress> told = new ArrayList<>();
    List<Thread> threads = new ArrayList<>();
    StoreOptions options =
        small()
            .onRecoveryProgress(
                progress -> {
                  told.add(progress);
                  threads.add(Thread.currentThread());
                })
            .build();
    try (CairnStore store = CairnStore.open(directory, options)) {
      assertEquals(end, store.positions().maxOffset());
      assertEquals(MESSAGES, store.recoveryReport().records());
    }
    check(told, end, RecoveryPhase.LOG, RecoveryPhase.QUEUES);
    assertEquals(
        List.of(Thread.currentThread()), threads.stream().distinct().toList());
    RecoveryProgress last = told.get(told.size() - 1);
    assertEquals(
        "RecoveryProgress[QUEUES, bytesDone=" + end + ", bytesTotal=" + end + "]",
        last.toString());
    assertNotEquals(told.get(0), last);

    // The same options can open several stores.
    told.clear();
    CairnStore.open(other, options).close();
    check(told, 0, RecoveryPhase.LOG, RecoveryPhase.QUEUES);
    RecoveryProgress empty = told.get(told.size() - 1);
    told.clear();
    CairnStore.open(other, options).close();
    RecoveryProgress same = told.get(told.size() - 1);
    assertEquals(empty, same);
    assertEquals(empty.hashCode(), same.hashCode());
  }

  @Test
  void whatOpeningWouldDoTellsTheLog() throws Exception {
    long end = leaveStore();
    List<RecoveryProgress> told = new ArrayList<>();
    StoreOptions options = small().onRecoveryProgress(told::add).build();
    assertEquals(end, CairnStore.planRecovery(directory, options).endOffset());
    check(told, end, RecoveryPhase.LOG);
  }

  @Test
  void aFailureEndsTheCallsAndNotTheOpening() throws Exception {
    long end = leaveStore();
    List<RecoveryProgress> told = new ArrayList<>();
    StoreOptions options =
        small()
            .onRecoveryProgress(
                progress -> {
                  told.add(progress);
                  throw new IOException("no window");
                })
            .build();
    LogCatcher log = new LogCatcher();
    try (log;
        CairnStore store = CairnStore.open(directory, options)) {
      assertEquals(end, store.positions().maxOffset());
    }
    assertEquals(1, told.size());
    assertEquals(1, log.failures().size());
    LogRecord failure = log.failures().get(0);
    assertEquals(IOException.class, failure.getThrown().getClass());
    String text = failure.getMessage();
    assertTrue(text.contains("RecoveryProgress[LOG, bytesDone="), text);
  }

  @Test
  void theListenerMayUseTheLibrary() throws Exception {
    long end = leaveStore();
    List<Status> refused = new ArrayList<>();
    StoreOptions options =
        small()
            .onRecoveryProgress(
                progress -> {
                  // A slow opening also reports in the middle of a phase.
                  if (!progress.isComplete()) {
                    return;
                  }
                  refused.add(
                      assertThrows(StoreLockedException.class, this::openSmall).status());
                  try (CairnStore store = CairnStore.open(other, small().build())) {
                    store.append(message(progress.phase().name()));
                  }
                })
            .build();
    try (CairnStore store = CairnStore.open(directory, options)) {
      assertEquals(end, store.positions().maxOffset());
    }
    assertEquals(List.of(Status.STORE_LOCKED, Status.STORE_LOCKED), refused);
    try (CairnStore store = CairnStore.open(other, small().build())) {
      assertEquals(List.of("LOG", "QUEUES"), bodies(store));
    }
  }

  @Test
  void theStoreDoesNotKeepTheListener() {
    List<RecoveryProgress> told = new ArrayList<>();
    RecoveryProgressListener listener = told::add;
    WeakReference<RecoveryProgressListener> gone = new WeakReference<>(listener);
    try (CairnStore store =
        CairnStore.open(directory, small().onRecoveryProgress(listener).build())) {
      assertTrue(told.size() >= 2);
      listener = null;
      eventually(
          "the listener is kept",
          () -> {
            System.gc();
            return gone.get() == null;
          });
      assertNull(gone.get());
      store.append(message("one"));
    }
    assertThrows(NullPointerException.class, () -> small().onRecoveryProgress(null));
  }
}
